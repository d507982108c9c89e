name: Parts

# Runs each part of a script in a job of its own.
on:
  workflow_call:
    inputs:
      script:
        description: .ci/long or .ci/search
        type: string
        required: true

permissions:
  contents: read

env:
  SCRIPT: ${{ inputs.script }}

jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version-file: .node-version
          cache: npm
      - run: npm ci
      - id: list
        run: echo "parts=$(bash "$SCRIPT" --list)" >>"$GITHUB_OUTPUT"

  part:
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    steps:
      - uses: actions/checkout@v7
        with:
          # Some checks read earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/toolchains
      - uses: mamba-org/setup-micromamba@v3
      - run: npm ci
      - run: sudo --preserve-env env "PATH=$PATH" bash .ci/tools
      # Firewalls, power cuts and drills need root. An incomplete part fails the job.
      - run: sudo --preserve-env env "PATH=$PATH" bash "$SCRIPT" ${{ matrix.part }}
