// The Groups area of the console.
import type { JSX } from 'preact'
import type { AreaProps } from '../app/router.ts'
import { Page } from '../ui/index.ts'

/** The views below `#/groups`. */
export function GroupsArea(_: AreaProps): JSX.Element {
  return <Page title="Groups" />
}

/** The views below `#/transactions`. */
export function TransactionsArea(_: AreaProps): JSX.Element {
  return <Page title="Transactions" />
}
