name: chaos
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  chaos:
    runs-on: ubuntu-24.04
    # The faults need root, network namespaces, control groups and loop devices.
    container:
      image: rust:1.95-bookworm
      options: --init --privileged --cgroupns host --volume /dev:/dev
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: make jepsen
        timeout-minutes: 180
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with:
          name: chaos-reports
          path: target/jepsen
          retention-days: 30
