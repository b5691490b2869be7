// The settings with which a topic validates its records against the schema registry.
import { booleanOf } from '../setting.ts'

/** A subject is `TOPIC-key` or `TOPIC-value`, a record's full name, or `TOPIC-` and that name. */
export type SubjectStrategy = 'topic' | 'record' | 'topic-record'

/** The typed settings. */
export interface SchemaRules extends Readonly<Record<'key' | 'value', PartRule>> {
  readonly allowsPlainJson: boolean
}

/** The rule for keys or for values. */
export interface PartRule {
  readonly isChecked: boolean
  readonly strategy: SubjectStrategy
}

const STRATEGIES = new Map<string, SubjectStrategy>([
  ['TopicNameStrategy', 'topic'],
  ['RecordNameStrategy', 'record'],
  ['TopicRecordNameStrategy', 'topic-record'],
])
const UNCHECKED: PartRule = { isChecked: false, strategy: 'topic' }

/** The rules of a topic with default settings. */
export const NO_SCHEMA_RULES: SchemaRules = {
  key: UNCHECKED,
  value: UNCHECKED,
  allowsPlainJson: false,
}

/** The fault of an unknown strategy. */
export const STRATEGY_FAULT = `it must be one of ${[...STRATEGIES.keys()].join(', ')}`

/** Parses the name of a strategy's Java class, with or without its package. */
export const strategyOf = (text: string): SubjectStrategy | undefined =>
  STRATEGIES.get(text.replace(/^io\.confluent\.kafka\.serializers\.subject\./, ''))

/** Builds the rules from validated text. Returns no member if they are the defaults. */
export function schemaRulesOf(text: (name: string) => string): { schemaRules?: SchemaRules } {
  const ruleOf = (part: string): PartRule => ({
    isChecked: booleanOf(text(`confluent.${part}.schema.validation`)),
    strategy: strategyOf(text(`confluent.${part}.subject.name.strategy`)) ?? 'topic',
  })
  const [key, value] = [ruleOf('key'), ruleOf('value')]
  if ([key, value].every((rule) => !rule.isChecked && rule.strategy === 'topic')) return {}
  return { schemaRules: { key, value, allowsPlainJson: booleanOf(text('schema.plain.json')) } }
}

/** Returns no member unless the settings name a context. */
export function schemaContextOf(text: (name: string) => string): { schemaContext?: string } {
  const schemaContext = text('confluent.schema.validation.context.name').trim()
  return schemaContext === 'default' ? {} : { schemaContext }
}
