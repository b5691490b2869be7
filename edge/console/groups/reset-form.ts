// Turns the texts of the reset form into the query of a preview.
import type { ResetQuery } from '../../../src/services/groups/ports/admin.ts'

/** The fields of the form. A time is local, as `2026-01-06T13:30`. */
export interface ResetForm {
  readonly to: ResetQuery['to']
  readonly value: string
  readonly topic: string
  readonly partition: string
}

const whole = (text: string): number => (/^[+-]?\d{1,15}$/.test(text.trim()) ? Number(text) : NaN)
const time = (text: string): number => (/^\d{4}-\d\d-\d\dT/.test(text) ? Date.parse(text) : NaN)

/** Returns the query, or a sentence that says what the form lacks. */
export function queryOf({ to, topic, ...texts }: ResetForm): ResetQuery | string {
  const partition = texts.partition === '' ? undefined : whole(texts.partition)
  if (partition !== undefined && !(partition >= 0))
    return 'Enter a partition, or leave it empty for all.'
  if (partition !== undefined && topic === '') return 'Choose the topic of the partition.'
  const scope = { ...(topic !== '' && { topic }), ...(partition !== undefined && { partition }) }
  if (to === 'earliest' || to === 'latest') return { to, ...scope }
  const value = to === 'time' ? time(texts.value) : whole(texts.value)
  if (value >= 0 || (to === 'shift' && value < 0)) return { to, value, ...scope }
  return {
    time: 'Enter a date and a time.',
    offset: 'Enter an offset of 0 or more.',
    shift: 'Enter a number of offsets. A negative one goes back.',
  }[to]
}
