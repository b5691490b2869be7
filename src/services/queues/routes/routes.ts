// The queue routes and their OpenAPI description. The first request loads handlers.ts.
import type { GatewayDeps } from '../../../../edge/deps.ts'
import { JSON_TYPE } from '../../../../edge/media-types.ts'
import type { Parameter, Route } from '../../../../edge/route.ts'
import { DEAD_COUNT, DEAD_JOBS, RECEIVED, SETTLED, SETTLEMENTS } from './bodies.ts'
import {
  RANGES,
  SUSPECTS,
  handleDeadChange,
  handleDeadJobs,
  handleReceive,
  handleSettle,
} from './handlers.ts'

const PATH = '/v1/topics/{topic}/queues/{group}'

function query(name: keyof typeof RANGES, description: string): Parameter {
  const { min: minimum, max: maximum } = RANGES[name]
  return { name, in: 'query', description, schema: { type: 'integer', minimum, maximum } }
}

const LEASE = query('leaseMs', "Duration of the leases. Defaults to the group's lock duration")
const COUNTED = { description: 'The number of jobs', content: { [JSON_TYPE]: DEAD_COUNT } }
const FAILURES = {
  501: { description: 'The brokers do not support share groups yet' },
  503: { description: 'No broker can serve the queue now. The request is safe to repeat' },
}

/** Returns the queue routes. */
export function queueRoutes(deps: GatewayDeps): Route[] {
  return [
    {
      method: 'POST',
      path: `${PATH}/receive`,
      needs: 'read',
      summary: 'Lease records of a topic for a share group, which is created if necessary',
      parameters: [
        query('limit', 'Maximum number of records. Defaults to 10'),
        query(
          'maxBytes',
          'Maximum size of the records. Defaults to 1 MiB. The first may exceed it',
        ),
        query('waitMs', 'How long to wait if no record is available. Defaults to 0'),
        LEASE,
        {
          name: 'suspects',
          in: 'query',
          description: 'With park, the delivery of a suspect counts only once the worker starts it',
          schema: { type: 'string', enum: SUSPECTS },
        },
      ],
      responses: {
        200: { description: 'The leased records, if any', content: { [JSON_TYPE]: RECEIVED } },
        409: { description: 'The group exists, but is not a share group' },
        ...FAILURES,
      },
      handle: (context) => handleReceive(deps, context),
    },
    {
      method: 'POST',
      path: `${PATH}/settle`,
      // The handler checks the rights, because a fetch quota must not make leases expire.
      needs: 'login',
      summary: 'Acknowledge, release or reject leased records, or extend their leases',
      parameters: [LEASE],
      body: { [JSON_TYPE]: SETTLEMENTS },
      responses: {
        200: { description: 'The outcome of each receipt', content: { [JSON_TYPE]: SETTLED } },
        ...FAILURES,
      },
      handle: (context) => handleSettle(deps, context),
    },
    {
      method: 'GET',
      path: `${PATH}/dead`,
      needs: 'read',
      summary: 'List the jobs that a queue has given up, oldest first',
      parameters: [
        query('limit', 'Maximum number of jobs. Defaults to 100. A page also ends after 1 MiB'),
        query('from', 'The `next` of the previous page'),
      ],
      responses: {
        200: { description: 'A page of dead jobs', content: { [JSON_TYPE]: DEAD_JOBS } },
        ...FAILURES,
      },
      handle: (context) => handleDeadJobs(deps, context),
    },
    {
      method: 'POST',
      path: `${PATH}/dead/retry`,
      needs: 'read',
      summary: 'Send all dead jobs back to this queue. Other consumers do not see them again',
      responses: { 200: COUNTED, ...FAILURES },
      handle: (context) => handleDeadChange(deps, context, 'retry'),
    },
    {
      method: 'POST',
      path: `${PATH}/dead/drop`,
      needs: 'read',
      summary: 'Delete all dead jobs of a queue',
      responses: {
        200: COUNTED,
        409: { description: 'Jobs that were sent back are not settled yet' },
        ...FAILURES,
      },
      handle: (context) => handleDeadChange(deps, context, 'drop'),
    },
  ]
}
