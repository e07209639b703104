name: tools
description: Adds Go, Node.js and micromamba to the job's container. scripts/deps installs the rest.
runs:
  using: composite
  steps:
    - name: Let root use the checkout, which belongs to the runner's user
      shell: bash
      run: git config --system --add safe.directory '*'
    - uses: actions/setup-go@v7
      with:
        go-version: "1.27"
    - uses: actions/setup-node@v7
      with:
        node-version: 26
    - uses: mamba-org/setup-micromamba@v3
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
