// The parts of a broker that links use, and the one call between their parts on different brokers.
import type { Shared } from '../../../broker/assembly/declaration.ts'
import type { PeerMethod } from '../../../peer/calls.ts'
import { peerMethod } from '../../../peer/methods.ts'
import type { GroupParts } from '../../groups/declaration.ts'
import type { QueueParts } from '../../queues/declaration.ts'
import type { BrokerTables } from '../../tables/declaration.ts'
import type { TransactionParts } from '../../transactions/declaration.ts'

/** The services that links build on. */
export type LinkNeeds = GroupParts &
  QueueParts &
  TransactionParts & { readonly tables: BrokerTables }

/** Dependencies of the links' parts. */
export type LinkDeps = Shared & LinkNeeds

interface Json {
  readonly body: Uint8Array
}

/** Runs a task of tasks.ts. */
export const RUN_TASK: PeerMethod<Json, Json> = peerMethod(
  ['RunLinkTask', 190, 'forward'],
  [['body', 'bytes']],
  [['body', 'bytes']],
)
