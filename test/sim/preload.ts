// Loads a broker's optional services now. A later import would take real time, which would change
// the order of simulated events.
import { OPTIONAL } from '../../src/broker/assembly/optional.ts'
import * as audit from '../../src/broker/audit/broker-audit.ts'
import * as clientMetrics from '../../src/broker/client-metrics/receiver.ts'
import { HTTP_ADMIN } from '../../src/broker/http-admin/entrance.ts'
import * as httpAdmin from '../../src/broker/http-admin/service.ts'
import * as tiering from '../../src/broker/tier/tiering.ts'
import * as consumerGroups from '../../src/services/groups/broker/consumer-groups.ts'
import * as streamsGroups from '../../src/services/groups/broker/streams-groups.ts'
import * as queueGroups from '../../src/services/groups/core/queue/group.ts'
import { ICEBERG } from '../../src/services/iceberg/broker/entrance.ts'
import * as iceberg from '../../src/services/iceberg/broker/service.ts'
import { HTTP_QUEUES } from '../../src/services/queues/broker/http/entrance.ts'
import * as httpQueues from '../../src/services/queues/broker/http/service.ts'
import * as queueLeader from '../../src/services/queues/broker/leader/service.ts'
import * as queueState from '../../src/services/queues/broker/state/service.ts'
import { SCHEMAS } from '../../src/services/schemas/broker/entrance.ts'
import { PAYLOADS } from '../../src/services/schemas/broker/payloads/entrance.ts'
import * as payloads from '../../src/services/schemas/broker/payloads/service.ts'
import * as schemas from '../../src/services/schemas/broker/service.ts'
import { TABLES } from '../../src/services/tables/broker/entrance.ts'
import * as tables from '../../src/services/tables/broker/service.ts'
import { HTTP_TRANSACTIONS } from '../../src/services/transactions/broker/http/entrance.ts'
import * as httpTransactions from '../../src/services/transactions/broker/http/service.ts'
import * as transactions from '../../src/services/transactions/broker/service.ts'

const LOADED: typeof OPTIONAL = {
  audit: () => Promise.resolve(audit),
  clientMetrics: () => Promise.resolve(clientMetrics),
  queueGroups: () => Promise.resolve(queueGroups),
  queueState: () => Promise.resolve(queueState),
  queueLeader: () => Promise.resolve(queueLeader),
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
