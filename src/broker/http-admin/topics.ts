// The handlers of the admin routes of topics.
import type { TopicRoutes } from '../../ports/admin/topics.ts'
import { succeeded, type Area } from './call.ts'

/** The routes of topics. */
export const TOPICS: Area<TopicRoutes> = {
  routes: {
    'POST /v1/admin/topics/{topic}/partitions': async ({ admin, param, body: { count } }) => {
      const [outcome] = await admin.topics.grow([
        { name: param('topic'), count, assignments: null },
      ])
      succeeded(outcome)
    },
  },
}
