// The first steps: connecting a client, and loading sample data into an empty cluster.
import type { JSX } from 'preact'
import type { BrokerStatus } from '../../../src/ports/admin/cluster.ts'
import type { Action } from '../app/hooks.ts'
import { useMay } from '../app/rights.ts'
import { href, useParam } from '../app/router.ts'
import { hasLogin } from '../app/session.ts'
import { Button, Card, Code, ErrorNotice, Grid, LinkButton, Segmented } from '../ui/index.ts'
import { snippetsOf } from './snippets.ts'

/** Shows the settings of each common client. Without brokers it shows only HTTP. */
export function Connect({ brokers }: { readonly brokers: readonly BrokerStatus[] }): JSX.Element {
  const listeners = brokers.flatMap(({ listeners }) => listeners)
  const snippets = snippetsOf(listeners, new URL('.', location.href).href, hasLogin())
  const names = Object.keys(snippets)
  const [wanted, setClient] = useParam('client')
  const client = names.find((name) => name === wanted) ?? names[0] ?? ''
  const text = snippets[client] ?? ''
  return (
    <div class="stack">
      {names.length > 1 && (
        <Segmented label="Client" options={names} value={client} onChange={setClient} />
      )}
      <Code text={text} label={`the lines for ${client}`} wrap />
      {text.includes('ca.crt') && (
        <p class="quiet">
          These lines fit a cluster from <code>stratalog secure init</code>. Put in your own files
          and login.
        </p>
      )}
    </div>
  )
}

/** What an empty cluster offers. */
export function Welcome(props: {
  readonly brokers: readonly BrokerStatus[]
  readonly sample: Action<[]>
}): JSX.Element {
  const { run, isBusy, error } = props.sample
  const may = useMay()
  return (
    <Grid>
      <Card title="This cluster has no topics yet">
        {may('create', 'topic', 'sample-orders') ? (
          <>
            <p class="quiet">
              Look around with a small shop's orders, clicks and payments, a schema, a table and a
              group. Their names start with <code class="nowrap">sample-</code>, and you can delete
              them at any time.
            </p>
            <div class="row">
              <Button kind="primary" busy={isBusy} onClick={() => run()}>
                Load sample data
              </Button>
              <LinkButton href={href(['topics'])}>Go to topics</LinkButton>
            </div>
            <ErrorNotice error={error} />
          </>
        ) : (
          <p class="quiet">They appear here once someone creates them.</p>
        )}
      </Card>
      <Card title="Connect a client">
        <Connect brokers={props.brokers} />
      </Card>
    </Grid>
  )
}
