// Reads the process's file descriptor limit and divides it between the log and client connections.
// Files and sockets share the limit, so without a budget idle clients could use up the descriptors
// that the log needs.
import * as fs from 'node:fs'
import { RUNTIME } from '../process/runtime.ts'

/** The assumed limit if the system reports none. It is the most that macOS grants. */
const UNKNOWN_LIMIT = 10_240

/** The allowance for the runtime, standard streams, listeners, locks and object store requests. */
const OVERHEAD = 100
/** The allowance for briefly opened files. See reserve.ts. */
const RESERVED = 32
/** The allowance for journal files beyond `journal.files.max`. */
const JOURNAL_EXTRA = 4
/** The minimum number of open segment files, regardless of the limit. */
const SEGMENTS_MIN = 16
/** Below this, a broker with many partitions constantly reopens segment files. */
const SEGMENTS_RECOMMENDED = 256
/** The limit on pending TLS handshakes of all client listeners. It also bounds their memory. */
const HANDSHAKES_MAX = 1024
/** The limit on open indexes of tables. It also bounds their memory. */
const INDEXES_MAX = 512
/** A cap for systems that report "unlimited". */
const LIMIT_MAX = 1_048_576

/** The configured maximums that compete for descriptors. */
export interface DescriptorDemand {
  /** `max.connections`. */
  readonly connectionsMax: number
  /** The HTTP server's connection limit. */
  readonly httpMax: number
  /** `journal.files.max`. */
  readonly journalFilesMax: number
}

/** The number of descriptors allocated to each use. */
export interface DescriptorShares {
  /** Kafka connections. */
  readonly connections: number
  readonly http: number
  /** Open segment files. */
  readonly segments: number
  /** The reserve for briefly opened files. */
  readonly reserved: number
}

/**
 * Returns the current descriptor limit. It may exceed the shell's setting, because Node, Deno and
 * Bun raise the soft limit to the hard limit at startup.
 */
export function descriptorLimit(): number {
  return procLimit() ?? reportedLimit() ?? UNKNOWN_LIMIT
}

function procLimit(): number | null {
  try {
    return parseLimits(fs.readFileSync('/proc/self/limits', 'utf8'))
  } catch {
    return null
  }
}

/** Parses the soft limit from the content of `/proc/self/limits`. Returns null if it is missing. */
export function parseLimits(text: string): number | null {
  const soft = /^Max open files +(\S+)/m.exec(text)?.[1]
  if (soft === 'unlimited') return Infinity
  const limit = Number(soft)
  return Number.isInteger(limit) && limit > 0 ? limit : null
}

/** Reads the limit from Node's diagnostic report, which works without /proc. */
function reportedLimit(): number | null {
  if (RUNTIME !== 'node' || process.platform === 'win32') return null
  const report = process.report as typeof process.report & { excludeNetwork?: boolean }
  const before = report.excludeNetwork
  // Otherwise the report does a reverse DNS lookup for every peer.
  report.excludeNetwork = true
  const { userLimits } = report.getReport() as {
    readonly userLimits?: { readonly open_files?: { readonly soft?: number | string } }
  }
  report.excludeNetwork = before ?? false
  const soft = userLimits?.open_files?.soft
  if (soft === 'unlimited') return Infinity
  return typeof soft === 'number' && soft > 0 ? soft : null
}

/**
 * Divides `limit` descriptors. The journal and the runtime are served first. Segment files get at
 * least an eighth of the remainder. Connections get the rest up to their configured maximums, with
 * a sixth set aside for HTTP.
 */
export function shareDescriptors(limit: number, demand: DescriptorDemand): DescriptorShares {
  const { connectionsMax, httpMax, journalFilesMax } = demand
  const fixed = OVERHEAD + RESERVED + journalFilesMax + JOURNAL_EXTRA
  const rest = Math.max(Math.min(limit, LIMIT_MAX) - fixed, 0)
  const clients = rest - Math.max(Math.floor(rest / 8), SEGMENTS_MIN)
  // HTTP also gets the descriptors that `max.connections` leaves unused.
  const httpShare = Math.max(Math.floor(clients / 6), clients - connectionsMax)
  const http = Math.max(1, Math.min(httpMax, httpShare))
  const connections = Math.max(1, Math.min(connectionsMax, clients - http))
  const segments = Math.max(SEGMENTS_MIN, rest - connections - http)
  return { connections, http, segments, reserved: RESERVED }
}

/**
 * Returns the limit on open indexes of tables, which have two descriptors each. They borrow from
 * the share of the segments, whose idle files close when no descriptor is free.
 */
export const indexShare = ({ segments }: DescriptorShares): number =>
  Math.min(INDEXES_MAX, Math.floor(segments / 4))

/** Returns the limit on pending TLS handshakes for each of `listeners`. */
export const handshakeShare = (limit: number, listeners: number): number =>
  listeners === 0 ? 0 : Math.ceil(Math.min(HANDSHAKES_MAX, limit / 16) / listeners)

/** Returns a warning for the operator if `limit` is too low, otherwise null. */
export function smallLimitWarning(
  limit: number,
  shares: DescriptorShares,
  demand: DescriptorDemand,
): string | null {
  const isCapped = shares.connections < demand.connectionsMax
  if (!isCapped && shares.segments >= SEGMENTS_RECOMMENDED) return null
  return (
    `this process may open ${limit} files and sockets: room for ${shares.connections} Kafka ` +
    `connections (max.connections is ${demand.connectionsMax}) and ${shares.segments} open ` +
    'segment files; raise the limit with `ulimit -n 65536`, or LimitNOFILE=65536 in systemd'
  )
}
