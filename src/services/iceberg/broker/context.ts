// The parts of a broker that its Iceberg service uses.
import type { Core } from '../../../broker/assembly/core.ts'
import type { ClusterLog } from '../../../broker/cluster-log/cluster-log.ts'
import type { Schemas } from '../../schemas/ports/schemas.ts'

/** Dependencies of the Iceberg service. */
export interface IcebergDeps extends Core {
  readonly log: ClusterLog
  readonly schemas: Schemas
}
