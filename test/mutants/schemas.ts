// Deliberate bugs in schemas, Iceberg and SQL. Each names the test that must fail with it.
import { testedIn, type TestedMutant } from './archive.ts'

const formats = testedIn('services/schemas/registry/formats')
const registry = testedIn('services/schemas/registry/registry')
const exact = testedIn('services/schemas/codec/exact')
const statement = testedIn('services/iceberg/sql/statement')
const json = testedIn('services/schemas/codec/json')
const cluster = testedIn('services/schemas/registry/cluster')
const CORE = 'services/schemas/core'
const SQL = 'services/iceberg/commands/sql'

/** The mutants by name. */
export const SCHEMA_MUTANTS: Readonly<Record<string, TestedMutant>> = {
  'registry-topic-expires': cluster(
    "another registry's topic stays its own",
    'cluster/decide/internal-topics',
    '!isCompacted && isRegistryTopic(image.topicByName(name))',
  ),
  'decoded-read-is-cached': testedIn('services/schemas/payloads/json')(
    'a read keeps what it cannot decode',
    '../edge/read/read',
    'topic.isCompacted || decodes',
    'topic.isCompacted',
  ),
  'nested-message-hides-outer': exact(
    'a name selects the outermost message',
    `${CORE}/protobuf/codec`,
    'scopes.push([message, [...path, index]])',
    `const inner = find(message, name)
    if (inner !== null) return [...path, index, ...inner]`,
  ),
  'member-fills-two-fields': exact(
    'a JSON member fills one',
    `${CORE}/protobuf/codec`,
    'alias !== field.name && taken.has(alias)',
  ),
  'group-index-is-certain': exact(
    'an index near a Protobuf group',
    `${CORE}/protobuf/codec`,
    'skipped > 0',
  ),
  'default-is-rounded': exact(
    'an Avro default keeps all its digits',
    `${CORE}/avro/parse`,
    'this.#twins.get(item) ?? item',
    'item',
  ),
  'groups-are-stored-first': formats(
    'the stored text of Protobuf keeps',
    `${CORE}/protobuf/print`,
    'place(members)',
  ),
  'every-pattern-matches': formats(
    '%s %j to %j',
    `${CORE}/json/compatibility`,
    'this.#matches(pattern, name)',
    'true',
  ),
  'patterns-never-overlap': formats(
    '%s %j to %j',
    `${CORE}/json/compatibility`,
    'start.startsWith(other) || other.startsWith(start)',
  ),
  'features-are-not-compared': formats(
    '%s %j to %j',
    `${CORE}/protobuf/compatibility`,
    'withFeatures(field, { schema, file, message })',
    'field',
  ),
  'failed-condition-evaluates': json(
    'applies every keyword',
    `${CORE}/json/validator`,
    "this.tracks && 'if' in out",
  ),
  'deleted-ids-return': cluster(
    'the ids of a deleted registry',
    'services/schemas/broker/service',
    'count(SPENT_IDS_PROPERTY)',
    '0',
  ),
  'spent-ids-are-forgotten': cluster(
    'the ids of a deleted registry',
    'cluster/decide/internal-topics',
    'spent + restores + SPENT_MILLIONS',
    'SPENT_MILLIONS',
  ),
  'departures-count-once': registry(
    'a version counts how often',
    `${CORE}/registry/changes`,
    'count: count + 1',
    'count: 1',
  ),
  'table-ignores-threads': testedIn('services/iceberg/identity')(
    'A table warns whenever',
    'services/iceberg/core/rows/vouch',
    '...tangled,',
    '',
  ),
  'table-trusts-adopted-epochs': testedIn('services/iceberg/forks')(
    'An adoption gives a table the records that reuse its offsets and its epoch',
    'broker/history/adoption',
    'await table.commit()',
    ';',
  ),
  'former-compaction-is-forgotten': testedIn('services/iceberg/restore')(
    'A rollback sets aside all rows',
    'services/iceberg/core/rollback',
    'COMPACTED in writer.tables.topics.metadata.properties',
  ),
  'writer-is-not-asked': testedIn('edge/admin/topics')(
    'every broker tells the state',
    'broker/http-admin/topics/routes',
    'topic.name, asked)',
    'topic.name, [])',
  ),
  'drafts-are-alike': formats(
    'each side follows its own draft',
    `${CORE}/json/compatibility`,
    'reduced.get(node) ?? node',
    'node',
  ),
  'strict-ignores-units': formats(
    'the strict policy refuses another scale',
    `${CORE}/avro/compatibility`,
    'from && to && from !== to',
  ),
  'guid-ignores-references': registry(
    'a GUID covers',
    `${CORE}/registry/registration`,
    'context + JSON.stringify(references)',
    'context',
  ),
  'type-has-two-encodings': registry(
    'a new Avro schema uses no type',
    `${CORE}/avro/parse`,
    'ambiguous && isNew',
  ),
  'older-file-counts': registry(
    'the newest version of a file counts',
    'services/schemas/ports/schemas',
    "type === 'AVRO' || !isOlder(one)",
    'true',
  ),
  'method-hides-field': statement(
    'analyse() finds the fields',
    `${SQL}/statement`,
    "name && name !== 'main'",
  ),
  'outer-query-lends-field': statement(
    'analyse() finds the fields',
    `${SQL}/statement`,
    'times ? expectedIn',
    'false ? expectedIn',
  ),
  'nested-spelling-is-lost': statement(
    'united() finds',
    `${SQL}/types`,
    'isFound ? aliases?.get',
    'false ? aliases?.get',
  ),
  'cut-time-is-silent': statement('united() finds', `${SQL}/types`, '(${isMoved} OR ${isFiner})'),
}
