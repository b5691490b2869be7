// The settings of transactions. They have the names of Kafka's where it has them.
import { MiB } from '../../base/units.ts'
import { ROWS, type Setting } from '../../config/setting.ts'

const { boolean, int, short } = ROWS

const POSITIVE = { min: 1 }

/** The broker settings. */
export const TRANSACTION_SETTINGS: readonly Setting[] = [
  int('transaction.max.timeout.ms', 900_000, 'Maximum timeout of a transaction.', POSITIVE),
  int(
    'transactional.id.expiration.ms',
    604_800_000,
    'Idle time after which a transactional id expires.',
    POSITIVE,
  ),
  int(
    'transaction.remove.expired.transaction.cleanup.interval.ms',
    3_600_000,
    'How often to check for expired transactional ids.',
    POSITIVE,
  ),
  boolean(
    'transaction.partition.verification.enable',
    'true',
    'Whether a leader checks that a producer of version 1 has added the partition.',
    { dynamic: true },
  ),
  int(
    'transaction.state.log.num.partitions',
    50,
    'Partition count of the transaction topic.',
    POSITIVE,
  ),
  short(
    'transaction.state.log.replication.factor',
    3,
    'Replication factor of the transaction topic. A smaller cluster reaches it as brokers join.',
    POSITIVE,
  ),
  int(
    'transaction.state.log.min.isr',
    2,
    'Write quorum of the transaction topic, if it is above a majority of the replicas.',
    POSITIVE,
  ),
  int(
    'transaction.state.log.segment.bytes',
    104_857_600,
    'Segment size of the transaction topic, at least 1 MiB.',
    { min: 1, floor: MiB },
  ),
]
