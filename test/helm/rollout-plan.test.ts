import { expect, test } from 'vitest'
import type { Broker, State } from '../../infra/helm/stratalog/scripts/rollout-plan.ts'
import { nextStep } from '../../infra/helm/stratalog/scripts/rollout-plan.ts'

/** Parses brokers such as `old-ready new-down`. A final `!` means that /stopz fails. */
const brokersOf = (text: string): Broker[] =>
  text.split(' ').map((word, index) => ({
    name: `${index + 1}`,
    state: word.slice(4).replace('!', '') as State,
    isOutdated: word.startsWith('old'),
    mayStop: !word.endsWith('!'),
  }))

function decide(text: string): string {
  const step = nextStep(brokersOf(text))
  if (step === null) return 'done'
  return 'wait' in step ? step.wait : `replace ${step.replace.name}`
}

test.each([
  ['a healthy cluster', 'old-ready old-ready old-ready', 'replace 3'],
  ['a stopping pod', 'old-ready old-ready new-stopping', '3 is stopping'],
  ['a pod that catches up', 'old-ready old-ready new-serving', '3 is serving'],
  ['the second pod', 'old-ready old-ready new-ready', 'replace 2'],
  ['the last pod', 'new-serving new-ready new-ready', '1 is serving'],
  ['the end', 'new-ready new-ready new-ready', 'done'],
  ['a late readiness probe', 'old-ready old-ready old-ready!', '/stopz fails on 3'],
  ['no controller', 'old-serving! old-serving! old-serving!', '/stopz fails on 3'],
  ['a lagging broker', 'old-serving old-serving! new-serving', 'replace 1'],
  ['a failed node', 'old-silent! old-ready old-ready', '/stopz fails on 1'],
  ['a pending fourth pod', 'old-ready old-ready old-ready new-down', '4 is down'],
  ['a crashed broker', 'old-down old-ready! old-ready!', 'replace 1'],
  ['an install with a wrong tag', 'old-down old-down old-down', 'replace 3'],
  ['its second pod', 'old-down old-down new-starting', 'replace 2'],
  ['its last pod', 'old-down new-serving new-serving', 'replace 1'],
  ['a cluster that never formed', 'old-starting old-starting new-starting', 'replace 2'],
  ['a template that fails', 'old-ready old-ready new-down', '3 is down'],
  ['a crash beside it', 'old-fenced! old-down new-starting', '3 is starting'],
  ['its repair', 'old-ready! old-ready! old-down', 'replace 3'],
  ['a lost majority', 'old-fenced! old-down old-down old-down new-fenced', 'replace 4'],
])('nextStep() handles %s', (_, brokers, expected) => {
  expect(decide(brokers)).toBe(expected)
})

test('nextStep() stops a started broker only if /stopz passes and all others serve', () => {
  const words = ['down', 'starting', 'silent', 'fenced', 'serving', 'ready']
    .flatMap((state) => [`old-${state}`, `old-${state}!`, `new-${state}`])
    .concat('new-stopping')
  const clusters = words.flatMap((a) => words.flatMap((b) => words.map((c) => `${a} ${b} ${c}`)))
  const unsafe = clusters.filter((text) => {
    const brokers = brokersOf(text)
    const step = nextStep(brokers)
    if (step === null) return text !== 'new-ready new-ready new-ready'
    if ('wait' in step) return false
    const { isOutdated, state, mayStop } = step.replace
    if (state === 'down' || state === 'starting') return !isOutdated
    const others = brokers.filter((one) => one !== step.replace)
    return !isOutdated || !mayStop || others.some((one) => !/serving|ready/.test(one.state))
  })
  expect(unsafe).toEqual([])
})
