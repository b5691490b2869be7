// The reporter of `npm test`. It prints failures at once, and a row for each part at the end. Its
// last line is `N passed, N failed, N skipped`, which .ci/run reads. A file that fails to load and
// an error outside any test count as failures.
import { DefaultReporter } from 'vitest/node'
import type { TestModule } from 'vitest/node'
import { partOf } from './projects.ts'

/** A log has no live summary, so it gets a line after this many files. */
const PROGRESS_FILES = 50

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

/** Vitest's default reporter, with a table of parts in place of a line for each file. */
export class Totals extends DefaultReporter {
  #files = 0

  constructor() {
    super({ silent: 'passed-only' })
  }

  protected override printTestModule(module: TestModule): void {
    if (module.state() === 'failed') super.printTestModule(module)
    if (!this.isTTY && ++this.#files % PROGRESS_FILES === 0) this.log(`${this.#files} files done`)
  }

  override onTestRunEnd(...end: Parameters<DefaultReporter['onTestRunEnd']>): void {
    const [modules, errors] = end
    const parts = modules.map(({ relativeModuleId }) => partOf(relativeModuleId))
    this.log(`\n${row('part', 'files', 'passed', 'failed', 'skipped', 'seconds')}`)
    for (const part of new Set(parts.toSorted())) {
      const files = modules.filter((_, index) => parts[index] === part)
      const ms = files.reduce((sum, file) => sum + file.diagnostic().duration, 0)
      this.log(row(part, files.length, ...Object.values(count(files)), Math.round(ms / 1000)))
    }
    for (const test of modules.flatMap(({ children }) => [...children.allTests()])) {
      const result = test.result()
      if (result.state !== 'skipped' || !('CI' in process.env)) continue
      this.log(`skip  ${test.fullName}: ${result.note ?? 'it does not apply here'}`)
    }
    super.onTestRunEnd(...end)
    const { passed, failed, skipped } = count(modules)
    this.log(`${passed} passed, ${failed + errors.length} failed, ${skipped} skipped`)
  }
}
