# Publishes the package when a tag such as v0.5.0 is pushed. It also commits the built files to the `release` branch, which npm can install
# without building. No npm token is needed once the package's settings list this workflow as a trusted publisher. That setting requires a
# first version to be published by hand.
name: release
on:
  push:
    tags: ['v*']
concurrency: release

jobs:
  test:
    uses: ./.github/workflows/full-tier.yml
    permissions: { contents: read }

  publish:
    needs: test
    runs-on: ubuntu-latest
    permissions:
      contents: write # Pushes the release branch.
      id-token: write # Proves to npm which workflow and commit the package comes from.
    steps:
      - uses: actions/checkout@v6
        with: { fetch-depth: 0 }
      - uses: actions/setup-node@v6
        with: { node-version: 24, registry-url: 'https://registry.npmjs.org' }

      - name: Compare the tag with the version
        run: test "$GITHUB_REF_NAME" = "v$(npm pkg get version | tr -d '"')"

      - run: npm ci --ignore-scripts

      - name: Pack
        run: |
          npm pkg set repository.url="git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
          npm pack --pack-destination "$RUNNER_TEMP"
          tar -xzf "$RUNNER_TEMP"/orchd-*.tgz -C "$RUNNER_TEMP"

      - name: Publish
        run: npm publish --provenance --access public "$RUNNER_TEMP"/orchd-*.tgz

      - name: Add the package to the branch
        run: |
          export GIT_INDEX_FILE="$RUNNER_TEMP/index"
          git --work-tree="$RUNNER_TEMP/package" add --all --force
          parent=$(git rev-parse --quiet --verify refs/remotes/origin/release || true)
          commit=$(git -c user.name=release -c user.email=release@localhost \
            commit-tree "$(git write-tree)" ${parent:+-p "$parent"} -m "Release $GITHUB_REF_NAME")
          git push origin "$commit:refs/heads/release"
