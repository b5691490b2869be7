// The handlers of the admin routes of transactions. Coordinators know the live ones. A hanging one
// is open on a partition's leader but unknown to all coordinators, so these handlers ask both.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { KafkaError } from '../../../../base/errors.ts'
import { demand } from '../../../../broker/admin/actor.ts'
import { task, type AdminCall, type Area } from '../../../../broker/http-admin/call.ts'
import { TRANSACTIONS_TOPIC } from '../../../../cluster/topic-name.ts'
import { Operation, ResourceType } from '../../../../security/acl/acl.ts'
import { gather, placeOf } from '../../../groups/broker/admin/gather.ts'
import { compareByPartition } from '../../../groups/core/progress.ts'
import type { Window } from '../../../groups/ports/admin.ts'
import { blockersOf } from '../../core/blockers.ts'
import type { Branch } from '../../core/state.ts'
import type * as api from '../../ports/admin.ts'
import type { Open } from './coordinated.ts'

const LIST = task('transactions.list', ({ admin }, _: null) => admin.transactions.list())
const OPEN = task('transactions.open', ({ admin }, _: null) => admin.transactions.open())
const CLAIM = task(
  'transactions.claim',
  ({ admin }, input: { branches: readonly Branch[]; confirms: boolean }) =>
    admin.transactions.claim(input.branches, input.confirms),
)
const ABORT = task('transactions.abort', ({ admin }, live: api.LiveTransaction) =>
  admin.transactions.abort(live),
)
const ABORT_HANGING = task('transactions.abortHanging', ({ admin }, one: api.HangingTransaction) =>
  admin.transactions.abortHanging(one),
)

const conflict = (text: string): KafkaError => new KafkaError(ErrorCode.INVALID_TXN_STATE, text)

function hangingRow({ access, broker }: AdminCall, open: Open): api.TransactionRow {
  const { topic, partition, producerId, producerEpoch, transactionStart: firstOffset } = open
  const mayAbort = access.allows(Operation.ALTER, ResourceType.CLUSTER)
  return {
    transactionalId: null,
    state: 'Hanging',
    producerId,
    producerEpoch,
    ageMs: Math.max(0, broker.ports.clock.wallMs() - open.lastTimestamp),
    timeoutMs: null,
    partitions: [{ topic, partition }],
    partitionCount: 1,
    abort: mayAbort ? { topic, partition, producerId, firstOffset } : null,
  }
}

async function list(call: AdminCall, { offset, limit }: Window): Promise<api.TransactionList> {
  let isUnsure = false
  const blockers = await blockersOf(
    async () => [...(await call.everywhere(OPEN, null)).answers.values()].flat(),
    async (branches) => {
      const claims = await gather(call, TRANSACTIONS_TOPIC, CLAIM, { branches, confirms: false })
      isUnsure = claims.isPartial
      return Array.from(
        Map.groupBy(claims.items, (one) => one.producerId),
        ([producerId, own]) => {
          return { producerId, topics: own.map((at) => ({ ...at, partitions: [at.partition] })) }
        },
      )
    },
  )
  const hanging = blockers.filter(({ isHanging }) => isHanging).sort(compareByPartition)
  const { items, ...gaps } = await gather(call, TRANSACTIONS_TOPIC, LIST, null)
  const live = [...new Map(items.map((one) => [one.transactionalId, one])).values()]
  const all = [
    ...hanging.map((one) => hangingRow(call, one)),
    ...live.sort((a, b) => b.ageMs - a.ageMs),
  ]
  const transactions = all.slice(offset, offset + limit)
  return {
    transactions,
    total: all.length,
    ...gaps,
    isPartial: [gaps.isPartial, isUnsure].includes(true),
  }
}

async function abort(call: AdminCall, live: api.LiveTransaction): Promise<void> {
  const place = await placeOf(call, TRANSACTIONS_TOPIC, live.transactionalId)
  if (place !== null) return call.atLeader(place, ABORT, live, 'write')
  demand(call, Operation.WRITE, ResourceType.TRANSACTIONAL_ID, live.transactionalId)
  throw conflict('The cluster has no transactions.')
}

async function abortHanging(call: AdminCall, hanging: api.HangingTransaction): Promise<void> {
  demand(call, Operation.ALTER)
  // An old image could lack the coordinators' topic.
  await call.broker.log.fresh.catchUp()
  const claims = await gather(call, TRANSACTIONS_TOPIC, CLAIM, {
    branches: [hanging],
    confirms: true,
  })
  if (claims.items.length > 0)
    throw conflict('The transaction does not hang: abort it by its transactional id.')
  if (claims.isPartial && hanging.force !== true) {
    throw conflict(
      'A coordinator is unavailable, and an abort could tear one of its transactions: ' +
        'wait for it, or force the abort.',
    )
  }
  await call.atLeader(hanging, ABORT_HANGING, hanging, 'write')
}

/** The routes of transactions. */
export const TRANSACTIONS: Area<api.TransactionRoutes> = {
  routes: {
    'GET /v1/admin/transactions': (call) => list(call, call.query),
    'POST /v1/admin/transactions/abort': (call) => abort(call, call.body),
    'POST /v1/admin/transactions/abort-hanging': (call) => abortHanging(call, call.body),
  },
  tasks: [LIST, OPEN, CLAIM, ABORT, ABORT_HANGING],
}
