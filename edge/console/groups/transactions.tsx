// The open transactions of the cluster, and their abort.
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type {
  TransactionList,
  TransactionRow,
} from '../../../src/services/transactions/ports/admin.ts'
import { api } from '../app/api.ts'
import { POLL_MS, useApi } from '../app/hooks.ts'
import { Button, Checkbox, ConfirmDialog, Empty, Facts, Loaded, Notice, Page } from '../ui/index.ts'
import { Table, cut, formatDuration, formatNumber, toast, type Column } from '../ui/index.ts'
import { Gaps, State, useWindow } from './parts.tsx'
import { placesText } from './ranges.ts'

const PATH = '/v1/admin/transactions'

const nameOf = (row: TransactionRow): string =>
  cut(row.transactionalId ?? `Hanging, of producer ${row.producerId}`)

function partitionsOf({ partitions, partitionCount }: TransactionRow): JSX.Element {
  const rest = partitionCount - partitions.length
  return (
    <span class="partition-list">
      {cut(placesText(partitions), 400) || '–'}
      {rest > 0 && ` and ${formatNumber(rest)} more`}
    </span>
  )
}

const COLUMNS: readonly Column<TransactionRow>[] = [
  { id: 'id', label: 'Transactional id', grow: true, cell: nameOf },
  { id: 'partitions', label: 'Partitions', optional: true, grow: true, cell: partitionsOf },
  { id: 'state', label: 'State', optional: true, cell: ({ state }) => <State state={state} /> },
  {
    id: 'producer',
    label: 'Producer / epoch',
    numeric: true,
    optional: true,
    cell: ({ producerId, producerEpoch }) => `${producerId} / ${producerEpoch}`,
  },
  { id: 'age', label: 'Age', numeric: true, cell: ({ ageMs }) => formatDuration(ageMs) },
  {
    id: 'timeout',
    label: 'Timeout',
    numeric: true,
    optional: true,
    cell: ({ timeoutMs }) => formatDuration(timeoutMs),
  },
]

/** The view at `#/transactions`. */
export function TransactionsArea(): JSX.Element {
  const list = useApi<TransactionList>(PATH, {
    query: { ...useWindow() },
    everyMs: POLL_MS,
    keep: true,
  })
  const [chosen, choose] = useState<TransactionRow | null>(null)
  const abort: Column<TransactionRow> = {
    id: 'abort',
    label: '',
    cell: (row) =>
      row.abort && (
        <Button small onClick={() => choose(row)}>
          Abort
        </Button>
      ),
  }
  return (
    <Page
      title="Transactions"
      description="An open transaction holds back the read_committed consumers of its partitions."
    >
      <Loaded resource={list}>
        {(data) => (
          <>
            <Gaps list={data} effect="Its transactions are shown as hanging until it is back." />
            <Table
              label="Open transactions"
              columns={data.transactions.some((row) => row.abort) ? [...COLUMNS, abort] : COLUMNS}
              rows={data.transactions}
              total={data.total}
              rowKey={(row) =>
                row.transactionalId ?? JSON.stringify([row.producerId, row.partitions])
              }
              empty={<Empty icon="transaction" title="No open transactions to show" />}
            />
          </>
        )}
      </Loaded>
      {chosen && (
        <Abort
          row={chosen}
          isUnsure={list.data?.isPartial === true}
          onDone={list.reload}
          onClose={() => choose(null)}
        />
      )}
    </Page>
  )
}

function Abort(props: {
  row: TransactionRow
  isUnsure: boolean
  onDone: () => void
  onClose: () => void
}): JSX.Element {
  const { row, onDone, onClose } = props
  const isHanging = row.state === 'Hanging'
  const needsForce = isHanging && props.isUnsure
  const [force, setForce] = useState(false)
  const submit = async (): Promise<void> => {
    const json = { ...row.abort, ...(force && { force }) }
    await api(`${PATH}/${isHanging ? 'abort-hanging' : 'abort'}`, { method: 'POST', json }).finally(
      onDone,
    )
    toast('Aborted the transaction.')
  }
  return (
    <ConfirmDialog
      title="Abort the transaction"
      action="Abort transaction"
      disabled={needsForce && !force}
      onSubmit={submit}
      onClose={onClose}
    >
      <Facts
        facts={[
          ['Transaction', nameOf(row)],
          ['Partitions', partitionsOf(row)],
          [isHanging ? 'Last write' : 'Began', `${formatDuration(row.ageMs)} ago`],
        ]}
      />
      <p>
        {isHanging
          ? 'No coordinator knows it. The abort discards its records in this partition only.'
          : 'The abort discards all its records and offsets, and its producer must restart.'}
      </p>
      {needsForce && (
        <>
          <Notice tone="warn" title="It may not be hanging">
            A coordinator is unavailable. If it has committed this transaction, the abort tears it:
            other partitions keep their records.
          </Notice>
          <Checkbox label="Abort it anyway" value={force} onChange={setForce} />
        </>
      )}
    </ConfirmDialog>
  )
}
