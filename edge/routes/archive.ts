// The routes for those who want years of records at once: an export through the gateway, and a plan
// for reading the bucket without it.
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
  { name: 'from', in: 'query', what: 'From the first record at this time or later on' },
  { name: 'to', in: 'query', what: 'Up to the first record at this time or later, exclusive' },
  { name: 'fromOffset', in: 'query', what: 'Instead, of one partition', schema: OFFSET },
  { name: 'toOffset', in: 'query', what: 'Instead: exclusive', schema: OFFSET },
  { name: 'partitions', in: 'query', what: "'all', or numbers like 0,1" },
  {
    name: 'format',
    in: 'query',
    what: 'kafka is of one partition',
    schema: { enum: FORMAT_NAMES },
  },
]

const RELAYED: Relayed = {
  parameters: PARAMETERS.map(({ name }) => name),
  headers: [],
  sign: ['stratalog-ranges', ''],
}

/** The routes. */
export function archiveRoutes(deps: GatewayDeps, topics: Topics): Route[] {
  const exports = new Exports(deps, topics)
  // Workers do not hear of a client that has gone: what is counted there would never go down.
  const served = (): Exports => (deps.isolated === true ? new Exports(deps, topics) : exports)
  return [
    {
      method: 'GET',
      path: '/v1/archive/{topic}',
      summary: 'All records between two times as one download',
      parameters: PARAMETERS,
      answers: {
        200: {
          what:
            'The records, partition by partition. Stratalog-Ranges tells the offsets that belong ' +
            'to it, like 0:17-4711; a transfer that breaks off is not complete. Stratalog-Cut ' +
            'names partitions that end with the archive, because no broker answers for the rest.',
          content: {
            [LINES_TYPE]: { type: 'string', description: 'A record a line, with its partition.' },
            'text/csv': { type: 'string', description: 'RFC 4180, with a header line.' },
            [BATCH_TYPE]: { type: 'string', description: 'Whole record batches, magic 2.' },
          },
        },
        416: { what: 'There is no such offset; tells those there are' },
      },
      handle: async (context) =>
        (await deps.relay?.answer(context, RELAYED)) ?? served().answer(context),
    },
    {
      method: 'POST',
      path: '/v1/plans',
      needs: 'nothing',
      summary: 'Where archived records lie in the bucket, with URLs that read them',
      body: { [JSON_TYPE]: PLAN_REQUEST },
      answers: {
        200: { what: 'The parts of the archive', content: { [JSON_TYPE]: PLAN } },
        501: { what: 'There is no store here, or it cannot sign URLs' },
      },
      handle: (context) => answerPlan(deps, topics, context),
    },
  ]
}
