// The settings of a client metrics subscription (KIP-714): which clients push which metrics, and
// how often. A subscription exists for as long as it has a setting.
import { FormatError } from '../../base/errors.ts'
import { compileRegex } from '../../base/regex/regex.ts'
import type { Setting } from '../setting.ts'
import { listItems, rowsOf } from '../setting.ts'

/** The default push interval. A client without a subscription asks again after this time. */
export const PUSH_INTERVAL_MS = 300_000

const SELECTORS = [
  'client_id',
  'client_instance_id',
  'client_software_name',
  'client_software_version',
  'client_source_address',
  'client_source_port',
] as const

/** The properties of a client that a subscription can match. */
export type ClientProperties = Readonly<Record<(typeof SELECTORS)[number], string>>

/** Parses the `match` setting. A client must meet all conditions. Throws FormatError. */
export function matcherOf(value: string): (client: ClientProperties) => boolean {
  const conditions = listItems(value).map((item) => {
    const [name, pattern, ...rest] = item.split('=').map((part) => part.trim())
    const selector = SELECTORS.find((known) => known === name)
    if (selector === undefined || !pattern || rest.length > 0) {
      throw new FormatError(`each item must be NAME=REGEX, with one of ${SELECTORS.join(', ')}`)
    }
    return { selector, matches: compileRegex(pattern) }
  })
  return (client) => conditions.every(({ selector, matches }) => matches(client[selector]))
}

function checkMatch(value: string): string | null {
  try {
    matcherOf(value)
    return null
  } catch (error) {
    if (error instanceof FormatError) return error.message
    throw error
  }
}

/** All settings of a subscription, sorted by name. */
export const SUBSCRIPTION_SETTINGS: readonly Setting[] = [
  rowsOf('int')('interval.ms', PUSH_INTERVAL_MS, 'Time between two pushes.', {
    min: 100,
    max: 3_600_000,
  }),
  rowsOf('list')('match', '', 'Conditions on clients, as NAME=REGEX. None selects all clients.', {
    check: checkMatch,
  }),
  rowsOf('list')('metrics', '', 'Prefixes of metric names, or * for all metrics.'),
]

/** Looks up a setting of a subscription by name. */
export const subscriptionSetting = (name: string): Setting | undefined =>
  SUBSCRIPTION_SETTINGS.find((setting) => setting.name === name)
