// Routes for bulk reads. An export streams records through the gateway. A read plan lets the client
// download them directly from the bucket.
import type { GatewayDeps } from '../deps.ts'
import { Exports, FORMAT_NAMES } from '../archive/exports.ts'
import { answerPlan } from '../archive/plans.ts'
import { BATCH_TYPE, JSON_TYPE, LINES_TYPE } from '../media-types.ts'
import type { Parameter, Route } from '../route.ts'
import { PLAN, PLAN_REQUEST } from '../schemas.ts'
import type { Topics } from '../topics.ts'
import type { Relayed } from '../upstream/relay.ts'

const OFFSET = { type: 'integer', minimum: 0 }

const PARAMETERS: readonly Parameter[] = [
  {
    name: 'from',
    in: 'query',
    what: 'Start at the first record at or after this time (Unix ms or ISO 8601)',
  },
  { name: 'to', in: 'query', what: 'Stop before the first record at or after this time' },
  {
    name: 'fromOffset',
    in: 'query',
    what: "First offset, instead of 'from'. Requires a single partition",
    schema: OFFSET,
  },
  {
    name: 'toOffset',
    in: 'query',
    what: "Exclusive end offset, instead of 'to'. Requires a single partition",
    schema: OFFSET,
  },
  { name: 'partitions', in: 'query', what: "'all' (default), or a list like 0,1" },
  {
    name: 'format',
    in: 'query',
    what: "Output format. Defaults to 'ndjson'. 'kafka' requires a single partition",
    schema: { enum: FORMAT_NAMES },
  },
]

const RELAY_RULE: Relayed = {
  parameters: PARAMETERS.map(({ name }) => name),
  headers: [],
  sign: ['stratalog-ranges', ''],
}

/** Returns the export and read plan routes. */
export function archiveRoutes(deps: GatewayDeps, topics: Topics): Route[] {
  const exports = new Exports(deps, topics)
  // Workers are not notified of disconnects, so a shared export counter would leak slots.
  const getExports = (): Exports => (deps.isolated === true ? new Exports(deps, topics) : exports)
  return [
    {
      method: 'GET',
      path: '/v1/archive/{topic}',
      summary: 'Export a range of records as one download',
      parameters: PARAMETERS,
      answers: {
        200: {
          what:
            'The records, partition by partition. Stratalog-Ranges lists the exported offsets, ' +
            'like 0:17-4711. An aborted transfer is incomplete. Stratalog-Cut lists the ' +
            'partitions that stop at the end of the archive because no broker is available.',
          content: {
            [LINES_TYPE]: {
              type: 'string',
              description: 'One JSON record per line, with its partition.',
            },
            'text/csv': { type: 'string', description: 'RFC 4180, with a header line.' },
            [BATCH_TYPE]: { type: 'string', description: 'Whole record batches, magic 2.' },
          },
        },
        416: { what: 'The offset is out of range. The problem states the valid range' },
      },
      handle: async (context) =>
        (await deps.relay?.answer(context, RELAY_RULE)) ?? getExports().answer(context),
    },
    {
      method: 'POST',
      path: '/v1/plans',
      needs: 'nothing',
      summary: 'Get signed URLs to read archived records directly from the bucket',
      body: { [JSON_TYPE]: PLAN_REQUEST },
      answers: {
        200: { what: 'One page of the read plan', content: { [JSON_TYPE]: PLAN } },
        501: { what: 'The gateway has no store, or its store cannot sign URLs' },
      },
      handle: (context) => answerPlan(deps, topics, context),
    },
  ]
}
