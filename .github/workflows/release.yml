# Untested: this workflow has never run. CONTRIBUTING.md lists the settings that it needs.
name: Release

on:
  release:
    types: [published]

permissions:
  contents: read

jobs:
  build:
    name: Build the wheel and the manual
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - name: Make the links of the wheel's description absolute
        run: python tools/docs/link_release.py "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" "$GITHUB_REF_NAME"
      - run: python -m pip wheel --no-deps --wheel-dir dist .
      - name: Check that the wheel has the version of the tag
        run: test -f "dist/keypoint_zoo-${GITHUB_REF_NAME#v}-py3-none-any.whl"
      - run: python -m pip install -e '.[docs]'
      - run: mkdocs build --strict --site-dir site
      - uses: actions/upload-artifact@v7
        with:
          name: wheel
          path: dist
      - uses: actions/upload-pages-artifact@v5
        with:
          path: site

  wheel:
    name: Publish the wheel on PyPI
    needs: build
    runs-on: ubuntu-latest
    environment: pypi
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: wheel
          path: dist
      - uses: pypa/gh-action-pypi-publish@release/v1

  manual:
    name: Publish the manual on GitHub Pages
    needs: build
    runs-on: ubuntu-latest
    environment: github-pages
    permissions:
      id-token: write
      pages: write
    steps:
      - uses: actions/deploy-pages@v5
