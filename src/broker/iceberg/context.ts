// The parts of a broker that its Iceberg service uses.
import type { Schemas } from '../../ports/gateway/schemas.ts'
import type { ClusterLog } from '../cluster-log/cluster-log.ts'
import type { Core } from '../services/core.ts'

/** Dependencies of the Iceberg service. */
export interface IcebergDeps extends Core {
  readonly log: ClusterLog
  readonly schemas: Schemas
}
