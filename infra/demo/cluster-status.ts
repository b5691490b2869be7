// Formats the status that `npm run cluster` shows: the processes, and the partitions as a Kafka
// client sees them.
import { tableLines } from '../../src/cli/table.ts'
import type { MetadataResponse } from '../../src/wire/messages/03-metadata.ts'

const PARTITION_ROWS_MAX = 9

/** A broker process and its ports. */
export interface BrokerRow {
  readonly id: number
  readonly kafka: number
  readonly http: number
  state: 'down' | 'starting' | 'up'
  pid: number | null
}

const table = (titles: string, rows: readonly (string | number)[][]): readonly string[] =>
  tableLines(
    titles.split(',').map((title) => ({ title, align: 'left' })),
    rows.map((row) => row.map(String)),
  )

/** Returns the status. `metadata` is null if no broker responds. */
export function statusLines(
  brokers: readonly BrokerRow[],
  metadata: MetadataResponse | null,
): string[] {
  const topics = metadata?.topics.filter(({ isInternal }) => !isInternal) ?? []
  const partitions = topics.flatMap(({ name, partitions }) =>
    partitions.map(({ partitionIndex, leaderId, leaderEpoch, replicaNodes, isrNodes }) => [
      ...[`${name}-${partitionIndex}`, leaderId < 0 ? 'none' : leaderId, leaderEpoch],
      ...[replicaNodes.join(), isrNodes.join()],
    ]),
  )
  const hidden = partitions.splice(PARTITION_ROWS_MAX).length
  const processes = brokers.map(({ id, state, pid, kafka, http }) => {
    const role = state === 'up' && id === metadata?.controllerId ? 'controller' : ''
    return [id, state, pid ?? '-', kafka, http, role]
  })
  const hasMajority = brokers.filter(({ state }) => state === 'up').length > brokers.length / 2
  return [
    ...table('BROKER,STATE,PID,KAFKA,HTTP,ROLE', processes),
    '',
    ...(hasMajority
      ? table('PARTITION,LEADER,EPOCH,REPLICAS,IN SYNC', partitions)
      : ['The cluster has no majority and accepts no writes. Restart a broker.']),
    ...(hasMajority && hidden > 0 ? [`and ${hidden} more`] : []),
  ]
}
