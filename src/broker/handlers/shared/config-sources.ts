// Where the value of a setting comes from, as Kafka's DescribeConfigs tells it. Those are fewer
// places than the broker looks in: Kafka tells of a setting only from its main name on.
import type { Layer, ResolvedSetting } from '../../../config/settings.ts'
import { ConfigSource } from '../../../config/settings.ts'
import { TOPIC_SETTINGS } from '../../../config/topic-settings.ts'

/**
 * Kafka counts milliseconds, minutes and hours as one setting, and tells where a value comes from
 * only from the name in milliseconds on. Each list has the names of one such setting.
 */
const UNITS: readonly (readonly string[])[] = TOPIC_SETTINGS.map(({ synonyms }) =>
  (synonyms ?? []).map(({ name }) => name),
).filter((names) => names.length > 1)

/** Topic settings whose broker setting Kafka does not have: its default is no source. */
const WITHOUT_SYNONYM: ReadonlySet<string> = new Set(['remote.storage.enable'])

const from = (layers: readonly Layer[], name: string): readonly Layer[] => {
  const first = layers.findIndex((layer) => layer.name === name)
  return first === -1 ? [] : layers.slice(first)
}

const withLayers = (resolved: ResolvedSetting, layers: readonly Layer[]): ResolvedSetting => ({
  ...resolved,
  layers,
  source: layers[0]?.source ?? ConfigSource.DEFAULT,
})

/** A topic's setting with the sources that Kafka tells: its own value, then the broker's. */
export const topicView = (resolved: ResolvedSetting): ResolvedSetting => {
  const { setting, layers } = resolved
  const own = layers.filter(({ source }) => source === ConfigSource.DYNAMIC_TOPIC)
  const synonym = setting.synonyms?.[0]?.name
  const inherited = synonym === undefined ? [] : from(layers.slice(own.length), synonym)
  const told = inherited.filter(
    ({ name, source }) => source !== ConfigSource.DEFAULT || !WITHOUT_SYNONYM.has(name),
  )
  return withLayers(resolved, [...own, ...told])
}

/** The settings of a broker with the sources that Kafka tells, other units among them. */
export const brokerView = (rows: readonly ResolvedSetting[]): readonly ResolvedSetting[] => {
  const byName = new Map(rows.map((row) => [row.setting.name, row]))
  return rows.map((row) => {
    const { name } = row.setting
    const names = UNITS.find((units) => units.includes(name))
    if (names === undefined) return row
    const all = names.flatMap((unit) => byName.get(unit)?.layers ?? [])
    const told = all.sort((a, b) => a.source - b.source)
    return withLayers(row, from(told, name))
  })
}
