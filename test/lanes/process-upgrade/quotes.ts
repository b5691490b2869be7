// A step that joins an inherited program sees Avro keys in quotes too. Its state must go on after
// the inherited steps have been retired.
import { deepStrictEqual } from 'node:assert'
import type * as Library from '../../../src/process/process.ts'
import type { Fixture } from './fixture.ts'

/** Runs three programs in turn, each on one part of the input. The roots are checkouts. */
export async function retireInherited(
  site: Fixture,
  oldRoot: string,
  newRoot: string,
): Promise<void> {
  const { name, url } = site
  const totals = new Map<string | null, number>()
  const run = async (root: string, steps: string[], retired: string[] = []): Promise<void> => {
    const { processor } = (await import(`${root}/src/process/process.ts`)) as typeof Library
    const app = processor({ name, url, tasks: 1, retired })
    const records = app.from(`${name}-avro`, { format: 'registry' })
    for (const step of steps) {
      records.count(step).forEach(({ key, value }) => step === 'added' && totals.set(key, value))
    }
    await app.step({ budgetMs: 60_000 })
  }
  await run(oldRoot, ['inherited'])
  await site.write(1)
  await run(newRoot, ['inherited', 'added'])
  const keys = [...totals.keys()]
  await site.write(2)
  await run(newRoot, ['added'], ['inherited'])
  deepStrictEqual([...totals.keys()], keys, `The keys have changed: ${[...totals].join(' ')}`)
}
