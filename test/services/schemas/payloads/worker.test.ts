// Failures and limits of the threads that apply schemas. No batch is admitted without a verdict,
// and the failure of one task does not reach the others.
import { expect, test } from 'vitest'
import { ErrorCode } from '../../../../src/base/error-codes.ts'
import { createClock } from '../../../../src/platform/clock.ts'
import { createCompression } from '../../../../src/platform/compression.ts'
import { createCrypto } from '../../../../src/platform/crypto.ts'
import { TaskQueues } from '../../../../src/services/schemas/broker/payloads/task-queues.ts'
import type { RunTasks, Task } from '../../../../src/services/schemas/broker/payloads/tasks.ts'
import { Verdicts } from '../../../../src/services/schemas/broker/payloads/verdicts.ts'
import { inProcessTasks } from '../../../sim/payload-tasks.ts'
import { batchOf, framed } from './support.ts'

const ports = { clock: createClock(), crypto: createCrypto(), compression: createCompression() }
const PLAN = { isChecked: true, json: null }
const TASK: Task = {
  ...{ kind: 'admit', era: 0, scope: '', plans: { key: PLAN, value: PLAN }, decompressedMax: 1000 },
  schemas: new Map([[1, { id: 1, guid: '', type: 'AVRO', text: '"int"', references: [] }]]),
}
const BATCH = batchOf([framed(1, 2)])
const lanesOf = (run: RunTasks): TaskQueues => new TaskQueues(run, (work) => void work)

test.each<[string, RunTasks]>([
  ['cannot start', () => null],
  ['dies', () => Promise.resolve(null)],
])('a producer retries if the thread %s', async (_, run) => {
  const verdicts = new Verdicts(ports)
  const validate = async (batch: Uint8Array) => (await lanesOf(run).run('t', TASK, batch)).refusal
  await verdicts.prepare('t', BATCH, validate)
  expect(verdicts.refusal('t', BATCH)?.code).toBe(ErrorCode.NOT_ENOUGH_REPLICAS)
})

test('a task that throws fails alone', async () => {
  const queues = lanesOf(inProcessTasks(ports).run)
  const broken = { ...TASK, plans: null } as unknown as Task
  const results = await Promise.allSettled(
    [TASK, broken, TASK].map((task) => queues.run('t', task, BATCH)),
  )
  const passed = { value: { refusal: null } }
  expect(results).toMatchObject([passed, { reason: { kind: 'retry' } }, passed])
})

test('a batch cannot name schemas of any size', async () => {
  const ids = Array.from({ length: 12 }, (_, at) => at + 1)
  const text = '"int"'.padEnd(900_000)
  const schemas = new Map(
    ids.map((id) => [id, { id, guid: '', type: 'AVRO', text, references: [] } as const]),
  )
  const batch = batchOf(ids.map((id) => framed(id, 2)))
  const { refusal } = await lanesOf(inProcessTasks(ports).run).run('t', { ...TASK, schemas }, batch)
  expect(refusal?.message).toMatch(/record 9 .* limit on the schemas of a batch/)
})
