// The Transactor of a broker. It loads the service once a request arrives or the service's topic
// exists, so a cluster without HTTP transactions pays nothing for them.
import { HTTP_TRANSACTIONS_TOPIC } from '../../cluster/topic-name.ts'
import type { Transactor } from '../../ports/transactor.ts'
import { OPTIONAL } from '../services/optional.ts'
import type { Service } from '../services/services.ts'
import type { HttpTransactions, HttpTransactionsDeps } from './service.ts'

/** Returns the service that runs the transactions of gateways. */
export function httpTransactions(deps: HttpTransactionsDeps): Service & Transactor {
  let loading: Promise<HttpTransactions> | null = null
  const service = (): Promise<HttpTransactions> =>
    (loading ??= OPTIONAL.httpTransactions().then(({ HttpTransactions }) => {
      return new HttpTransactions(deps).start()
    }))
  const follow = (): void => {
    const isInUse = deps.member.image().topicByName(HTTP_TRANSACTIONS_TOPIC) !== undefined
    if (!isInUse && loading === null) return
    deps.supervisor.watch(
      'follow HTTP transactions',
      service().then((loaded) => loaded.follow()),
    )
  }
  return {
    start: follow,
    onMetadata: follow,
    transact: async (transaction) => (await service()).transact(transaction),
  }
}
