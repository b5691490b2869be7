// The schema registry's ports on a broker. It loads the service with the first request, or once the
// registry's topic exists, so a cluster without schemas pays nothing for them.
import type { AppendCheck } from '../../../broker/append/admission.ts'
import { onDemand } from '../../../broker/assembly/on-demand.ts'
import type { Service } from '../../../broker/assembly/services.ts'
import { REGISTRY_OWNED } from '../../../cluster/decide/internal-topics.ts'
import { SCHEMAS_TOPIC } from '../../../cluster/topic-name.ts'
import { lazy } from '../../../flow/lazy.ts'
import type { Owner, SchemaRegistry, Schemas } from '../ports/schemas.ts'
import { CALL_REGISTRY } from './methods.ts'
import type * as loaded from './service.ts'

const code = lazy(() => import('./service.ts'))

/** The registry as the other parts of a broker see it. */
export type BrokerSchemas = Service & Schemas & SchemaRegistry

/** A client's record could reuse an id. */
const READ_ONLY: AppendCheck = {
  prepare: () => null,
  judge: () => null,
  refusal: ({ topic }) => (topic === SCHEMAS_TOPIC ? REGISTRY_OWNED : null),
}

/** Returns the registry of one broker. */
export function schemaRegistry(deps: loaded.SchemaServiceDeps): BrokerSchemas {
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
  const { find, forwarded, serve } = registry.methods('find', 'forwarded', 'serve')
  const protect = (): void => {
    const { checks } = partitions.admission
    if (isOwned() === checks.includes(READ_ONLY)) return
    if (isOwned()) checks.push(READ_ONLY)
    else checks.splice(checks.indexOf(READ_ONLY), 1)
  }
  deps.services.add({ start: protect, onMetadata: protect })
  return {
    ...registry,
    start() {
      member.peers.handle(CALL_REGISTRY, ({ json }) => forwarded(json))
      return registry.start()
    },
    serve,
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
