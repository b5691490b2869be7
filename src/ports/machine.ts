// The facts that `stratalog doctor` gathers about a broker's machine. They hold no secrets and no
// verdicts. platform/machine gathers them, in the broker's process or in the command's.

/** The file system under a data directory. */
export interface VolumeFacts {
  readonly directory: string
  /** As in /proc/mounts. The three mount fields are empty if the system has no such table. */
  readonly type: string
  readonly mountPoint: string
  readonly mountOptions: readonly string[]
  readonly totalBytes: number
  readonly freeBytes: number
  /** `disk.reserve.bytes`. */
  readonly reserveBytes: number
  /** -1 if the file system has no fixed number of inodes. */
  readonly freeInodes: number
  /** The error code of a test write, such as EROFS, or null. */
  readonly writeError: string | null
  /** The median time to write and sync 16 KiB, or -1 if it was not measured. */
  readonly syncMs: number
  /** The speed of sequential writes, or -1 if it was not measured. */
  readonly writeBytesPerSecond: number
}

/** The limits of a process, and the demand of a broker's settings. */
export interface LimitFacts {
  readonly descriptorsMax: number
  readonly hasFewDescriptors: boolean
  readonly memoryBytes: number
  readonly memoryNeededBytes: number
}

/** A certificate that is presented or trusted. Times are wall-clock times. */
export interface CertificateFacts {
  /** A listener's name, or a flag of the CLI. */
  readonly usedBy: string
  readonly subject: string
  readonly notBeforeMs: number
  readonly renewAfterMs: number
  readonly notAfterMs: number
}

/** All facts about one machine. */
export interface MachineFacts {
  /** Null for a broker that keeps its data in memory. */
  readonly volume: VolumeFacts | null
  readonly limits: LimitFacts
  readonly certificates: readonly CertificateFacts[]
}
