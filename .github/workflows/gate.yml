name: gate
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
permissions:
  contents: read
concurrency:
  group: gate-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    strategy:
      fail-fast: false
      matrix:
        command:
          - .ci/run
          - make test-long
          # The WebAssembly compiles first, because tests beside a compiler can miss their deadlines.
          - make npm-package test-system
    # The faults need root, network namespaces, control groups and loop devices.
    container:
      image: rust:1.95-bookworm
      options: --init --privileged --cgroupns host --volume /dev:/dev
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: ${{ matrix.command }}
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: chaos-reports
          path: target/jepsen
          if-no-files-found: ignore
