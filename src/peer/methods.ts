// Lists every remote procedure between brokers with its key and channel. Brokers of different
// releases meet during an upgrade, so a released row never changes and a key is never reused.
// Each method's fields are defined beside the code that serves it.
import type { Field } from '../wire/schema.ts'
import type { PeerMethod } from './peers.ts'

/** The key and channel of each method. */
export const PEER_METHODS = {
  // src/cluster/member/
  Hello: [1, 'calls'],
  Identify: [2, 'calls'],
  Forward: [3, 'calls'],
  AwaitImage: [4, 'calls'],
  QuorumStatus: [5, 'calls'],
  ReportRun: [6, 'calls'],
  // src/broker/health/ and src/broker/telemetry/
  SyncReport: [40, 'calls'],
  HealthReport: [41, 'calls'],
  Ping: [70, 'forward'],
  // src/broker/balance/
  LoadReport: [42, 'calls'],
  // src/replication/
  CopyBatches: [45, 'forward'],
  DigestRange: [71, 'forward'],
  // src/services/groups/broker/
  ReadGroups: [50, 'forward'],
  AwaitGroups: [51, 'calls'],
  ForwardGroupOffsets: [64, 'forward'],
  ForwardCommitOffsets: [65, 'forward'],
  // src/broker/tier/
  AppendIntake: [52, 'forward'],
  // src/broker/moments/
  HoldCommits: [53, 'calls'],
  ReadPositions: [54, 'forward'],
  ReleaseCommits: [55, 'calls'],
  // src/broker/cluster-log/
  ForwardAppend: [60, 'forward'],
  ForwardRead: [61, 'forward'],
  ForwardBounds: [62, 'forward'],
  ForwardOffsetAt: [63, 'forward'],
  // src/services/transactions/broker/
  InitTransactions: [80, 'calls'],
  InquireTransaction: [81, 'calls'],
  AppendInTransaction: [82, 'forward'],
  EndTransaction: [83, 'calls'],
  WriteMarkers: [84, 'calls'],
  FindBranches: [85, 'calls'],
  CheckBranches: [86, 'calls'],
  RevokeBranches: [87, 'calls'],
  // src/services/transactions/broker/http/
  ForwardTransaction: [95, 'forward'],
  CommitOffsetsIf: [96, 'forward'],
  // src/services/queues/broker/state/
  RunShareState: [100, 'forward'],
  AttachShareGroup: [101, 'calls'],
  NotifyShareReset: [102, 'calls'],
  ReadShareStates: [103, 'forward'],
  // src/services/queues/broker/http/
  LeaseRecords: [115, 'forward'],
  SettleLeases: [116, 'forward'],
  // src/services/tables/broker/
  GetFromTable: [120, 'forward'],
  WriteTable: [121, 'forward'],
  ReadTableHistory: [122, 'forward'],
  DescribeTable: [123, 'calls'],
  // src/broker/metadata/
  ProbeTopic: [124, 'calls'],
  // src/services/tables/broker/query/
  SearchTable: [130, 'forward'],
  ReadTableChanges: [131, 'forward'],
  InspectTableIndex: [132, 'forward'],
  // src/services/tables/broker/writers/
  WriteTableOnce: [140, 'forward'],
  RunTableBatch: [141, 'forward'],
  LockTableKeys: [142, 'forward'],
  CheckTableKeys: [143, 'forward'],
  // src/services/schemas/broker/
  CallRegistry: [170, 'forward'],
  // src/broker/http-admin/
  RunAdminTask: [180, 'forward'],
} as const

/** Defines a method with one flexible version, so a later release can add tagged fields. */
export function peerMethod<Q, R>(
  name: keyof typeof PEER_METHODS,
  request: readonly Field[],
  response: readonly Field[],
): PeerMethod<Q, R> {
  const [key, channel] = PEER_METHODS[name]
  const versions = { key: null, min: 0, max: 0, flexibleFrom: 0 }
  return {
    key,
    channel,
    request: { ...versions, name: `${name}Request`, fields: request },
    response: { ...versions, name: `${name}Response`, fields: response },
  }
}
