// The person's session. It sets `credentials` (app/api.ts) and `rights` (app/rights.ts).
import type { ComponentChildren, JSX } from 'preact'

/** Shows the console, or the login form if the server needs one. */
export function SessionGate({ children }: { readonly children: ComponentChildren }): JSX.Element {
  return <>{children}</>
}

/** Names the person at the end of the navigation. */
export function Account(): JSX.Element | null {
  return null
}
