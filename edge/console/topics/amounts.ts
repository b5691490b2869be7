// Converts between the values of settings and amounts that people read and type, such as `7 d`.
import type { TopicRetention } from '../../../src/ports/admin/topics.ts'
import { formatBytes, formatDuration } from '../ui/format.ts'

type Units = ReadonlyMap<string, number>

const TIMES: Units = new Map(
  Object.entries({ ms: 1, s: 1000, min: 60_000, h: 3_600_000, d: 86_400_000 }),
)
const SIZES: Units = new Map(
  ['b', 'kib', 'mib', 'gib', 'tib'].map((unit, power) => [unit, 1024 ** power]),
)

const unitsOf = (setting: string): Units | undefined =>
  setting.endsWith('.ms') ? TIMES : setting.endsWith('.bytes') ? SIZES : undefined

/** An example of an amount for a setting, or null if it has no unit. */
export function exampleOf(setting: string): string | null {
  const units = unitsOf(setting)
  return units === undefined ? null : units === TIMES ? '12 h or 7 d' : '512 MiB or 2 GiB'
}

/** Converts an amount to the setting's unit. Other text stays, for the broker to judge. */
export function valueOf(setting: string, text: string): string {
  const [, number = '', unit = ''] = /^(\d+(?:\.\d+)?) ?([a-z]+)$/i.exec(text.trim()) ?? []
  const value = Math.round(Number(number) * (unitsOf(setting)?.get(unit.toLowerCase()) ?? NaN))
  return Number.isSafeInteger(value) ? String(value) : text.trim()
}

/** Returns a value as an amount, or null if that would add nothing. */
export function amountOf(setting: string, value: string): string | null {
  const units = unitsOf(setting)
  const number = /^-?\d+$/.test(value) ? Number(value) : NaN
  if (units === undefined) return null
  const isEndless = number === -1 && setting.includes('retention')
  if (isEndless || number > Number.MAX_SAFE_INTEGER) return 'unlimited'
  if (!(number >= 1000)) return null
  return units === TIMES ? formatDuration(number) : formatBytes(number)
}

/** Whether the change from `before` to `after` lets retention delete more records. */
export function shortensRetention(setting: string, before: string, after: string): boolean {
  const deletes = (policy: string): boolean => policy.includes('delete')
  const compacts = (policy: string): boolean => policy.includes('compact')
  if (setting === 'cleanup.policy')
    return [deletes, compacts].some((removes) => removes(after) && !removes(before))
  const limit = (value: string): number => (/^\d+$/.test(value) ? Number(value) : Infinity)
  return setting.startsWith('retention.') && limit(after) < limit(before)
}

/** Words what a topic keeps, such as `7 d or 1 GiB`. */
export function retentionText({ ms, bytes, isCompacted }: TopicRetention): string {
  const limits = [ms === null ? [] : formatDuration(ms), bytes === null ? [] : formatBytes(bytes)]
  const limit = limits.flat().join(' or ')
  if (!isCompacted) return limit || 'Forever'
  return limit === '' ? 'Compacted' : `Compacted, ${limit}`
}
