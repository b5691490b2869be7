import { setImmediate as turn } from 'node:timers/promises'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { Election } from '../../infra/operator/election.ts'
import { core, Kube } from '../../infra/operator/kube.ts'
import { MemoryApi } from './memory-api.ts'

const PODS = ['a', 'b', 'c']
const event = fc.constantFrom('run', 'run', 'run', 'run', 'run', 'tick', 'flap', 'restart')
const events = fc.array(fc.tuple(fc.nat(2), event), { minLength: 300, maxLength: 300 })

test('at most one instance leads, whatever the delays, and the leader writes nothing', async () => {
  const property = fc.property(events, async (script) => {
    const api = new MemoryApi()
    const kube = new Kube(api, 'own')
    let nowMs = 0
    const mark = (name: string, isReady: boolean) => {
      const status = { conditions: [{ type: 'Ready', status: isReady ? 'True' : 'False' }] }
      const pod = { ...core('Pod'), metadata: { name }, status }
      api.objects.set(kube.path(pod, name), pod)
    }
    // The clocks are minutes apart.
    const start = (at: number) => ({
      election: new Election(kube, { name: 'lease', pod: PODS[at] ?? '' }, () => nowMs + at * 1e5),
      polling: null as Promise<unknown> | null,
    })
    const instances = [0, 1, 2].map(start)
    const leaders = () => instances.filter(({ election }) => election.isLeader).length
    const delayed: (() => void)[] = []
    api.around = () => new Promise<void>((resolve) => delayed.push(resolve))
    for (const [at, what] of script) {
      if (what === 'tick') nowMs += 3000
      else if (what === 'flap') PODS.forEach((name, other) => mark(name, other !== at))
      else if (what === 'restart') instances[at] = start(at)
      else delayed.splice(at).forEach((release) => release())
      const one = instances[at]
      if (one)
        one.polling ??= one.election
          .poll()
          .catch(String)
          .finally(() => (one.polling = null))
      await turn()
      expect(leaders()).toBeLessThan(2)
    }
    api.around = () => null
    delayed.forEach((release) => release())
    await turn()
    PODS.forEach((name) => mark(name, name === 'b'))
    const rest = async () => {
      for (let round = 0; round < 30; round++, nowMs += 1000)
        for (const { election } of instances) await election.poll()
      return api.writes
    }
    expect(await rest()).toBe(await rest())
    expect(instances.map(({ election }) => election.isLeader)).toEqual([false, true, false])
  })
  await fc.assert(property, { numRuns: 60, seed: 1, endOnFailure: true })
}, 120_000)
