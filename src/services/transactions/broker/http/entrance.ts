// The Transactor of a broker. It loads the service once a request arrives or the service's topic
// exists, so a cluster without HTTP transactions pays nothing for them.
import type { Service } from '../../../../broker/assembly/services.ts'
import { HTTP_TRANSACTIONS_TOPIC } from '../../../../cluster/topic-name.ts'
import type { Transactor } from '../../ports/transactor.ts'
import type * as loaded from './service.ts'

/** Like `OPTIONAL`, which cannot list a service that uses other optional ones. */
export const HTTP_TRANSACTIONS = {
  load: (): Promise<typeof loaded> => import('./service.ts'),
}

/** Runs the transactions of gateways, and lends its runners to tables. */
export interface TransactorService extends Service, Transactor {
  readonly service: () => Promise<loaded.HttpTransactions>
}

/** Returns the service of one broker. */
export function httpTransactions(deps: loaded.HttpTransactionsDeps): TransactorService {
  let loading: Promise<loaded.HttpTransactions> | null = null
  const service = (): Promise<loaded.HttpTransactions> =>
    (loading ??= HTTP_TRANSACTIONS.load().then(({ HttpTransactions }) => {
      return new HttpTransactions(deps).start()
    }))
  const follow = (): void => {
    const isInUse = deps.member.image().topicByName(HTTP_TRANSACTIONS_TOPIC) !== undefined
    if (!isInUse && loading === null) return
    deps.supervisor.watch(
      'follow HTTP transactions',
      service().then((running) => running.follow()),
    )
  }
  return {
    start: follow,
    onMetadata: follow,
    service,
    transact: async (transaction) => (await service()).transact(transaction),
  }
}
