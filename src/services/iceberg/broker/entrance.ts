// Loads the Iceberg service once the metadata has a topic with a table, so a cluster without such
// topics pays nothing for them.
import { onDemand } from '../../../broker/assembly/on-demand.ts'
import type { Service } from '../../../broker/assembly/services.ts'
import { icebergMark, pendingRebuild } from '../../../cluster/iceberg-rules.ts'
import { lazy } from '../../../flow/lazy.ts'
import { changedTopics, type IcebergDeps } from './context.ts'

const code = lazy(() => import('./service.ts'))

/** The Iceberg tables of a broker. */
export interface BrokerIceberg extends Service {
  /** Returns why this broker cannot update a topic's table, or null. */
  errorOf(topicName: string): string | null
  /** Returns how far a rebuild of the table is, or why it needs one, or null. */
  statusOf(topicName: string): string | null
}

/** Returns the service that writes the tables of the topics whose first partition is led here. */
export function iceberg(deps: IcebergDeps): BrokerIceberg {
  const { member, settings, supervisor } = deps
  const hasTable = (id: string): boolean => {
    const configs = member.image().topicById(id)?.configs
    const isOn = configs?.has('iceberg.enable') && settings.topic(configs).iceberg !== undefined
    return isOn === true || member.image().property(icebergMark(id)) !== undefined
  }
  const tables = onDemand(supervisor, {
    name: 'the Iceberg service',
    code,
    open: ({ IcebergService }) => new IcebergService(deps),
    isNeeded: (delta) => changedTopics(deps, delta).some(hasTable),
  })
  return {
    ...tables,
    leave: (isClean) => tables.close(isClean),
    errorOf: (name) =>
      tables.loaded()?.stateOf(member.image().topicByName(name)?.id ?? '')?.error ?? null,
    statusOf(name) {
      const topic = member.image().topicByName(name)
      if (topic === undefined || !hasTable(topic.id)) return null
      const { reasons = [], notes = [], progress = null } = tables.loaded()?.stateOf(topic.id) ?? {}
      if (pendingRebuild(member.image(), topic)) return `rebuilding: ${progress ?? 'requested'}`
      if (reasons.length === 0) return notes.join('; ') || null
      const clauses = [...reasons, ...notes].join('; ')
      return `${clauses}; rebuild it with: stratalog topic rebuild-iceberg ${name}`
    },
  }
}
