// The Topics area of the console.
import type { JSX } from 'preact'
import { href, type AreaProps } from '../app/router.ts'
import { RecordsView } from '../records/records.tsx'
import { Page } from '../ui/index.ts'

/** The views below `#/topics`. */
export function TopicsArea({ path: [topic] }: AreaProps): JSX.Element {
  if (topic === undefined) return <Page title="Topics" />
  return (
    <Page title={topic} crumbs={[{ label: 'Topics', href: href(['topics']) }]}>
      <RecordsView key={topic} topic={topic} />
    </Page>
  )
}
