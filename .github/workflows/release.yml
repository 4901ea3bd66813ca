name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The packages need the C library of the system that builds them, or a later one.
    container: rust:1.95-bookworm
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Build
        run: cargo build --profile dist --locked
      - name: Check that the tag names the version
        run: test "v$(target/dist/crm --version | cut -d ' ' -f 2)" = "$GITHUB_REF_NAME"
      - name: Build the packages
        run: |
          apt-get update -qq
          apt-get install -y -qq --no-install-recommends dpkg-dev rpm
          cargo xtask package deb --for-corosync --profile dist
          cargo xtask package deb --profile dist
          cargo xtask package tarball --profile dist
          cargo xtask package rpm --profile dist
          mkdir packages
          cp target/*.deb target/*.tar.gz target/*.rpm packages
          cd packages
          sha256sum -- * > SHA256SUMS
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: packages

  draft:
    needs: packages
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: packages
      - name: Create a draft release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." ./*
