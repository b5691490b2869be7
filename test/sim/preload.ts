// Loads the optional code of brokers and gateways now. A later import would take real time, which
// would change the order of simulated events.
import '../../edge/gateway.ts'
import '../../src/broker/broker.ts'
import '../../src/services/restore/broker/founding.ts'
import { loadAll } from '../../src/flow/lazy.ts'

await loadAll()
