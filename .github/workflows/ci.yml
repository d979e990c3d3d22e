name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # Scheduled and manual runs get one job for each soak part. Other runs get one job, with an empty part.
  plan:
    runs-on: ubuntu-24.04
    outputs:
      parts: ${{ steps.soak.outputs.parts || '[""]' }}
    steps:
      - uses: actions/checkout@v4
      - id: soak
        if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
        run: echo "parts=$(jq --compact-output keys_unsorted .ci/soak-parts.json)" >> "$GITHUB_OUTPUT"

  test:
    name: ${{ matrix.part && format('soak ({0})', matrix.part) || 'test' }}
    needs: plan
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ matrix.part && 120 || 75 }}
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.plan.outputs.parts) }}
    container:
      image: node:26-bookworm
      # The tests create namespaces and run Docker and systemd. Docker's data cannot be on an overlay file system.
      options: --privileged --init --cgroupns=host --volume /tmp --tmpfs /dev/shm:exec,size=8g
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade tests build released commits.
          fetch-depth: 0
          persist-credentials: false
      # Go builds etcd and consul-template. Without micromamba, the tests with Consul and Kubernetes are skipped.
      - uses: actions/setup-go@v5
        with:
          go-version: "1.27"
          cache: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      - run: chown -R root:root .
      - run: .ci/run ${PART:+"$PART"}
        env:
          PART: ${{ matrix.part }}

  audit:
    runs-on: ubuntu-24.04
    container: node:26-bookworm
    steps:
      - uses: actions/checkout@v4
      # Development dependencies count, because the build bundles them.
      - run: npm audit --include=dev --audit-level=moderate
