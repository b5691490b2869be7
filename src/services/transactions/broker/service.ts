// Wires the two roles that every broker has in transactions. As a coordinator it decides outcomes
// and sends markers. As a partition leader it verifies writes, appends markers and aborts hanging
// transactions. transactions.ts loads this file on first use.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import { TRANSACTION_FEATURE } from '../../../cluster/decide/features.ts'
import { TRANSACTIONS_TOPIC } from '../../../cluster/topic-name.ts'
import { TransactionClient } from './client.ts'
import type { TransactionDeps } from './context.ts'
import { TransactionCoordinator } from './coordinator.ts'
import { Grants } from './grants.ts'
import { HangingTransactions } from './hanging.ts'
import { Integrity } from './integrity.ts'
import { MarkerSender } from './marker-sender.ts'
import { MarkerWriter } from './marker-writer.ts'
import { FIND_BRANCHES, INQUIRE, WRITE_MARKERS } from './methods.ts'
import { eventReporter, overdueTransactions, registerGauges } from './metrics.ts'
import { Verifier } from './verifier.ts'

/** The running transaction service of one broker. */
export interface TransactionService {
  readonly coordinator: TransactionCoordinator
  readonly verifier: Verifier
  readonly markers: MarkerWriter
  readonly client: TransactionClient
  /** Finalizes the feature and creates the topic if they are missing. Throws a KafkaError. */
  enable(): Promise<void>
  /** Names the transactions that have outlasted their timeout. */
  overdue(): string[]
  onMetadata(): void
  close(): void
}

/** Starts the service. */
export function startTransactions(deps: TransactionDeps): TransactionService {
  const { gates, creator, log, ports } = deps
  const { peers } = deps.member
  const grants = new Grants()
  const integrity: Integrity = new Integrity(deps, (request) => coordinator.revoke(request))
  const markers = new MarkerWriter(deps, grants, integrity)
  peers.handle(WRITE_MARKERS, async (request) => ({
    codes: await Promise.all(request.markers.map((marker) => markers.write(marker))),
  }))
  const sender = new MarkerSender(deps)
  const coordinator = new TransactionCoordinator(
    deps,
    sender,
    integrity,
    eventReporter(ports.telemetry),
  )
  peers.handle(INQUIRE, (inquiry) => coordinator.inquire(inquiry))
  peers.handle(FIND_BRANCHES, ({ branches, confirms }) => coordinator.census(branches, confirms))
  const leading = { ...deps, coordinator, grants, markers }
  const verifier = new Verifier(leading)
  const hanging = new HangingTransactions({ ...leading, integrity })
  const isReady = (): boolean => coordinator.topic !== undefined
  const enable = async (): Promise<void> => {
    if (isReady()) return
    await gates.open(TRANSACTION_FEATURE)
    const outcome = await creator.createOne(TRANSACTIONS_TOPIC)
    if (!isReady()) await log.fresh.catchUp()
    if (isReady()) return
    const text = `Cannot create ${TRANSACTIONS_TOPIC}: ${outcome?.message ?? 'try again later'}`
    throw new KafkaError(ErrorCode.COORDINATOR_NOT_AVAILABLE, text)
  }
  const client = new TransactionClient({ ...deps, coordinator, enable })
  const overdue = (): string[] => overdueTransactions(deps, coordinator, hanging)
  registerGauges(deps, coordinator, overdue)
  coordinator.follow()
  client.start()
  hanging.start()
  const close = (): void => {
    hanging.close()
    coordinator.runtime.close()
  }
  const onMetadata = (): void => coordinator.follow()
  return { coordinator, verifier, markers, client, enable, overdue, onMetadata, close }
}
