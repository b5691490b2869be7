// DescribeReplicas returns the state of this broker's replicas and, on request, its metadata and
// diagnostics. It needs no other broker, so it works during any outage. Settings and security
// metadata are left out because they hold secrets. This API is Stratalog's own and not advertised.
import { encodeEntry, exported } from '../../cluster/records.ts'
import { isSecurityRecord } from '../../cluster/security/security-records.ts'
import { imageRecords } from '../../cluster/snapshot.ts'
import { Operation } from '../../security/acl/acl.ts'
import { describeReplicasRequest, describeReplicasResponse } from '../../wire/cluster-admin.ts'
import { diskReport, topicReports } from '../health/local-report.ts'
import { onCluster } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

const BROKEN = { stage: 'broken', blockage: "the log cannot be opened; read the leader's warnings" }

/** The DescribeReplicas API. */
export const describeReplicasApi: Api = defineApi({
  key: 1000,
  minVersion: 0,
  maxVersion: 0,
  request: describeReplicasRequest,
  response: describeReplicasResponse,
  access: onCluster(Operation.DESCRIBE, (_, denial) => denial),
  handler:
    ({ image, partitions, settings, selfId, diagnose }) =>
    async ({ includeMetadata, includeUnused, includeDiagnostics }) => {
      const diagnostics = includeDiagnostics ? await diagnose() : null
      const broken = []
      for (const { id: topicId, partitions: all } of image().allTopics()) {
        for (const { index, leader } of all.values()) {
          if (leader !== selfId) continue
          const topic = includeUnused ? partitions.byId(topicId) : null
          if (topic !== null && partitions.isClosed(topic, index))
            await partitions.lead(topic, index)
          if (partitions.hasFailed(topicId, index)) broken.push({ topicId, index, ...BROKEN })
        }
      }
      const replicas = [...partitions.status(), ...broken]
      const report = { replicas, diagnostics, disk: diskReport(partitions.store) }
      if (!includeMetadata) return report
      const records = [...imageRecords(image())].filter(
        (record) => record.kind !== 'config' && !isSecurityRecord(record),
      )
      return {
        ...report,
        metadata: encodeEntry(records.map(exported)),
        topics: topicReports(image(), settings),
      }
    },
})
