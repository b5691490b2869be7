// Judges the facts about one machine. The functions are pure. `doctor machine` applies them to this
// machine, and `doctor cluster` to the report of each broker.
import { MiB } from '../../base/units.ts'
import type {
  CertificateFacts,
  LimitFacts,
  MachineFacts,
  VolumeFacts,
} from '../../ports/machine.ts'
import { bytesText, durationText, namesText, verdictsOf, type Finding } from './finding.ts'

const VOLATILE = /^(tmpfs|ramfs|devtmpfs)$/
const CONTAINER_LAYER = /overlay|^aufs$/
const REMOTE = /^(nfs|cifs|smb|9p|virtiofs|fuse|ceph|lustre|vboxsf)/
const NO_FLUSH = /^(nobarrier|barrier=0|fsync_mode=nobarrier)$/
const FREE_SHARE_MIN = 0.15
const FREE_INODES_MIN = 10_000
const SYNC_MS_MAX = 10
const WRITE_BYTES_PER_SECOND_MIN = 50 * MiB
/** A file may be this much newer than the clock, because a file server has its own. */
const FUTURE_MS_MAX = 60_000

/** The advice for a wrong clock. */
export const NTP_ADVICE = 'Run chrony or systemd-timesyncd, and let it reach a time server.'

/** The facts that `doctor machine` gathers. */
export interface LocalFacts extends MachineFacts {
  readonly nowMs: number
  /** Null if the system does not tell. */
  readonly isClockSynchronized: boolean | null
  /** The time at which a broker last wrote meta.json, or null. */
  readonly lastRunMs: number | null
  readonly settingWarnings: readonly string[]
  /** The reasons why TLS files could not be loaded. */
  readonly tlsErrors: readonly string[]
}

/** Judges the machine on which the command runs. */
export function judgeLocal(facts: LocalFacts): Finding[] {
  const { warn } = verdictsOf('settings')
  const { fail } = verdictsOf('certificates')
  return [
    ...facts.settingWarnings.map((text) => warn(text, "See 'stratalog config explain'.")),
    ...facts.tlsErrors.map((text) => fail(text, 'A broker cannot start like this.')),
    judgeClock(facts),
    ...judgeMachine(facts, facts.nowMs),
  ]
}

/** Judges any machine. `nowMs` is the time on its own clock. */
export function judgeMachine(facts: MachineFacts, nowMs: number): Finding[] {
  const { volume, limits, certificates } = facts
  const disk =
    volume === null
      ? [verdictsOf('file-system').warn('the data is in memory', 'Use a data directory.')]
      : [judgeFileSystem(volume), judgeSpace(volume), judgeSpeed(volume)]
  return [
    ...disk,
    judgeDescriptors(limits),
    judgeMemory(limits),
    ...judgeCertificates(certificates, nowMs),
  ]
}

function judgeClock({ nowMs, lastRunMs, isClockSynchronized }: LocalFacts): Finding {
  const { ok, skip, warn, fail } = verdictsOf('clock')
  if (lastRunMs !== null && lastRunMs - nowMs > FUTURE_MS_MAX) {
    const text = `the data directory was written ${durationText(lastRunMs - nowMs)} in the future`
    return isClockSynchronized === true
      ? warn(text, 'The clock was ahead earlier. Records from that time may expire late.')
      : fail(text, NTP_ADVICE)
  }
  if (isClockSynchronized === null) {
    return skip(
      'timedatectl is missing or failed',
      "'stratalog doctor cluster' compares the clocks.",
    )
  }
  return isClockSynchronized ? ok('synchronized') : warn('not synchronized', NTP_ADVICE)
}

function judgeFileSystem(volume: VolumeFacts): Finding {
  const { ok, skip, warn, fail } = verdictsOf('file-system')
  const { directory, type, mountPoint, mountOptions, writeError } = volume
  const text = `${directory} is on ${type} at ${mountPoint}`
  const move = 'Put data.dir on a block device with ext4 or XFS.'
  if (writeError !== null)
    return fail(`cannot write in ${directory}: ${writeError}`, writeAdvice(writeError))
  if (type === '') return skip('this system has no /proc/mounts', 'Use a local disk.')
  if (VOLATILE.test(type)) return fail(`${text}, which a reboot erases`, move)
  if (CONTAINER_LAYER.test(type)) return warn(`${text}, which ends with its container`, move)
  if (REMOTE.test(type)) return warn(`${text}, whose locks and syncs may be unreliable`, move)
  const option = mountOptions.find((one) => NO_FLUSH.test(one))
  if (option === undefined) return ok(text)
  return warn(
    `${text} with ${option}, so a power failure can lose synced data`,
    'Remount without it.',
  )
}

function writeAdvice(code: string): string {
  switch (code) {
    case 'EACCES':
    case 'EPERM':
      return "Make the broker's user the owner of the directory, and run the check as that user."
    case 'EROFS':
      return 'Mount the volume read-write. If the kernel made it read-only, dmesg says why.'
    case 'ENOTDIR':
      return 'Set data.dir to a directory.'
    default:
      return "Check the free space, the user's quotas and limits, and dmesg."
  }
}

function judgeSpace({ freeBytes, totalBytes, reserveBytes, freeInodes }: VolumeFacts): Finding {
  const { ok, warn, fail } = verdictsOf('disk-space')
  const text = `${bytesText(freeBytes)} of ${bytesText(totalBytes)} free`
  const advice = 'Grow the volume or lower retention. Do not delete files in the data directory.'
  if (freeBytes <= reserveBytes) {
    return fail(`${text}; writes stop at the reserve of ${bytesText(reserveBytes)}`, advice)
  }
  if (freeInodes >= 0 && freeInodes < FREE_INODES_MIN) {
    return (freeInodes === 0 ? fail : warn)(`${text}, but only ${freeInodes} inodes`, advice)
  }
  return freeBytes - reserveBytes < totalBytes * FREE_SHARE_MIN ? warn(text, advice) : ok(text)
}

function judgeSpeed({ syncMs, writeBytesPerSecond: rate }: VolumeFacts): Finding {
  const { ok, skip, warn } = verdictsOf('disk-speed')
  if (syncMs < 0) return skip('the volume is full or not writable', 'Correct that first.')
  const writes = rate < 0 ? '' : `; sequential writes reach ${bytesText(rate)}/s`
  const text = `a sync takes ${durationText(syncMs)}${writes}`
  if (syncMs > SYNC_MS_MAX) {
    return warn(text, 'Producers wait for syncs. Use a dedicated SSD, or reduce the load.')
  }
  if (rate < 0 || rate >= WRITE_BYTES_PER_SECOND_MIN) return ok(text)
  return warn(text, 'A broker writes each record twice. Provision more disk throughput.')
}

function judgeDescriptors({ descriptorsMax, hasFewDescriptors }: LimitFacts): Finding {
  const { ok, warn } = verdictsOf('open-files')
  const text = `the limit is ${descriptorsMax}`
  if (!hasFewDescriptors) return ok(text)
  return warn(
    `${text}, too low for max.connections and the segment files`,
    "Raise it with 'ulimit -n' or systemd's LimitNOFILE, or lower max.connections.",
  )
}

function judgeMemory({ memoryBytes, memoryNeededBytes }: LimitFacts): Finding {
  const { ok, warn } = verdictsOf('memory')
  const needed = bytesText(memoryNeededBytes)
  const text = `the limit is ${bytesText(memoryBytes)}; the settings need ${needed}`
  if (memoryBytes >= memoryNeededBytes) return ok(text)
  return warn(text, 'Add memory, or lower cache.bytes and the other buffers.')
}

/** Reports each certificate that needs replacing, or else the one that expires first. */
export function judgeCertificates(all: readonly CertificateFacts[], nowMs: number): Finding[] {
  const { ok, warn, fail } = verdictsOf('certificates')
  const renew = "Replace its file. 'stratalog secure renew' issues broker and client certificates."
  const sorted = all.toSorted((a, b) => a.notAfterMs - b.notAfterMs)
  // Listeners often share a certificate.
  const shared = Map.groupBy(sorted, (one) => `${one.subject} ${one.notBeforeMs} ${one.notAfterMs}`)
  const findings = [...shared.values()].flatMap((uses) => {
    if (uses[0] === undefined) return []
    const { subject, notBeforeMs, renewAfterMs, notAfterMs } = uses[0]
    const name = `'${subject}' (${namesText(uses.map(({ usedBy }) => usedBy))})`
    const date = new Date(notAfterMs).toISOString().substring(0, 10)
    if (nowMs > notAfterMs) return fail(`${name} expired on ${date}`, renew)
    if (nowMs < notBeforeMs) {
      const text = `${name} is not valid for another ${durationText(notBeforeMs - nowMs)}`
      return fail(text, 'Correct the clock of this machine or of the issuer.')
    }
    const text = `${name} expires in ${durationText(notAfterMs - nowMs)}, on ${date}`
    return nowMs > renewAfterMs ? warn(text, renew) : ok(text)
  })
  const problems = findings.filter(({ verdict }) => verdict !== 'ok')
  return problems.length > 0 ? problems : findings.slice(0, 1)
}
