# Publishes the manual to GitHub Pages, and runs only when it is started by hand. In the repository's settings, first select "GitHub Actions"
# as the source of Pages. The job that may publish runs no code of orchd or its dependencies.
name: site
on: workflow_dispatch
concurrency: site
permissions: {}

jobs:
  build:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    permissions: { contents: read, pages: read }
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - uses: actions/setup-node@v6
        with: { node-version: 26 }
      - id: pages
        uses: actions/configure-pages@v6

      - name: Build
        env: { BASE_PATH: '${{ steps.pages.outputs.base_path }}' } # This is /orchd, for example, or empty on a custom domain.
        run: |
          npm --prefix site ci --ignore-scripts
          npm --prefix site run build -- --base "$BASE_PATH/"

      - uses: actions/upload-pages-artifact@v5
        with: { path: reports/site }

  publish:
    needs: build
    runs-on: ubuntu-latest
    permissions: { pages: write, id-token: write }
    environment: { name: github-pages, url: '${{ steps.deploy.outputs.page_url }}' }
    steps:
      - id: deploy
        uses: actions/deploy-pages@v5
