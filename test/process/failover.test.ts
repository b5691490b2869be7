// A processor fails over to mirrors that have stopped, because the source made their topics anew.
import { expect, test, vi } from 'vitest'
import type { StepResult } from '../../src/process/process.ts'
import type { LinkStatus } from '../../src/services/links/ports/links.ts'
import { PATIENT, site } from '../services/links/users/fixture.ts'
import { Fixture } from './fixture.ts'

vi.setConfig({ testTimeout: 240_000 })

const count = (stage: Fixture): Promise<StepResult> =>
  stage.counter({ tasks: 1 }).step({ budgetMs: 60_000 })

/** Counts two words, runs `change` while the link pauses, counts a third, and fails over. */
async function failOverAfter(change: (stage: Fixture) => Promise<unknown>): Promise<Fixture> {
  const [east, west] = [await site(), await site()]
  const stage = new Fixture({ http: { port: Number(new URL(east.url).port) } })
  const copied = async (): Promise<void> => {
    const sinceMs = Date.now()
    const cutMs = async (): Promise<number> => {
      const { out } = await west.run('link status dr --json')
      return Date.now() - 1000 * ((JSON.parse(out) as LinkStatus).cutAgeSeconds ?? Infinity)
    }
    await expect.poll(cutMs, PATIENT).toBeGreaterThan(sinceMs + 2000)
  }
  for (const word of ['a', 'a']) {
    await stage.words(word)
    await count(stage)
  }
  await west.ok(`link create dr --from ${east.address}`)
  await copied()
  await west.ok('link pause dr')
  await change(stage)
  await stage.words('b')
  await count(stage)
  await west.ok('link resume dr')
  await copied()
  await west.ok('link failover dr --yes')
  stage.url = west.url
  stage.warnings.length = 0
  return stage
}

test('the state from before a deletion is refused', async () => {
  const stage = await failOverAfter(({ admin, name }) => admin.delete(name))
  await expect(count(stage)).rejects.toThrow(/does not fit its offsets.*reset/)
})

test('the mirror of a former input is not read again', async () => {
  const stage = await failOverAfter(({ url, input }) =>
    fetch(`${url}/v1/topics/${input}`, { method: 'DELETE' }),
  )
  await stage.words('a')
  await count(stage)
  expect(await stage.lines()).toEqual(['a 1', 'a 2', 'b 1', 'a 3'])
  expect(stage.warnings).toEqual([expect.stringContaining('was made anew')])
})
