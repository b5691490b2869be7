// Schemas tell readers what the bytes of a record mean. The registry speaks Confluent's API and
// keeps its state in `_schemas`. It loads with the first request, or once that topic exists.
//
// A registration arrives in routes/ and is forwarded to the leader of `_schemas`
// (broker/service.ts). core/registry/ parses the schema, checks it against the subject's earlier
// versions and gives it an id. The response waits until the record is durable. broker/payloads/
// then uses the schema to validate appends, and to convert records from and to JSON.
import type { Declaration, Shared } from '../../broker/assembly/declaration.ts'
import { onDemand } from '../../broker/assembly/on-demand.ts'
import type { AppendCheck } from '../../broker/policies/appends.ts'
import { REGISTRY_OWNED } from '../../cluster/decide/internal-topics.ts'
import { SCHEMAS_TOPIC } from '../../cluster/topic-name.ts'
import { lazy } from '../../flow/lazy.ts'
import { CALL_REGISTRY } from './broker/methods.ts'
import { payloads } from './broker/payloads/entrance.ts'
import type * as loaded from './broker/service.ts'
import type { Payloads } from './ports/payloads.ts'
import type { Owner, SchemaRegistry, Schemas } from './ports/schemas.ts'

const code = lazy(() => import('./broker/service.ts'))

/** A client's record could reuse an id. */
const READ_ONLY: AppendCheck = {
  prepare: () => null,
  judge: () => null,
  refusal: ({ topic }) => (topic === SCHEMAS_TOPIC ? REGISTRY_OWNED : null),
}

/** The parts of schemas. */
export interface SchemaParts {
  readonly schemas: Schemas & SchemaRegistry & Pick<loaded.SchemaService, 'find' | 'forwarded'>
  readonly payloads: Payloads
}

/** The service of schemas. */
export const schemaService: Declaration<SchemaParts> = {
  open(broker) {
    const schemas = openRegistry(broker)
    return { schemas, payloads: broker.services.add(payloads({ ...broker, schemas })) }
  },
  serve: (peers, { schemas }) => peers.handle(CALL_REGISTRY, ({ json }) => schemas.forwarded(json)),
}

function openRegistry(deps: Shared): SchemaParts['schemas'] {
  const { member, partitions, settings, supervisor } = deps
  const isOwned = (): boolean => {
    const topic = member.image().topicByName(SCHEMAS_TOPIC)
    return topic !== undefined && settings.topic(topic.configs).isRegistry
  }
  const registry = onDemand(supervisor, {
    name: 'the schema registry',
    code,
    open: ({ SchemaService }) => new SchemaService(deps),
    isNeeded: isOwned,
  })
  const { find, ...methods } = registry.methods('find', 'forwarded', 'serve', 'revision')
  const protect = (): void => partitions.policies.setCheck(READ_ONLY, isOwned())
  deps.services.add({ start: protect, onMetadata: protect })
  deps.services.add(registry)
  return {
    ...methods,
    find,
    byId: (id, scope) => find('SOURCE {id}', { item: String(id) }, scope),
    byGuid: (guid, scope) => find('SOURCE {guid}', { item: guid }, scope),
    bySubject: (subject, version, deleted = false) =>
      find('SOURCE {subject}', {
        subject,
        item: String(version ?? 'latest'),
        query: { deleted: [String(deleted)] },
      }),
    async ownersOf(key, scope) {
      const route = `SOURCE {${typeof key === 'number' ? 'id' : 'guid'}}/owners`
      return (await find<Owner[]>(route, { item: String(key) }, scope)) ?? []
    },
  }
}
