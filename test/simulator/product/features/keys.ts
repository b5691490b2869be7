// Writes to tables through a gateway that falls back on the intake.
//
//   latest    With last write wins, the second write of a key replaces the first.
//   latest    A load that is not atomic succeeds or is refused whole, if need be when repeated.
//   baskets   With siblings, the client's `update` and `merge` keep every accepted element.
import { StratalogError, connect } from '../../../../src/client/client.ts'
import { pick } from '../../plan.ts'
import { report } from '../../restore/drill.ts'
import { Unavailable, call, persist } from '../../restore/fixture.ts'
import { GATEWAY, safeMsOf, type Feature, type Fixture } from '../fixture.ts'
import { BYTES_MAX, drained } from './intake.ts'

const HEADERS = { 'content-type': 'application/json' }

/** Starts the feature. */
export async function keys(world: Fixture): Promise<Feature> {
  const { prng, site, fetch } = world
  const limit = { 'max.message.bytes': `${BYTES_MAX}` }
  const isLatestTiered = await world.create('tables/latest', limit, {
    conflicts: 'last-write-wins',
  })
  const areBasketsTiered = await world.create('tables/baskets', {}, { conflicts: 'siblings' })
  const http = world.http(GATEWAY)
  const [loads, elements] = [world.book('latest'), world.book('baskets')]
  /** The value of each key whose two writes were both accepted. */
  const pairs = new Map<string, { value: string | undefined; begunMs: number; doneMs: number }>()
  /** Repeats the loads with an unknown outcome. */
  const unfinished: (() => Promise<void>)[] = []
  let next = 0

  const write = async (method: string, key: string, body: string | null): Promise<boolean> => {
    const query = prng.chance(0.25) ? '?mode=intake' : ''
    const init = { method, headers: HEADERS, body }
    const { status } = await http(`/v1/tables/latest/keys/${key}${query}`, init)
    if (status === 202) world.count('key in the intake')
    return status === 200 || status === 202
  }
  const overwrite = async (): Promise<void> => {
    const [key, begunMs] = [`pair-${next++}`, site.wallMs()]
    if (!(await write('PUT', key, '"first"'))) return
    await site.sleep(2)
    const value = prng.chance(0.7) ? 'second' : undefined
    const isAccepted = await (value ? write('PUT', key, `"${value}"`) : write('DELETE', key, null))
    if (isAccepted) pairs.set(key, { value, begunMs, doneMs: site.wallMs() })
  }
  const load = async (): Promise<void> => {
    const loaded = loads.begin(prng.between(2, 12), 'partial')
    const bytesMax = world.does('breaks limits', 0.2) ? 1.2 * BYTES_MAX : BYTES_MAX / 2
    const changes = loaded.ids.map((key) => ({ key, value: 'x'.repeat(prng.below(bytesMax)) }))
    const init = { method: 'POST', headers: HEADERS, body: JSON.stringify({ changes }) }
    const send = async (isFirst = false): Promise<void> => {
      const { status, text } = await http('/v1/tables/latest/batch?atomic=false', init)
      if (status === 200) loads.promise(loaded)
      else if (status === 413 || (status === 503 && isFirst)) loaded.fate = 'refused'
      else throw new Unavailable(`A load got status ${status}: ${text}`)
    }
    await send(true).catch(() => unfinished.push(send))
    await site.sleep(prng.below(3000))
  }
  const baskets = connect({ url: GATEWAY, fetch }).table<string[]>('baskets')
  const add = async (): Promise<void> => {
    const added = elements.begin()
    const key = `basket-${Math.floor(site.wallMs() / 10_000)}`
    const merge = (all: readonly string[][]): string[] => [
      ...new Set([...all.flat(), ...added.ids]),
    ]
    const adding = pick<() => Promise<unknown>>(prng, [
      () => baskets.put(key, [...added.ids]),
      () => baskets.merge(key, merge),
      () => baskets.update(key, (one = []) => merge([one])),
    ])
    try {
      await adding()
      elements.promise(added)
    } catch (error) {
      if (!(error instanceof StratalogError && [409, 412].includes(error.status))) throw error
      world.count('update of siblings refused')
    }
  }

  const check = async (): Promise<void> => {
    await drained(world)
    for (const send of unfinished.splice(0)) await persist(site, send)
    const latest = new Map<string, unknown>()
    const kept = new Set<string>()
    await persist(site, () => call(http, 'GET tables/latest/keys?limit=1'))
    for await (const entry of connect({ url: GATEWAY, fetch }).table('latest').scan()) {
      latest.set(String(entry.key), entry.value)
    }
    for await (const { values } of baskets.scan()) for (const id of values.flat()) kept.add(id)
    const stale = [...pairs].filter(([key, { value }]) => latest.get(key) !== value)
    const problems = [
      ...stale.map(([key]) => `Wrong order: ${key} is ${String(latest.get(key))}`),
      ...loads.problems([...latest.keys()].filter((key) => !key.startsWith('pair'))),
      ...elements.problems([...kept]),
    ]
    report(problems, 'Found in the tables of the gateway.')
    world.count('checked overwrites', pairs.size)
    world.count('checked elements', kept.size)
  }
  return {
    steps: [overwrite, overwrite, load, add],
    check,
    restored(disaster) {
      const [safeMs, { lostMs }] = [safeMsOf(isLatestTiered, disaster), disaster]
      for (const [key, { begunMs, doneMs }] of pairs) {
        if (doneMs >= safeMs && begunMs <= lostMs) pairs.delete(key)
      }
      loads.excuse(safeMs, lostMs, 'partial')
      elements.excuse(safeMsOf(areBasketsTiered, disaster), lostMs)
      return check()
    },
  }
}
