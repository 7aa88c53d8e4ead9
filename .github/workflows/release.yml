# Publishes the package when a tag such as v3.0.0 is pushed, as docs/internals/releasing.md describes. It also commits the built files to
# the `release` branch, which npm can install without building. The jobs that may write run no code of orchd or its dependencies.
name: release
on:
  push:
    tags: ['v*']
concurrency: release
permissions: {}

jobs:
  test:
    uses: ./.github/workflows/full-tier.yml
    with:
      # A patch must not wait for the full tier, which takes an hour and installs the newest versions of other packages.
      quick: ${{ !endsWith(github.ref_name, '.0') && !contains(github.ref_name, '-') }}
    permissions: { contents: read }

  pack:
    needs: test
    runs-on: ubuntu-latest
    permissions: { contents: read }
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - uses: actions/setup-node@v6
        with: { node-version: 26 }

      - name: Compare the tag with the version
        run: test "$GITHUB_REF_NAME" = "v$(node -p "require('./package.json').version")"

      - run: npm ci --ignore-scripts

      - name: Pack
        run: |
          npm pkg set repository.url="git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
          node scripts/published-readme.mjs
          mkdir "$RUNNER_TEMP/tarball"
          npm pack --pack-destination "$RUNNER_TEMP/tarball"

      - uses: actions/upload-artifact@v6
        with: { name: tarball, path: '${{ runner.temp }}/tarball', if-no-files-found: error }

  publish:
    needs: pack
    runs-on: ubuntu-latest
    permissions:
      id-token: write # Proves to npm which workflow and commit the package comes from.
    steps:
      - uses: actions/setup-node@v6
        with: { node-version: 26 }
      - uses: actions/download-artifact@v7
        with: { name: tarball, path: '${{ runner.temp }}/tarball' }

      - name: Publish, unless the version was published by hand
        env: { NPM_CONFIG_PROVENANCE: 'true' }
        run: |
          version=${GITHUB_REF_NAME#v}
          case $version in *-*) tag=next ;; *) tag=latest ;; esac
          if [ "$(npm view "orchd@$version" version 2>/dev/null)" = "$version" ]; then
            echo "orchd@$version is already published."
          else
            npm publish --access public --tag "$tag" "$RUNNER_TEMP/tarball/orchd-$version.tgz"
          fi

  branch:
    needs: publish
    if: ${{ !contains(github.ref_name, '-') }} # The users of the branch must not get a release candidate.
    runs-on: ubuntu-latest
    permissions: { contents: write }
    steps:
      - uses: actions/checkout@v6
        with: { fetch-depth: 0 }
      - uses: actions/download-artifact@v7
        with: { name: tarball, path: '${{ runner.temp }}/tarball' }

      - name: Add the package to the branch
        run: |
          tar -xzf "$RUNNER_TEMP"/tarball/orchd-*.tgz -C "$RUNNER_TEMP" package
          export GIT_INDEX_FILE="$RUNNER_TEMP/index"
          git --work-tree="$RUNNER_TEMP/package" add --all --force
          parent=$(git rev-parse --quiet --verify refs/remotes/origin/release || true)
          commit=$(git -c user.name=release -c user.email=release@localhost \
            commit-tree "$(git write-tree)" ${parent:+-p "$parent"} -m "Release $GITHUB_REF_NAME")
          git push origin "$commit:refs/heads/release"
