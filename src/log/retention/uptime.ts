// Carries the time of a quiet broker across restarts. Trusted time resumes from the newest record,
// so a broker without writes would otherwise lose its uptime at each start, and one that restarts
// more often than its retention would never delete anything.
//
// `uptime.json` holds the newest timestamps plus the uptime since. It only hastens deletion, so a
// file that is lost, behind or cannot be written is harmless.
import { OperatingError } from '../../base/errors.ts'
import { TwinFile } from '../../flow/twin-file.ts'
import type { Disk } from '../../ports/disk.ts'
import { NO_TIMES, isFuture, type RecordTimes } from './trusted-time.ts'

const UPTIME_FILE = 'uptime.json'

function ignoreOperating(error: unknown): null {
  if (!(error instanceof OperatingError)) throw error
  return null
}

const timeOf = (value: unknown): number => (Number.isSafeInteger(value) ? (value as number) : -1)

/** The file of one broker. */
export class UptimeFile {
  readonly #file: TwinFile

  constructor(disk: Disk) {
    this.#file = new TwinFile(disk, UPTIME_FILE)
  }

  /** Call it before `write`. Erases future times, which a later wrong clock would confirm. */
  async read(wallMs: number): Promise<RecordTimes> {
    const fields = await this.#file.read().catch(ignoreOperating)
    if (fields === null) return NO_TIMES
    const times = { newestMs: timeOf(fields['newestMs']), stampedMs: timeOf(fields['stampedMs']) }
    if (!isFuture(times, wallMs)) return times
    await this.write(NO_TIMES)
    return NO_TIMES
  }

  async write(times: RecordTimes): Promise<void> {
    await this.#file.write(times).catch(ignoreOperating)
  }
}
