// The settings of schemas.
import { STRATEGY_FAULT, strategyOf } from '../../config/resources/schema-rules.ts'
import { ROWS, type Setting } from '../../config/setting.ts'

const { boolean, list, string } = ROWS

/** The topic settings. Those that begin with `confluent.` are Confluent Server's. */
export const SCHEMA_SETTINGS: readonly Setting[] = [
  ...(['key', 'value'] as const).flatMap((part) => [
    boolean(
      `confluent.${part}.schema.validation`,
      'false',
      `Whether the broker refuses a ${part} that does not fit a schema of the registry.`,
    ),
    string(
      `confluent.${part}.subject.name.strategy`,
      'TopicNameStrategy',
      `The subject that must hold the schema of a ${part}.`,
      { check: (value) => (strategyOf(value) === undefined ? STRATEGY_FAULT : null) },
    ),
  ]),
  string(
    'confluent.schema.validation.context.name',
    'default',
    "The context of the registry that holds the topic's schemas, such as .staging.",
    { check: (value) => (/^[\w.-]{1,200}$/.test(value.trim()) ? null : 'it must name a context') },
  ),
  boolean(
    'schema.plain.json',
    'false',
    'Whether validation also accepts JSON without a schema id, if it fits the latest schema.',
  ),
  string(
    'schema.avro.decimal.form',
    'either',
    "The form of a key or value whose whole schema is an Avro decimal: bare, as Confluent's " +
      'Java serializer writes it, sized with a length, or either.',
    {
      check: (value) =>
        /^(either|bare|sized)$/i.test(value.trim()) ? null : 'it must be either, bare or sized',
    },
  ),
  boolean(
    'schema.registry.enable',
    'false',
    'Whether the topic _schemas holds the built-in schema registry. Clients can then only read it.',
  ),
  list(
    'schema.registry.synced.clusters',
    '',
    'On the topic _schemas: the ids of the clusters whose registries have the same schema ids as ' +
      'this one, or * for all. Records that a link has copied from them are then decoded.',
  ),
]
