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
  # Every change gets the required tier. The weekly run and a requested one add the shards, and the weekly one the search.
  # The shards for DRBD 9 need its modules, which Debian does not package; run those by hand.
  tiers:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      list: ${{ steps.tiers.outputs.list }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - id: tiers
        run: |
          {
            echo ci
            case $GITHUB_EVENT_NAME in schedule | workflow_dispatch) .ci/run --shards | sed '/^drbd_9/d; s/^/shard /' ;; esac
            case $GITHUB_EVENT_NAME in schedule) echo search ;; esac
          } > tiers
          echo "list=$(jq --raw-input --null-input --compact-output '[inputs]' tiers)" >> "$GITHUB_OUTPUT"

  test:
    name: ${{ matrix.tier }}
    needs: tiers
    strategy:
      fail-fast: false
      matrix:
        tier: ${{ fromJSON(needs.tiers.outputs.list) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120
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
          # A container does not see the loop devices that the kernel creates after its start.
          for number in $(seq 0 63); do
            [ -e "/dev/loop$number" ] || mknod "/dev/loop$number" b 7 "$number"
          done
      - name: Fetch the suites of Pacemaker
        run: |
          git clone --bare https://github.com/ClusterLabs/pacemaker /opt/pacemaker
          tests/tools/conformance-data /opt/pacemaker /opt/conformance
          echo CRM_CONFORMANCE=/opt/conformance >> "$GITHUB_ENV"
      - run: cargo xtask test ${{ matrix.tier }}

  # Not in .ci/run: the database is online, and a new advisory fails the check without a change here.
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    container: rust:1.95-bookworm
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Check the dependencies for security advisories
        run: |
          micromamba create -y -q -p /opt/deny -c conda-forge cargo-deny
          PATH="$PATH:/opt/deny/bin" cargo deny check advisories
