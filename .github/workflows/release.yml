# For a tag such as v0.5.0: builds the packages of each platform, tries them, and attaches them to the tag's release.
name: release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  package:
    strategy:
      fail-fast: false
      matrix:
        # The runners with macOS 15 have Apple Silicon.
        os: [ubuntu-24.04, macos-15]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5

      - name: Install Rust
        run: rustup toolchain install stable --profile minimal --no-self-update && rustup default stable

      - name: Compare the tag with the version
        run: |
          version=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "the tag is $GITHUB_REF_NAME, but Cargo.toml has the version $version; set the version, and tag again" >&2
            exit 1
          fi

      - name: Build the packages
        run: scripts/package "$RUNNER_TEMP/packages"

      - name: Try the packages
        run: scripts/try-packages "$RUNNER_TEMP/packages"

      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.os }}
          path: ${{ runner.temp }}/packages
          if-no-files-found: error

  # A release gets its files only if those of all platforms work.
  attach:
    needs: package
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v8
        with:
          path: packages
          merge-multiple: true

      # A tag that was made on the page for releases has its release already.
      - name: Attach the packages
        run: |
          if gh release view "$GITHUB_REF_NAME" >/dev/null 2>&1; then
            gh release upload "$GITHUB_REF_NAME" packages/* --clobber
          else
            gh release create "$GITHUB_REF_NAME" packages/* --verify-tag --title "$GITHUB_REF_NAME" \
              --notes "See CHANGELOG.md for the changes, and for what to know when you upgrade."
          fi
