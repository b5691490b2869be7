// Translates Apache Kafka's server.properties into settings of this broker. It maps renamed
// settings, drops controller listeners, and turns unsupported settings into warnings. All other
// names pass through unchanged. The caller rejects the unknown ones.
import { redactName } from '../../base/redact.ts'
import { UsageError } from '../../base/errors.ts'
import { brokerSetting } from '../broker-settings.ts'
import { ignoredReason } from './names.ts'
import { JAAS } from '../security/jaas.ts'
import { SECRET_LENGTH_MIN } from '../security/sasl.ts'
import { listItems } from '../setting.ts'

/** Kafka's names of settings that have another name here. */
export const RENAMED: readonly string[] = ['broker.id', 'log.dir', 'log.dirs']

interface Named {
  readonly name: string
  readonly value: string
}

/** The translated settings of one source, and warnings about those that were ignored. */
export interface Translated<Entry extends Named> {
  readonly settings: readonly Entry[]
  readonly notes: readonly (Entry & { readonly note: string })[]
}

const TOKEN_KEY = 'delegation.token.secret.key'

/** A handler decides who logs in, so Kafka may never have admitted the listed users. */
const hasHandler = (jaas: string, written: ReadonlyMap<string, Named>): boolean =>
  (written.get(jaas.replace(JAAS, 'sasl.server.callback.handler.class'))?.value ?? '') !== ''

const listenerOf = (item: string): string => item.slice(0, item.indexOf(':')).toUpperCase()

/**
 * Translates the settings of one source and keeps their order. `written` holds the settings of all
 * sources. Throws UsageError if `log.dir` or `log.dirs` is empty.
 */
export const fromKafka = <Entry extends Named>(
  entries: readonly Entry[],
  written: ReadonlyMap<string, Named>,
): Translated<Entry> => {
  const settings: Entry[] = []
  const notes: (Entry & { readonly note: string })[] = []
  const valueOf = (name: string): string | undefined =>
    entries.findLast((entry) => entry.name === name)?.value
  const controllers = listItems(written.get('controller.listener.names')?.value.toUpperCase() ?? '')
  const rename = (entry: Entry, name: string, value: string): void => {
    if (valueOf(name) === undefined) settings.push({ ...entry, name, value })
    else notes.push({ ...entry, note: `Setting ${entry.name} is ignored: ${name} is set too` })
  }
  for (const entry of entries) {
    const { name, value } = entry
    const reason = brokerSetting(name) === undefined ? ignoredReason(name) : null
    if (name === 'delegation.token.master.key' && value.length >= SECRET_LENGTH_MIN) {
      const hasFile = written.has(`${TOKEN_KEY}.file`)
      if (hasFile) notes.push({ ...entry, note: `Setting ${name} is ignored: ${TOKEN_KEY} is set` })
      else rename(entry, TOKEN_KEY, value)
    } else if (name.endsWith(JAAS) && hasHandler(name, written)) {
      const note = `Setting ${name} is ignored: its users belong to a callback handler`
      notes.push({ ...entry, note })
    } else if (reason !== null) {
      notes.push({ ...entry, note: `Setting ${redactName(name)} has no effect here: ${reason}` })
    } else if (name === 'broker.id') {
      // In Kafka, -1 requests a generated id.
      if (value.trim() !== '-1') rename(entry, 'node.id', value)
    } else if (name === 'log.dir' && valueOf('log.dirs') !== undefined) {
      notes.push({ ...entry, note: 'Setting log.dir is ignored: log.dirs is set too' })
    } else if (name === 'log.dir' || name === 'log.dirs') {
      const [first, ...others] = listItems(value)
      if (first === undefined) throw new UsageError(`Setting ${name} names no directory`)
      rename(entry, 'data.dir', first)
      if (others.length === 0) continue
      const unused = `${others.join(', ')} in ${name}`
      notes.push({ ...entry, note: `Only one data.dir is used, ${first}: ignoring ${unused}` })
    } else if (name === 'listeners' || name === 'advertised.listeners') {
      const items = listItems(value)
      const kept = items.filter((item) => !controllers.includes(listenerOf(item)))
      if (kept.length === items.length) settings.push(entry)
      else if (kept.length > 0) settings.push({ ...entry, value: kept.join(',') })
    } else settings.push(entry)
  }
  return { settings, notes }
}
