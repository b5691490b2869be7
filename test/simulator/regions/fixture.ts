// The place where a failover drill runs: two simulated clusters, or two of real processes. The
// drill sees what a user sees, and can break machines and the network.
import type { LinkRequest, LinkStatus } from '../../../src/services/links/ports/links.ts'
import type { DrillFixture } from '../restore/fixture.ts'

/** The name of the link, in both directions. */
export const LINK = 'dr'

/** The machine of one broker. */
export interface Host {
  readonly name: string
  /** Its Kafka listener, as `HOST:PORT`. */
  readonly address: string
  strike(fault: 'kill' | 'powerCut' | 'pause'): Promise<void>
  /** Resumes or starts its broker, and does not wait for it. */
  revive(): void
  /** Copies the disk, and returns the function that puts the copy back. The broker must be down. */
  backUp(): () => void
  /** Draws the id of a new idempotent producer. Throws Unavailable. */
  producerId(): Promise<number>
}

/** One cluster. */
export interface Region {
  readonly name: string
  readonly site: DrillFixture
  readonly hosts: readonly Host[]
  /** Sends one request to any broker. Throws Unavailable, also if the cluster refuses it. */
  link(request: Omit<LinkRequest, 'name'>): Promise<LinkStatus>
  /** Runs `tier adopt`. Only a cluster whose topics are all diskless has it. */
  adopt?(): Promise<void>
}

/** Both clusters, and the network. */
export interface RegionsFixture {
  readonly regions: readonly [Region, Region]
  /** Drops or passes the packets of one direction. */
  block(from: Host, to: Host, isBlocked: boolean): void
  /** Adds a line to the story that a failure prints. */
  note(text: string): void
}
