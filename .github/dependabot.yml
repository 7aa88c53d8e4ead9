version: 2
updates:
  - package-ecosystem: npm
    directories: ['/', '/scripts/api-docs', '/scripts/kubernetes', '/site', '/test/bench/rivals']
    schedule: { interval: weekly }
    # The ranges in the manifests are promises to users, so only a maintainer changes them.
    versioning-strategy: lockfile-only
    groups:
      packages: { patterns: ['*'] }

  - package-ecosystem: github-actions
    directory: /
    schedule: { interval: monthly }
    groups:
      actions: { patterns: ['*'] }
