name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    # The suites compare with Debian 12's packages, and create namespaces, control groups and overlays.
    container:
      image: rust:1.95-bookworm
      options: --privileged --init --cgroupns=host
      volumes:
        - /var/tmp
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade tests build the last release from its commit.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Prepare the container
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          rustup component add clippy rustfmt
          apt-get update -qq
          apt-get install -y -qq --no-install-recommends iproute2 python3-venv
      - name: Fetch the scheduler suite of Pacemaker
        run: |
          git clone --depth 1 --branch Pacemaker-2.1.5 https://github.com/ClusterLabs/pacemaker /opt/pacemaker
          tests/tools/conformance-data /opt/pacemaker /opt/conformance
          echo CRM_CONFORMANCE=/opt/conformance >> "$GITHUB_ENV"
      - name: Run the tier ci, or weekly and on request the tier all
        run: cargo xtask test ${{ (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch') && 'all' || 'ci' }}
