// The parts that the views of groups and transactions share.
import type { JSX } from 'preact'
import type { Gathered, Window } from '../../../src/services/groups/ports/admin.ts'
import { Badge, Notice, PAGE_SIZE, useTableState, type Tone } from '../ui/index.ts'

const TONES: Readonly<Record<string, Tone>> = {
  Stable: 'good',
  Empty: 'neutral',
  Ongoing: 'info',
  Hanging: 'bad',
}

/** The state of a group or a transaction. Any state in between is a warning. */
export function State({ state }: { readonly state: string }): JSX.Element {
  return (
    <Badge dot tone={TONES[state] ?? 'warn'}>
      {state}
    </Badge>
  )
}

/** Returns the page that the view's table shows, as the parameters of a route. */
export function useWindow(): Window {
  return { offset: Math.min((useTableState().page - 1) * PAGE_SIZE, 2 ** 30), limit: PAGE_SIZE }
}

/** Says why a list is incomplete, if it is. */
export function Gaps(props: { readonly list: Gathered; readonly effect: string }): JSX.Element {
  const { isPartial, isCut, missing } = props.list
  return (
    <>
      {isPartial && (
        <Notice tone="warn" title="A coordinator is unavailable">
          {[...missing.map(({ reason }) => reason), props.effect].join(' ')}
        </Notice>
      )}
      {isCut && <Notice title="The list is too long to be shown whole" />}
    </>
  )
}
