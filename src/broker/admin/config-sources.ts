// Reduces a setting's layers to the sources that Kafka's DescribeConfigs reports. Kafka omits all
// layers before the first one with the setting's primary name.
import type { Layer, ResolvedSetting } from '../../config/settings.ts'
import { ConfigSource } from '../../config/settings.ts'
import { TOPIC_SETTINGS } from '../../config/topic-settings.ts'

/**
 * Groups of synonyms that differ only in unit. Kafka treats the ms, minutes and hours variants as
 * one setting whose primary name is the ms variant.
 */
const UNITS: readonly (readonly string[])[] = TOPIC_SETTINGS.map(({ synonyms }) =>
  (synonyms ?? []).map(({ name }) => name),
).filter((names) => names.length > 1)

/** Topic settings with no broker synonym in Kafka. Their default is not reported as a source. */
const WITHOUT_SYNONYM: ReadonlySet<string> = new Set(['remote.storage.enable'])

const layersFrom = (layers: readonly Layer[], name: string): readonly Layer[] => {
  const first = layers.findIndex((layer) => layer.name === name)
  return first === -1 ? [] : layers.slice(first)
}

const withLayers = (resolved: ResolvedSetting, layers: readonly Layer[]): ResolvedSetting => ({
  ...resolved,
  layers,
  source: layers[0]?.source ?? ConfigSource.DEFAULT,
})

/** Returns a topic setting with Kafka's sources: the topic's value, then the broker's. */
export const topicView = (resolved: ResolvedSetting): ResolvedSetting => {
  const { setting, layers } = resolved
  const own = layers.filter(({ source }) => source === ConfigSource.DYNAMIC_TOPIC)
  const synonym = setting.synonyms?.[0]?.name
  const inherited = synonym === undefined ? [] : layersFrom(layers.slice(own.length), synonym)
  const reported = inherited.filter(
    ({ name, source }) => source !== ConfigSource.DEFAULT || !WITHOUT_SYNONYM.has(name),
  )
  return withLayers(resolved, [...own, ...reported])
}

/** Returns broker settings with Kafka's sources, including synonyms in other units. */
export const brokerView = (rows: readonly ResolvedSetting[]): ResolvedSetting[] => {
  const byName = new Map(rows.map((row) => [row.setting.name, row]))
  return rows.map((row) => {
    const { name } = row.setting
    const names = UNITS.find((units) => units.includes(name))
    if (names === undefined) return row
    const all = names.flatMap((unit) => byName.get(unit)?.layers ?? [])
    const reported = all.sort((a, b) => a.source - b.source)
    return withLayers(row, layersFrom(reported, name))
  })
}
