// Loads a broker's optional services now. A later import would take real time, which would change
// the order of simulated events.
import * as audit from '../../src/broker/audit/broker-audit.ts'
import * as clientMetrics from '../../src/broker/client-metrics/receiver.ts'
import * as delivery from '../../src/broker/delivery/service.ts'
import { PAYLOADS } from '../../src/broker/payloads/entrance.ts'
import * as payloads from '../../src/broker/payloads/service.ts'
import { OPTIONAL } from '../../src/broker/services/optional.ts'
import { HTTP_ADMIN } from '../../src/broker/http-admin/entrance.ts'
import * as httpAdmin from '../../src/broker/http-admin/service.ts'
import { HTTP_QUEUES } from '../../src/broker/http-queues/entrance.ts'
import * as httpQueues from '../../src/broker/http-queues/service.ts'
import { HTTP_TRANSACTIONS } from '../../src/broker/http-transactions/entrance.ts'
import * as httpTransactions from '../../src/broker/http-transactions/service.ts'
import { SCHEMAS } from '../../src/broker/schemas/entrance.ts'
import * as schemas from '../../src/broker/schemas/service.ts'
import { ICEBERG } from '../../src/broker/iceberg/entrance.ts'
import * as iceberg from '../../src/broker/iceberg/service.ts'
import * as shareState from '../../src/broker/share-state/service.ts'
import * as consumerGroups from '../../src/broker/groups/consumer-groups.ts'
import * as streamsGroups from '../../src/broker/groups/streams-groups.ts'
import { TABLES } from '../../src/broker/tables/entrance.ts'
import * as tables from '../../src/broker/tables/service.ts'
import * as tiering from '../../src/broker/tier/tiering.ts'
import * as transactions from '../../src/broker/transactions/service.ts'
import * as shareGroups from '../../src/group/share/group.ts'

const LOADED: typeof OPTIONAL = {
  audit: () => Promise.resolve(audit),
  clientMetrics: () => Promise.resolve(clientMetrics),
  shareGroups: () => Promise.resolve(shareGroups),
  shareState: () => Promise.resolve(shareState),
  delivery: () => Promise.resolve(delivery),
  consumerGroups: () => Promise.resolve(consumerGroups),
  streamsGroups: () => Promise.resolve(streamsGroups),
  tiering: () => Promise.resolve(tiering),
  transactions: () => Promise.resolve(transactions),
}
Object.assign(OPTIONAL, LOADED)
HTTP_ADMIN.load = () => Promise.resolve(httpAdmin)
HTTP_QUEUES.load = () => Promise.resolve(httpQueues)
HTTP_TRANSACTIONS.load = () => Promise.resolve(httpTransactions)
PAYLOADS.load = () => Promise.resolve(payloads)
SCHEMAS.load = () => Promise.resolve(schemas)
ICEBERG.load = () => Promise.resolve(iceberg)
TABLES.load = () => Promise.resolve(tables)
