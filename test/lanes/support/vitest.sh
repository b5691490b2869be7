# Runs vitest from a lane. Source this after lane.sh. `check_tests FILE` takes a path from the
# repository root and counts each test as a check.
run_tests() {
  local report=$WORK/tests.json code=0
  cd "$root"
  vitest run --config "${TESTS_CONFIG:-test/lanes/support/vitest.config.ts}" "$1" \
    --reporter=default --reporter=json --outputFile.json="$report" || code=$?
  node -e '
    const report = JSON.parse(require("node:fs").readFileSync(process.argv[1], "utf8"))
    for (const { assertionResults } of report.testResults) {
      for (const { status, fullName } of assertionResults) {
        if (status === "passed") console.log(`ok    ${fullName}`)
        if (status === "failed") console.log(`FAIL  ${fullName}`)
      }
    }
  ' "$report"
  return "$code"
}

check_tests() {
  export root WORK PATH="$root/node_modules/.bin:$PATH"
  export -f run_tests
  check_program "$1" bash -euc "run_tests $1"
}
