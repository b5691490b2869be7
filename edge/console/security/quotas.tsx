// Lists, sets and removes the quotas of users, client ids and addresses.
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { Entity, EntityQuotas } from '../../../src/ports/admin/security.ts'
import { CONNECTION_RATE, QUOTA_KEYS } from '../../../src/security/quota/quota.ts'
import { useMay } from '../app/rights.ts'
import { Button, ConfirmDialog, FormDialog, Select, TextField } from '../ui/index.ts'
import { cut, formatByteRate } from '../ui/index.ts'
import { isByteRate, limitOf, limitText } from './drafts.ts'
import { List, change } from './list.tsx'

const PATH = '/v1/admin/quotas'
const PARTS = { user: 'User', clientId: 'Client id', ip: 'Address' } as const
const KINDS = [
  ['user', 'A user'],
  ['clientId', 'A client id'],
  ['user clientId', 'A user with a client id'],
  ['ip', 'An IP address'],
] as const

const BYTES = 'Bytes per second, such as 10 MiB.'
const LIMITS = [
  { key: QUOTA_KEYS.produce, label: 'Produce rate', hint: BYTES, unit: '' },
  { key: QUOTA_KEYS.fetch, label: 'Consume rate', hint: BYTES, unit: '' },
  { key: QUOTA_KEYS.request, label: 'Request time', hint: 'Percent of one thread.', unit: '%' },
  { key: CONNECTION_RATE, label: 'New connections', hint: 'Per second.', unit: '/s' },
] as const

function entityText(entity: Entity): string {
  const parts = Object.entries(PARTS).flatMap(([part, label]) => {
    const name = entity[part as keyof Entity]
    if (name === undefined) return []
    return name === null ? `Each ${label.toLowerCase()} by default` : `${label} ${cut(name, 60)}`
  })
  return parts.join(' · ')
}

const limitsOf = ({ limits }: EntityQuotas): JSX.Element => (
  <span class="limits">
    {LIMITS.map(({ key, label, unit }) => {
      const value = limits[key]
      return (
        value !== undefined && (
          <span>
            <span class="quiet">{label}</span>{' '}
            {isByteRate(key) ? formatByteRate(value) : `${value}${unit}`}
          </span>
        )
      )
    })}
  </span>
)

/** The Quotas view. */
export function Quotas(): JSX.Element {
  const mayAlter = useMay()('alterConfigs', 'cluster')
  const [edited, setEdited] = useState<EntityQuotas | 'new' | null>(null)
  const [doomed, setDoomed] = useState<EntityQuotas | null>(null)
  const actions = (row: EntityQuotas): JSX.Element => (
    <>
      <Button kind="quiet" small icon="edit" label="Edit quotas" onClick={() => setEdited(row)} />
      <Button
        kind="quiet"
        small
        icon="trash"
        label="Remove quotas"
        onClick={() => setDoomed(row)}
      />
    </>
  )
  const add = mayAlter && (
    <Button kind="primary" icon="plus" onClick={() => setEdited('new')}>
      Set quotas
    </Button>
  )
  const remove = ({ entity, limits }: EntityQuotas): Promise<void> => {
    const none = Object.fromEntries(Object.keys(limits).map((key) => [key, null]))
    return change(PATH, { json: { entity, limits: none } }, 'Removed the quotas.')
  }
  return (
    <>
      <List<EntityQuotas>
        path={PATH}
        noun="quotas"
        action={add}
        columns={[
          { id: 'entity', label: 'Applies to', cell: (row) => entityText(row.entity) },
          { id: 'limits', label: 'Limits for each broker', grow: true, cell: limitsOf },
          mayAlter && { id: 'actions', label: '', cell: actions },
        ]}
      >
        A quota slows down a client that takes more than its share of a broker.
      </List>
      {edited && (
        <QuotaDialog old={edited === 'new' ? null : edited} onClose={() => setEdited(null)} />
      )}
      {doomed && (
        <ConfirmDialog
          title="Remove quotas"
          action="Remove"
          onSubmit={() => remove(doomed)}
          onClose={() => setDoomed(null)}
        >
          <b>{entityText(doomed.entity)}</b>
          <p>These clients get the next quota that matches them, or none.</p>
        </ConfirmDialog>
      )}
    </>
  )
}

function QuotaDialog(props: { old: EntityQuotas | null; onClose: () => void }): JSX.Element {
  const { old, onClose } = props
  const [kind, setKind] = useState<(typeof KINDS)[number][0]>('user')
  const [texts, setTexts] = useState<Readonly<Record<string, string>>>({})
  const textOf = (key: string): string => texts[key] ?? limitText(key, old?.limits[key])
  const bound = (key: string) => ({
    value: textOf(key),
    onChange: (text: string) => setTexts((all) => ({ ...all, [key]: text })),
  })
  const parts = kind.split(' ') as (keyof Entity)[]
  const entity: Entity =
    old?.entity ?? Object.fromEntries(parts.map((part) => [part, textOf(part).trim() || null]))
  const fields = LIMITS.filter(({ key }) => (key === CONNECTION_RATE) === 'ip' in entity)
  // Only changes are sent, so an empty field never removes a quota that the form did not show.
  const changes = fields
    .map(({ key }) => [key, limitOf(key, textOf(key))] as const)
    .filter(([key, value]) => value !== (old?.limits[key] ?? null))
  const json = { entity, limits: Object.fromEntries(changes) }
  return (
    <FormDialog
      title={old === null ? 'Set quotas' : entityText(entity)}
      action="Save"
      disabled={changes.length === 0 || changes.some(([, value]) => Number.isNaN(value))}
      onSubmit={() => change(PATH, { json }, 'Saved the quotas.')}
      onClose={onClose}
    >
      {old === null && (
        <>
          <Select label="Applies to" options={KINDS} value={kind} onChange={setKind} />
          {parts.map((part) => (
            <TextField
              key={part}
              label={PARTS[part]}
              placeholder="Each without a quota of its own"
              {...bound(part)}
            />
          ))}
        </>
      )}
      {fields.map(({ key, label, hint }) => (
        <TextField
          key={key}
          label={label}
          hint={hint}
          placeholder="Not set"
          error={Number.isNaN(json.limits[key]) ? `Enter an amount above 0. ${hint}` : null}
          {...bound(key)}
        />
      ))}
      <p class="quiet">Each broker enforces a quota separately.</p>
    </FormDialog>
  )
}
