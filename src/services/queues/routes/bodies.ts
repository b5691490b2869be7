// JSON Schemas of the bodies of the queue routes, for the OpenAPI document.
import type { Schema } from '../../../../edge/route.ts'
import { RECORD, object, unsigned } from '../../../../edge/schemas.ts'
import { DEATHS, DELAY_MS_MAX, QUEUE_ACTIONS, QUEUE_OUTCOMES } from '../ports/queues.ts'

const receipt: Schema = { type: 'string', description: 'Names one lease on one record.' }

const LEASE: Schema = object(
  {
    receipt,
    partition: unsigned('Partition that holds the record.'),
    deliveries: unsigned('Deliveries of the record, including this one.'),
    suspect: { type: 'boolean', description: 'The job may have killed its workers. Run it alone.' },
  },
  ['receipt', 'partition', 'deliveries'],
)

/** The response to a receive. */
export const RECEIVED: Schema = object(
  {
    records: { type: 'array', items: { allOf: [LEASE, RECORD] } },
    leaseMs: unsigned('Time after which an unsettled record is delivered again.'),
  },
  ['records', 'leaseMs'],
)

const jobError: Schema = { type: 'string', description: 'The last error that a worker reported.' }

const FATE: Schema = object(
  {
    partition: unsigned('Partition that held the record.'),
    deliveries: unsigned('Deliveries before the job was given up.'),
    reason: { enum: DEATHS },
    error: jobError,
    failedAt: unsigned('When the job was given up, in Unix ms.'),
    hasRecord: { type: 'boolean', description: 'False if the record was deleted or unreadable.' },
  },
  ['partition', 'deliveries', 'reason', 'error', 'failedAt', 'hasRecord'],
)

/** A page of dead jobs. */
export const DEAD_JOBS: Schema = object(
  {
    count: unsigned('All dead jobs of the queue.'),
    retrying: unsigned('Jobs that were sent back and are not settled yet.'),
    next: { type: ['integer', 'null'], description: 'The `from` of the next page.' },
    jobs: { type: 'array', items: { allOf: [FATE, RECORD] } },
  },
  ['count', 'retrying', 'next', 'jobs'],
)

/** The response to a change of all dead jobs. */
export const DEAD_COUNT: Schema = object({ count: unsigned('The jobs affected.') }, ['count'])

const delayMs: Schema = { type: 'integer', minimum: 0, maximum: DELAY_MS_MAX }
const DETAILED: Readonly<Record<string, Schema>> = {
  release: { oneOf: [receipt, object({ receipt, delayMs, error: jobError }, ['receipt'])] },
  reject: { oneOf: [receipt, object({ receipt, error: jobError }, ['receipt'])] },
}

/** Receipts by action. */
export const SETTLEMENTS: Schema = object(
  Object.fromEntries(
    QUEUE_ACTIONS.map((action) => [action, { type: 'array', items: DETAILED[action] ?? receipt }]),
  ),
  [],
)

/** The response to a settle request. */
export const SETTLED: Schema = object(
  {
    results: {
      type: 'array',
      description: 'One result for each receipt, in the order of the request.',
      items: object({ receipt, outcome: { enum: QUEUE_OUTCOMES } }, ['receipt', 'outcome']),
    },
  },
  ['results'],
)
