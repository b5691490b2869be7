// The schema registry's ports on a broker. It loads the service with the first request, or once the
// registry's topic exists, so a cluster without schemas pays nothing for them.
import type { AppendCheck } from '../../../broker/append/admission.ts'
import type { Service } from '../../../broker/assembly/services.ts'
import { REGISTRY_OWNED } from '../../../cluster/decide/internal-topics.ts'
import { SCHEMAS_TOPIC } from '../../../cluster/topic-name.ts'
import type { Owner, SchemaRegistry, Schemas } from '../ports/schemas.ts'
import { CALL_REGISTRY } from './methods.ts'
import type * as loaded from './service.ts'

/** Like `OPTIONAL`. The simulator replaces it. */
export const SCHEMAS = {
  load: (): Promise<typeof loaded> => import('./service.ts'),
}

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
  let loading: Promise<loaded.SchemaService> | null = null
  let running: loaded.SchemaService | null = null
  let isClosed = false
  const service = (): Promise<loaded.SchemaService> =>
    (loading ??= SCHEMAS.load().then(({ SchemaService }) => {
      running = new SchemaService(deps)
      if (isClosed) running.close()
      else running.follow()
      return running
    }))
  const follow = (): void => {
    const topic = member.image().topicByName(SCHEMAS_TOPIC)
    const isOwned = topic !== undefined && settings.topic(topic.configs).isRegistry
    const { checks } = partitions.admission
    if (isOwned && !checks.includes(READ_ONLY)) checks.push(READ_ONLY)
    if (!isOwned && checks.includes(READ_ONLY)) checks.splice(checks.indexOf(READ_ONLY), 1)
    if (isOwned && loading === null) supervisor.watch('load the schema registry', service())
    running?.follow()
  }
  return {
    start() {
      member.peers.handle(CALL_REGISTRY, async ({ json }) => (await service()).forwarded(json))
      follow()
    },
    onMetadata: follow,
    close() {
      isClosed = true
      running?.close()
    },
    serve: async (...request) => (await service()).serve(...request),
    byId: async (id, scope) => (await service()).find('SOURCE {id}', { item: String(id) }, scope),
    byGuid: async (guid, scope) => (await service()).find('SOURCE {guid}', { item: guid }, scope),
    bySubject: async (subject, version, deleted = false) =>
      (await service()).find('SOURCE {subject}', {
        subject,
        item: String(version ?? 'latest'),
        query: { deleted: [String(deleted)] },
      }),
    async ownersOf(key, scope) {
      const route = `SOURCE {${typeof key === 'number' ? 'id' : 'guid'}}/owners`
      return (await (await service()).find<Owner[]>(route, { item: String(key) }, scope)) ?? []
    },
  }
}
