# Two services on one Redis:  docker compose up -d --build
# Put load on both of them:   docker compose run --rm loadgen --jobs 5000
# Use the command line:       docker compose exec orchd-1 orchd top
# One service on the WAL:     docker compose --profile '*' down && docker compose up -d --build wal
# One service on PostgreSQL:  docker compose --profile '*' down && docker compose up -d --build orchd-postgres
# Stop everything:            docker compose --profile '*' down
#
# The three stacks publish the same port, so only one can run at a time. Each keeps its jobs in its own volume, which `down -v` deletes.
# The published port is reachable only from this machine. If ORCHD_API_TOKEN is set, requests must include that token.
# ORCHD_OPEN_HOSTS lets the services start without a token. Before you publish the port to a network, remove it and set a token.
# To encrypt stored data, set ORCHD_ENCRYPTION_KEYS in .env, and uncomment it below (docs/guides/encryption.md).

x-orchd: &orchd
  image: orchd
  # Reaps the orphaned child processes of handlers.
  init: true
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']
  tmpfs: [/tmp]
  # This must exceed the time that running jobs get to finish (--shutdown-grace-ms) by at least two seconds.
  stop_grace_period: 35s
  # Your own handler modules go here.
  volumes: [&handlers './examples/handlers:/handlers:ro']

x-on-redis: &on-redis
  <<: *orchd
  environment:
    ORCHD_STORAGE: redis
    ORCHD_REDIS_URL: redis://redis:6379
    ORCHD_API_TOKEN:
    ORCHD_OPEN_HOSTS: orchd-1,orchd-2
    # ORCHD_ENCRYPTION_KEYS: ${ORCHD_ENCRYPTION_KEYS:?}
  depends_on:
    redis: { condition: service_healthy }
  networks: [front, back]

services:
  orchd-1:
    <<: *on-redis
    build: .
    ports: ['127.0.0.1:${ORCHD_PUBLISHED_PORT:-8080}:8080']

  orchd-2:
    <<: *on-redis
    # This service uses the image that orchd-1 builds, because concurrent builds of one tag can fail.
    pull_policy: never

  redis:
    image: redis:7-bookworm
    # With `always`, acknowledged jobs survive a power cut. orchd rejects a server whose eviction policy can delete jobs.
    command:
      - redis-server
      - --bind 0.0.0.0
      - --protected-mode no
      - --dir /data
      - --appendonly yes
      - --appendfsync always
      - --maxmemory-policy noeviction
    restart: unless-stopped
    healthcheck:
      test: [CMD, redis-cli, ping]
      interval: 2s
      timeout: 3s
      retries: 30
    volumes: ['redis-data:/data']
    networks: [back]

  loadgen:
    profiles: [loadgen]
    image: orchd
    pull_policy: never
    entrypoint: [node, /orchd/apps/loadgen/dist/main.js, --url, 'http://orchd-1:8080', --url, 'http://orchd-2:8080']
    command: [--jobs, '2000', --work-ms, '20', --fail-prob, '0.2', --hang-prob, '0.01']
    # The image's health check first passes when the storage has opened. A later outage does not fail it.
    depends_on:
      orchd-1: { condition: service_healthy }
      orchd-2: { condition: service_healthy }
    environment: { ORCHD_API_TOKEN }
    read_only: true
    cap_drop: [ALL]
    networks: [front]

  wal:
    <<: *orchd
    build: .
    profiles: [wal]
    environment:
      ORCHD_STORAGE: wal
      ORCHD_API_TOKEN:
      ORCHD_OPEN_HOSTS: wal
      # ORCHD_ENCRYPTION_KEYS: ${ORCHD_ENCRYPTION_KEYS:?}
    ports: ['127.0.0.1:${ORCHD_PUBLISHED_PORT:-8080}:8080']
    volumes: [*handlers, 'wal-data:/data']
    networks: [front]

  orchd-postgres:
    <<: *orchd
    build: .
    profiles: [postgres]
    environment:
      ORCHD_STORAGE: postgres
      ORCHD_POSTGRES_URL: postgres://orchd@postgres
      ORCHD_API_TOKEN:
      ORCHD_OPEN_HOSTS: orchd-postgres
      # ORCHD_ENCRYPTION_KEYS: ${ORCHD_ENCRYPTION_KEYS:?}
    depends_on:
      postgres: { condition: service_healthy }
    ports: ['127.0.0.1:${ORCHD_PUBLISHED_PORT:-8080}:8080']
    networks: [front, back]

  postgres:
    image: postgres:17-bookworm
    profiles: [postgres]
    # There is no password, because the server is reachable only from the `back` network.
    environment: { POSTGRES_USER: orchd, POSTGRES_HOST_AUTH_METHOD: trust }
    restart: unless-stopped
    healthcheck:
      # The check uses TCP, because the server listens only on a Unix socket while it initializes the database.
      test: [CMD, pg_isready, -h, 127.0.0.1, -U, orchd]
      interval: 2s
      timeout: 3s
      retries: 30
    volumes: ['postgres-data:/var/lib/postgresql/data']
    networks: [back]

networks:
  front:
  # This network has no outside access and publishes no ports.
  back: { internal: true }

volumes:
  redis-data:
  wal-data:
  postgres-data:
