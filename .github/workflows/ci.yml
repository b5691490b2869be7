# Runs .ci/run, which decides what is tested. test/README.md describes it.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.event.pull_request.number || github.sha }}
  cancel-in-progress: true

jobs:
  run:
    runs-on: ubuntu-24.04
    # A run takes up to 70 minutes. .ci/run stops hung steps after 87, and then reports them.
    timeout-minutes: 95
    steps:
      - uses: actions/checkout@v5
        with:
          # The tests of upgrades build old releases.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: actions/setup-go@v6
        with:
          go-version-file: test/lanes/go/go.mod
          cache: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - name: Set up Maven
        # The runner's own Maven may be too old for the lanes, but it can fetch this one.
        working-directory: ${{ runner.temp }}
        env:
          VERSION: 3.10.3
        run: |
          mvn -q -B dependency:unpack -DoutputDirectory="$RUNNER_TEMP" \
            -Dartifact="org.apache.maven:apache-maven:$VERSION:tar.gz:bin"
          echo "$RUNNER_TEMP/apache-maven-$VERSION/bin" >>"$GITHUB_PATH"
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Let root use the checkout
        run: sudo git config --system --add safe.directory '*'
      - name: Run the checks, tests and lanes
        env:
          CI_BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
        run: sudo env "PATH=$PATH" "JAVA_HOME=$JAVA_HOME" "CI_BASE=$CI_BASE" .ci/run
