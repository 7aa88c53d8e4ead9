# Runs all rounds of the randomized tests and all installs, every night and before a release that is not a patch. It also audits the
# bundled packages, and tries their newest versions.
name: full tier
on:
  schedule: [{ cron: '17 2 * * *' }]
  workflow_call:
    inputs:
      quick: { description: Run only npm test., type: boolean, default: false }
  workflow_dispatch:

jobs:
  audit:
    if: github.event_name != 'push' # An advisory that has no fix yet must not block a release.
    runs-on: ubuntu-latest
    permissions: { contents: read }
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-node@v6
        with: { node-version: 26 }
      - run: npm ci
      - run: node scripts/audit-bundle.mjs

  update:
    if: github.event_name != 'push' # Another project's release must not block ours.
    runs-on: ubuntu-latest
    timeout-minutes: 45
    permissions: { contents: read }
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - uses: actions/setup-node@v6
        with: { node-version: 26 }
      - run: sudo apt-get update && sudo apt-get install -y redis-server postgresql
      - run: npm update --ignore-scripts
      - run: npm run build
      - run: npm test

  test:
    runs-on: ubuntu-latest
    # The tests install Debian packages, mount small disks and create namespaces, so they run as root in a privileged container.
    container:
      image: node:26-bookworm
      options: --privileged --init --shm-size=2g
    permissions: { contents: read }
    steps:
      - uses: actions/checkout@v6
        with: { fetch-depth: 0 } # The upgrade tests build earlier releases from the history.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: ${{ inputs.quick && 'npm test' || '.ci/run --all' }}
