// The Overview area of the console.
import type { JSX } from 'preact'
import type { AreaProps } from '../app/router.ts'
import { Page } from '../ui/index.ts'

/** The views below `#/overview`. */
export function OverviewArea(_: AreaProps): JSX.Element {
  return <Page title="Overview" />
}
