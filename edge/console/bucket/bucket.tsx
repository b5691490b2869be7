// The Bucket area of the console.
import type { JSX } from 'preact'
import type { AreaProps } from '../app/router.ts'
import { Page } from '../ui/index.ts'

/** The views below `#/bucket`. */
export function BucketArea(_: AreaProps): JSX.Element {
  return <Page title="Bucket" />
}
