// What a log store is made with: the ports it acts through and its sizes. The values come from the
// settings; nothing here has a default.
import type { Clock } from '../../ports/clock.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Disk } from '../../ports/disk.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import type { JournalOptions } from '../journal/journal.ts'

/** Sizes and limits of a log store. */
export interface LogStoreOptions {
  /** Memory of the write cache, in bytes. */
  readonly cacheBytes: number
  /** Memory for reads that miss the write cache, in bytes. */
  readonly readCacheBytes: number
  /** Memory for indexes of sealed segments, in bytes. */
  readonly indexCacheBytes: number
  /** Maximum number of open segment files. The default is unlimited. */
  readonly openFilesMax?: number
  /** With more open logs than this, shutdown uses the stop file. The default is 256. */
  readonly closedAloneMax?: number
  readonly journal: JournalOptions
  /** Appends are rejected when free disk space falls below this. */
  readonly diskReserveBytes: number
}

/** The ports that a log store depends on. */
export interface LogStoreDeps {
  readonly disk: Disk
  readonly clock: Clock
  readonly crypto: Crypto
  readonly telemetry: Telemetry
}
