// The settings of queues. Those of a single queue are in config/resources/group-settings.ts.
import { ROWS, type Setting } from '../../config/setting.ts'

const { string, long } = ROWS

/** The topic settings. */
export const QUEUE_SETTINGS: readonly Setting[] = [
  string('queue.topic', '', 'The topic whose dead jobs this one holds. Only brokers set it.'),
  long('queue.retry.offset', 0, 'Dead jobs below it were sent back. Only brokers set it.', {
    min: 0,
  }),
]
