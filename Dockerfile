# Builds an image with the service and the load generator. It does not need BuildKit, and downloads only the base image and npm packages.
ARG NODE_IMAGE=node:26-bookworm-slim

# Only the manifests are copied here, so the package layers stay cached until the lock file changes.
FROM ${NODE_IMAGE} AS manifests
WORKDIR /orchd
COPY package.json package-lock.json ./
COPY libs/storage/package.json libs/storage/
COPY libs/queue/package.json libs/queue/
COPY libs/health/package.json libs/health/
COPY libs/api/package.json libs/api/
COPY apps/orchd/package.json apps/orchd/
COPY apps/loadgen/package.json apps/loadgen/

FROM manifests AS build
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY . .
# A checked build would also regenerate docs/openapi.json, which needs files that .dockerignore excludes.
RUN npm run build -- --noCheck

FROM manifests AS production
RUN npm ci --ignore-scripts --omit=dev --no-audit --no-fund && rm -rf node_modules/.package-lock.json
COPY --from=build /orchd/dist dist
COPY --from=build /orchd/docs/openapi.json docs/openapi.json
COPY --from=build /orchd/apps/loadgen/dist apps/loadgen/dist

FROM ${NODE_IMAGE}
ENV NODE_ENV=production
COPY --from=production /orchd /orchd
RUN ln -s /orchd/dist/service/main.js /usr/local/bin/orchd
# A new volume inherits the owner and mode of its mount point. Mount handler modules with `docker run -v ./handlers:/handlers:ro`.
RUN install -d -o node -g node -m 0700 /data && install -d /handlers
# A numeric user lets Kubernetes verify that the container does not run as root.
USER 1000:1000
# On this address, the service starts only with ORCHD_API_TOKEN or ORCHD_OPEN_HOSTS (docs/operations/access.md).
ENV ORCHD_HOST=0.0.0.0 ORCHD_PORT=8080 ORCHD_DATA_DIR=/data ORCHD_HANDLERS=/handlers
VOLUME /data
EXPOSE 8080
# The check follows /readyz, but also passes if a storage that has opened is unavailable or full. Swarm replaces an unhealthy container,
# which would repeat the jobs whose results are waiting in it.
HEALTHCHECK --interval=5s --timeout=3s --start-period=60s --retries=3 \
  CMD ["node", "-e", "fetch(`http://127.0.0.1:${process.env.ORCHD_PORT}/readyz`).then(async (response) => response.ok || ['open', 'full'].includes((await response.json()).error.storage?.state)).then((ok) => process.exit(ok ? 0 : 1), () => process.exit(1))"]
ENTRYPOINT ["node", "/orchd/dist/service/main.js"]
