// Finds the items for which a driver throws. Drivers work in bulk, so one item can fail a call for
// all. The call is then repeated on halves, and the pass starts again without the culprits. A run
// may stop at any point, so that is safe after a write too.
import { DRIVERS, labelOf } from '../../../src/manage/apply/drivers/all.ts'
import type { Change, Cluster, Driver, Named, Type } from '../../../src/manage/apply/model.ts'
import { failure } from '../status.ts'

/** After this long, the items that are still in doubt fail together. */
const SEARCH_MS_MAX = 60_000

/** An item. That of a deleted resource has no `resource`. */
type Suspect = Named & Pick<Change, 'resource'>

/** The items that have failed a call, each with its reason. */
export class ItemsError extends Error {
  readonly culprits: ReadonlyMap<Suspect, string>

  constructor(culprits: ReadonlyMap<Suspect, string>, cause: unknown) {
    super(failure(cause).message, { cause })
    this.culprits = culprits
  }
}

async function isolating<One extends Suspect, Result>(
  { client, demandLead }: Cluster,
  all: readonly One[],
  call: (some: readonly One[]) => Promise<Result>,
): Promise<Result> {
  try {
    return await call(all)
  } catch (cause) {
    const endMs = performance.now() + SEARCH_MS_MAX
    const culprits = new Map<Suspect, string>()
    const search = async (groups: One[][], error: unknown): Promise<void> => {
      // These throw if the fault is no item's.
      demandLead?.()
      await client.metadata([])
      if (groups.length > 1 && performance.now() < endMs) {
        for (const half of [groups.splice(0, groups.length >> 1), groups])
          await call(half.flat()).catch((again: unknown) => search(half, again))
        return
      }
      for (const one of groups.flat())
        culprits.set(one, `${labelOf(one)}: ${failure(error).message}`)
    }
    const groups = Map.groupBy(all, (one) => one.resource ?? one)
    await search([...groups.values()], cause)
    throw culprits.size > 0 ? new ItemsError(culprits, cause) : cause
  }
}

/** Returns a driver that throws ItemsError, unless the cluster as a whole is at fault. */
export function isolatedDriver(type: Type): Driver {
  const driver = DRIVERS[type]
  return {
    ...driver,
    read(cluster, names) {
      if (names === null) return driver.read(cluster, null)
      const all = Array.from(names, ([name, item]) => ({ ...item, type, name, item }))
      return isolating(cluster, all, (some) =>
        driver.read(cluster, new Map(some.map(({ name, item }) => [name, item]))),
      )
    },
    check: (run, changes) => isolating(run, changes, async (some) => driver.check?.(run, some)),
    write: (run, changes) => isolating(run, changes, (some) => driver.write(run, some)),
  }
}
