// Loads the Iceberg service once the metadata has a topic with a table, so a cluster without such
// topics pays nothing for them.
import type { Service } from '../../../broker/assembly/services.ts'
import { icebergMark, pendingRebuild } from '../../../cluster/iceberg-rules.ts'
import type { IcebergDeps } from './context.ts'
import type * as loaded from './service.ts'

/** Like `OPTIONAL`, which cannot list a service that uses other optional ones. */
export const ICEBERG = {
  load: (): Promise<typeof loaded> => import('./service.ts'),
}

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
  let service: loaded.IcebergService | null = null
  let isLoading = false
  let isClosed = false
  const hasTable = (id: string): boolean => {
    const configs = member.image().topicById(id)?.configs
    const isOn = configs?.has('iceberg.enable') && settings.topic(configs).iceberg !== undefined
    return isOn === true || member.image().property(icebergMark(id)) !== undefined
  }
  const follow = (ids: readonly string[]): void => {
    if (service !== null) return service.follow(ids)
    if (isLoading || !ids.some(hasTable)) return
    isLoading = true
    const loading = ICEBERG.load().then(({ IcebergService }) => {
      if (isClosed) return
      service = new IcebergService(deps)
      followAll()
    })
    supervisor.watch('load the Iceberg service', loading)
  }
  const followAll = (): void => follow(Array.from(member.image().allTopics(), ({ id }) => id))
  const close = (): Promise<void> | undefined => {
    isClosed = true
    return service?.close()
  }
  return {
    start: followAll,
    onMetadata({ topicConfigs, partitions, removedTopics }) {
      const firsts = partitions.flatMap(({ topicId, index }) => (index === 0 ? topicId : []))
      follow([...topicConfigs, ...firsts, ...removedTopics.map(({ id }) => id)])
    },
    leave: close,
    close,
    errorOf: (name) => service?.stateOf(member.image().topicByName(name)?.id ?? '')?.error ?? null,
    statusOf(name) {
      const topic = member.image().topicByName(name)
      if (topic === undefined || !hasTable(topic.id)) return null
      const { reasons = [], notes = [], progress = null } = service?.stateOf(topic.id) ?? {}
      if (pendingRebuild(member.image(), topic)) return `rebuilding: ${progress ?? 'requested'}`
      if (reasons.length === 0) return notes.join('; ') || null
      const clauses = [...reasons, ...notes].join('; ')
      return `${clauses}; rebuild it with: stratalog topic rebuild-iceberg ${name}`
    },
  }
}
