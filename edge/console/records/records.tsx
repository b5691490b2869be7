// The records of one topic, a tab of the topic's page.
import type { JSX } from 'preact'
import { Empty } from '../ui/index.ts'

/** The view at `#/topics/{topic}/records`. */
export function RecordsView({ topic }: { readonly topic: string }): JSX.Element {
  return <Empty title={`Records of ${topic}`} />
}
