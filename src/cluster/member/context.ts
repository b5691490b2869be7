// The options of a cluster member, and the services that its parts share.
import type { ListenOptions } from '../../peer/listen.ts'
import type { Peers } from '../../peer/peers.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Disk } from '../../ports/disk.ts'
import type { Address, Network } from '../../ports/network.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import type { ControllerPolicy } from '../decision.ts'
import type { Conditions } from './conditions.ts'
import type { MemberStore, PeerAddress } from './member-state.ts'

/** The platform services of a member. */
export interface MemberPorts {
  readonly disk: Disk
  readonly network: Network
  readonly clock: Clock
  readonly crypto: Crypto
  readonly telemetry: Telemetry
}

/** The options of a member. */
export interface MemberOptions {
  readonly nodeId: number
  /** The configured cluster id, if any. */
  readonly clusterId: string | null
  readonly key: Uint8Array | null
  readonly store: MemberStore
  readonly policy: ControllerPolicy
  readonly listener: Omit<ListenOptions, 'mayMove'>
  /** The other brokers with which a new broker founds a cluster. */
  readonly listed: readonly PeerAddress[]
  /** Brokers of a running cluster. */
  readonly join: readonly Address[]
  readonly sessionMs: number
  readonly requestTimeoutMs: number
  readonly snapshotAfterBytes: number
  /** If it equals the stored term, this broker becomes the sole voter. */
  readonly forcedTerm: number
  /** How long a broker may stay fenced before its replicas and its vote move. */
  replacementDelayMs(): number
  /** Called when the member cannot continue. */
  onFailure(error: Error): void
}

/** The state that the parts of a member share. */
export interface MemberContext extends MemberPorts {
  readonly options: MemberOptions
  readonly peers: Peers
  readonly conditions: Conditions
  /** Aborts when the member fails or closes. The reason is the error to throw. */
  readonly signal: AbortSignal
  /** Stops the member for good. */
  fail(error: Error): void
  /** Runs a task that is repeated if necessary. Only a bug in it fails the member. */
  background(work: Promise<unknown>): void
}
