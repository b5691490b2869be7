// Routes for bulk reads. An export streams records through the gateway. A read plan lets the client
// download them directly from the bucket.
import type { GatewayDeps } from '../deps.ts'
import { Exports, FORMAT_NAMES } from '../archive/exports.ts'
import { handlePlan } from '../archive/plans.ts'
import { BATCH_TYPE, JSON_TYPE, LINES_TYPE } from '../media-types.ts'
import { ISOLATION } from '../read/isolation.ts'
import type { Parameter, Route } from '../route.ts'
import { PLAN, PLAN_REQUEST } from '../schemas.ts'
import type { TopicCache } from '../topic-cache.ts'
import type { RelayRule } from '../upstream/relay.ts'

const OFFSET = { type: 'integer', minimum: 0 }

const PARAMETERS: readonly Parameter[] = [
  {
    name: 'from',
    in: 'query',
    description: 'Only records with a timestamp at or after this time (Unix ms or ISO 8601)',
  },
  { name: 'to', in: 'query', description: 'Only records with a timestamp before this time' },
  {
    name: 'fromOffset',
    in: 'query',
    description: 'First offset. Requires a single partition',
    schema: OFFSET,
  },
  {
    name: 'toOffset',
    in: 'query',
    description: 'Exclusive end offset. Requires a single partition',
    schema: OFFSET,
  },
  { name: 'partitions', in: 'query', description: "'all' (default), or a list like 0,1" },
  {
    name: 'format',
    in: 'query',
    description: "Output format. Defaults to 'ndjson'. 'kafka' requires a single partition",
    schema: { enum: FORMAT_NAMES },
  },
  ISOLATION,
]

const RELAY_RULE: RelayRule = {
  parameters: [...PARAMETERS.map(({ name }) => name), 'decode'],
  headers: [],
  expectedHeader: ['stratalog-ranges', ''],
}

/** Returns the export and read plan routes. */
export function archiveRoutes(deps: GatewayDeps, topics: TopicCache): Route[] {
  const exports = new Exports(deps, topics)
  // Workers are not notified of disconnects, so a shared export counter would leak slots.
  const getExports = (): Exports => (deps.isolated === true ? new Exports(deps, topics) : exports)
  return [
    {
      method: 'GET',
      path: '/v1/archive/{topic}',
      needs: 'read',
      summary: 'Export a range of records as one download',
      parameters: PARAMETERS,
      responses: {
        200: {
          description:
            'The records, partition by partition. Stratalog-Ranges lists the exported offsets, ' +
            'like 0:17-4711. Late records of a time range follow, up to Stratalog-Search-Ends. ' +
            'An aborted transfer is incomplete. Stratalog-Cut lists the ' +
            'partitions that stop at the end of the archive because no broker is available.',
          content: {
            [LINES_TYPE]: {
              type: 'string',
              description: 'One JSON record per line, with its partition.',
            },
            'text/csv': { type: 'string', description: 'RFC 4180, with a header line.' },
            'application/vnd.apache.parquet': { type: 'string', description: 'One file.' },
            [BATCH_TYPE]: { type: 'string', description: 'Whole record batches, magic 2.' },
          },
        },
        416: { description: 'The offset is out of range. The problem states the valid range' },
      },
      handle: async (context) =>
        (await deps.relay?.get(context, RELAY_RULE)) ?? getExports().handle(context),
    },
    {
      method: 'POST',
      path: '/v1/plans',
      needs: 'login',
      summary: 'Get signed URLs to read archived records directly from the bucket',
      body: { [JSON_TYPE]: PLAN_REQUEST },
      responses: {
        200: { description: 'One page of the read plan', content: { [JSON_TYPE]: PLAN } },
        501: { description: 'The gateway has no store, or its store cannot sign URLs' },
      },
      handle: (context) => handlePlan(deps, topics, context),
    },
  ]
}
