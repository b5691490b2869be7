// The route that searches a topic next to its data, and its OpenAPI description.
import { lazy } from '../../src/flow/lazy.ts'
import type { GatewayDeps } from '../deps.ts'
import { LINES_TYPE } from '../media-types.ts'
import { withDecoding } from '../read/decoding.ts'
import { ISOLATION } from '../read/isolation.ts'
import { query, type Parameter, type Route } from '../route.ts'
import type { TopicCache } from '../topic-cache.ts'
import type { RelayRule } from '../upstream/relay.ts'
import { HITS, PREVIEW_BYTES, SEARCHES_MAX } from './messages.ts'
import type { Searches } from './searches.ts'

const OFFSET = { type: 'integer', minimum: 0 }

const PARAMETERS: readonly Parameter[] = [
  query('text', 'Only records with this text in the key, the value or a header, in any case'),
  query('key', 'Only records with exactly this key'),
  query('header', 'Only records with this header: NAME or NAME=VALUE'),
  query('encoding', "With 'hex', the text, the key and the header's value are bytes", {
    enum: ['text', 'hex'],
  }),
  query('partitions', "'all' (default), or a list like 0,1"),
  query('from', 'Only records with a timestamp at or after this time (Unix ms or ISO 8601)'),
  query('to', 'Only records with a timestamp before this time'),
  query('fromOffset', 'First offset in each partition', OFFSET),
  query('toOffset', 'Exclusive end offset in each partition', OFFSET),
  query('limit', `Maximum number of hits. Defaults to ${HITS.usual}`, {
    type: 'integer',
    minimum: 1,
    maximum: HITS.max,
  }),
  query('resume', "The 'next' of an earlier response to the same search, like 0:17"),
  ISOLATION,
]

const RELAY_RULE: RelayRule = {
  parameters: [...PARAMETERS.map(({ name }) => name), 'decode'],
  headers: [],
  expectedHeader: ['content-type', LINES_TYPE],
}

const LINES =
  'One JSON object per line, with one member. `hit` is a record with its partition, and has ' +
  `isCut if a part exceeds ${PREVIEW_BYTES} bytes. \`progress\` is {next, share, records, bytes, ` +
  'isArchiveEnd}. `skipped` is {partition, from, to, reason}. The last line is `end`, whose ' +
  '`next` is null if the search is complete, or `problem`.'

const code = lazy(() => import('./searches.ts'))

/** Returns the search route. */
export function searchRoutes(deps: GatewayDeps, topics: TopicCache): Route[] {
  let shared: Searches | undefined
  const searches = async (): Promise<Searches> => {
    const { Searches } = await code()
    // Workers are not notified of disconnects, so shared slots would leak.
    return deps.isolated === true ? new Searches(topics) : (shared ??= new Searches(topics))
  }
  return withDecoding(deps, (source) => [
    {
      method: 'GET',
      path: '/v1/topics/{topic}/search',
      needs: 'read',
      summary: 'Search records by key, header or text, and stream the hits',
      parameters: PARAMETERS,
      responses: {
        200: {
          description: 'Hits and progress, partition by partition',
          content: { [LINES_TYPE]: { type: 'string', description: LINES } },
        },
        503: { description: `The gateway runs ${SEARCHES_MAX} searches, or cannot read the topic` },
      },
      handle: async (context) =>
        (await deps.relay?.get(context, RELAY_RULE)) ?? (await searches()).handle(source, context),
    },
  ])
}
