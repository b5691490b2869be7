// The summary of `npm test`: its progress, and a row for each part. The last line is
// `N passed, N failed, N skipped`, which .ci/run reads. A file that fails to load and an error
// outside any test count as failures.
import type { Reporter, TestModule } from 'vitest/node'
import { partOf } from './projects.ts'

const PROGRESS_FILES = 25

function count(modules: readonly TestModule[]): Record<'passed' | 'failed' | 'skipped', number> {
  const totals = { passed: 0, failed: 0, skipped: 0 }
  for (const module of modules) {
    const failedBefore = totals.failed
    for (const test of module.children.allTests()) {
      const { state } = test.result()
      totals[state === 'pending' ? 'failed' : state]++
    }
    if (module.state() === 'failed' && totals.failed === failedBefore) totals.failed++
  }
  return totals
}

function row(part: string, ...cells: readonly (string | number)[]): string {
  return part.padEnd(22) + cells.map((cell) => String(cell).padStart(9)).join('')
}

/** Goes with Vitest's minimal reporter, which prints the failures. */
export class Totals implements Reporter {
  #files = 0
  #done = 0

  onTestRunStart(files: readonly unknown[]): void {
    this.#files = files.length
  }

  onTestModuleEnd(module: TestModule): void {
    if (module.state() === 'failed') console.log(`${module.relativeModuleId} has failed`)
    if (++this.#done % PROGRESS_FILES === 0) console.log(`${this.#done} of ${this.#files} files`)
  }

  onTestRunEnd(modules: readonly TestModule[], errors: readonly unknown[]): void {
    for (const test of modules.flatMap(({ children }) => [...children.allTests()])) {
      const result = test.result()
      if (result.state !== 'skipped' || !('CI' in process.env)) continue
      console.log(`skip  ${test.fullName}: ${result.note ?? 'it does not apply here'}`)
    }
    const parts = modules.map(({ relativeModuleId }) => partOf(relativeModuleId))
    console.log(row('part', 'files', 'passed', 'failed', 'skipped', 'seconds'))
    for (const part of new Set(parts.toSorted())) {
      const files = modules.filter((_, index) => parts[index] === part)
      const ms = files.reduce((sum, file) => sum + file.diagnostic().duration, 0)
      console.log(row(part, files.length, ...Object.values(count(files)), Math.round(ms / 1000)))
    }
    const { passed, failed, skipped } = count(modules)
    console.log(`\n${passed} passed, ${failed + errors.length} failed, ${skipped} skipped`)
  }
}
