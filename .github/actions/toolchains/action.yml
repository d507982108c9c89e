name: Toolchains
description: Installs Node.js, and the languages of the Kafka clients that the tests run.

runs:
  using: composite
  steps:
    - uses: actions/setup-node@v7
      with:
        node-version-file: .node-version
        cache: npm
    - uses: actions/setup-python@v7
      with:
        python-version-file: .python-version
    - uses: actions/setup-java@v6
      with:
        distribution: temurin
        java-version-file: .java-version
    - uses: actions/setup-go@v7
      with:
        go-version-file: tools/compat/go/go.mod
        cache: false
