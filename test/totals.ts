// A Vitest reporter for .ci/run. Its last line is `N passed, N failed, N skipped`, and a file that
// fails to load or an error outside any test counts as a failure.
import type { Reporter, TestModule } from 'vitest/node'

/** Lists the skipped tests and prints the totals. */
export class Totals implements Reporter {
  onTestRunEnd(modules: readonly TestModule[], errors: readonly unknown[]): void {
    const totals = { passed: 0, failed: errors.length, skipped: 0 }
    for (const module of modules) {
      const failedBefore = totals.failed
      for (const test of module.children.allTests()) {
        const result = test.result()
        totals[result.state === 'pending' ? 'failed' : result.state]++
        if (result.state !== 'skipped') continue
        console.log(`skip  ${test.fullName}: ${result.note ?? 'it does not apply here'}`)
      }
      if (module.state() === 'failed' && totals.failed === failedBefore) totals.failed++
    }
    console.log(`${totals.passed} passed, ${totals.failed} failed, ${totals.skipped} skipped`)
  }
}
