// Assembles a broker's audit log: the files, the chain writer and the shipper for the topic.
import { KafkaError } from '../../base/errors.ts'
import type { ControllerApi } from '../../cluster/controller-api.ts'
import type { Settings } from '../../config/settings.ts'
import { AUDIT_TOPIC } from '../../security/audit/audit-event.ts'
import { AuditFiles } from '../../security/audit/audit-files.ts'
import { AuditLog } from '../../security/audit/audit-log.ts'
import { keyOf } from '../../security/audit/chain.ts'
import type { Service } from '../assembly/services.ts'
import type { ClusterLog } from '../cluster-log/cluster-log.ts'
import type { BrokerPorts } from '../options.ts'
import { Shipper } from './shipper.ts'

/** The audit log of a running broker. */
export interface BrokerAudit {
  readonly log: AuditLog
  /** The service that copies the log to the topic. */
  shipping(
    controller: Pick<ControllerApi, 'ensureAuditTopic'>,
    cluster: Pick<ClusterLog, 'append'>,
  ): Service
  /** Call this after ClusterLog and the member have closed, which ends the calls in flight. */
  close(): Promise<void>
}

/** Opens the audit log. Throws if its files are unreadable. */
export async function openAudit(
  ports: BrokerPorts,
  { read, broker }: Settings,
): Promise<BrokerAudit> {
  const files = new AuditFiles(ports.disk)
  const recovered = await files.recover()
  const shipper = new Shipper(ports, files, recovered.shipped)
  const key = read.text('audit.log.key')
  const log = AuditLog.start(
    {
      ...ports,
      files,
      broker: broker.nodeId,
      key: key === null ? null : keyOf(key),
      retentionBytes: read.number('audit.log.retention.bytes'),
      onWritten: () => shipper.wake(),
    },
    recovered,
  )
  return {
    log,
    shipping: (controller, cluster) => ({
      start() {
        if (!read.boolean('audit.topic.enable')) return
        ports.telemetry.gauge(
          'stratalog_audit_topic_lag_entries',
          'Audit entries that the topic does not have yet.',
          () => log.head.seq - shipper.shippedSeq,
        )
        const retentionMs = Math.min(
          read.number('audit.topic.retention.ms'),
          Number.MAX_SAFE_INTEGER,
        )
        let hasTopic = false
        shipper.start(async (batch) => {
          if (!hasTopic) {
            const { code, message } = await controller.ensureAuditTopic(retentionMs)
            if (code !== 0) throw new KafkaError(code, `Cannot create the topic: ${message ?? ''}`)
            hasTopic = true
          }
          await cluster.append({ topic: AUDIT_TOPIC, partition: 0 }, batch)
        })
      },
      leave: (isClean) => (isClean ? log.flush().then(() => shipper.stop()) : undefined),
    }),
    async close() {
      await Promise.all([shipper.close(), log.close()])
    },
  }
}
