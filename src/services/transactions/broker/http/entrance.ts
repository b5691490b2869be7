// The Transactor of a broker. It loads the service once a request arrives or the service's topic
// exists, so a cluster without HTTP transactions pays nothing for them.
import { onDemand, type OnDemand } from '../../../../broker/assembly/on-demand.ts'
import { HTTP_TRANSACTIONS_TOPIC } from '../../../../cluster/topic-name.ts'
import { lazy } from '../../../../flow/lazy.ts'
import type { Transactor } from '../../ports/transactor.ts'
import type * as loaded from './service.ts'

const code = lazy(() => import('./service.ts'))

/** Runs the transactions of gateways, and lends its runners to tables. */
export type TransactorService = Transactor & OnDemand<loaded.HttpTransactions>

/** Returns the service of one broker. */
export function httpTransactions(deps: loaded.HttpTransactionsDeps): TransactorService {
  const runners = onDemand(deps.supervisor, {
    name: 'HTTP transactions',
    code,
    open: ({ HttpTransactions }) => new HttpTransactions(deps),
    isNeeded: () => deps.member.image().topicByName(HTTP_TRANSACTIONS_TOPIC) !== undefined,
  })
  return { ...runners, ...runners.methods('transact') }
}
