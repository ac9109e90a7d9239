name: setup
description: Adds the tools that make expects to Rust's image for Debian. Make installs the others.
runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
      with:
        init-shell: none
    # Debian 12 has Node.js 18, and the npm package needs 20.
    - uses: actions/setup-node@v6
      with:
        node-version: 20
    - shell: bash
      run: |
        git config --system --add safe.directory "$GITHUB_WORKSPACE"
        rustup component add clippy rustfmt
        apt-get update -qq
        apt-get install -y -qq --no-install-recommends python3-pip python3-venv
