// The Security area of the console.
import type { JSX } from 'preact'
import type { AreaProps } from '../app/router.ts'
import { Page } from '../ui/index.ts'

/** The views below `#/security`. */
export function SecurityArea(_: AreaProps): JSX.Element {
  return <Page title="Security" />
}
