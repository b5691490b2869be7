// Describes the admin routes of topics.
import type { Growth, TopicRoutes } from '../../src/ports/admin/topics.ts'
import { about, integer, object, type Descriptions } from './description.ts'

/** The routes of topics. */
export const TOPICS: Descriptions<TopicRoutes> = {
  'POST /v1/admin/topics/{topic}/partitions': {
    summary: 'Add partitions to a topic',
    body: object<Growth>({ count: about('The new total', integer(1)) }),
  },
}
