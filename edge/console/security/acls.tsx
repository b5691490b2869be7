// Lists, filters, adds and deletes ACLs.
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { Rule } from '../../../src/ports/admin/security.ts'
import { useDebounced } from '../app/hooks.ts'
import { useMay } from '../app/rights.ts'
import { useChoice, useParam } from '../app/router.ts'
import { Badge, Button, Checkbox, ConfirmDialog, Facts, FormDialog, Notice } from '../ui/index.ts'
import { Segmented, Select, TextField, cut, plural } from '../ui/index.ts'
import { OPERATIONS, rulesOf, type AclDraft } from './drafts.ts'
import { AUTHORIZER, List, PrincipalFilter, change, setFilters } from './list.tsx'

const PATH = '/v1/admin/acls'
const KINDS = Object.keys(OPERATIONS) as AclDraft['kind'][]
/** The ACLs of subjects are those of topics. */
const TYPES = KINDS.filter((kind) => kind !== 'Subject')
const PERMISSIONS = ['Allow', 'Deny'] as const

const principalCell = ({ principal }: Rule): JSX.Element => (
  <span title={principal}>{cut(principal, 48)}</span>
)

const effectOf = ({ permission, operation }: Rule): JSX.Element => (
  <>
    <Badge tone={permission === 'Deny' ? 'bad' : 'good'}>{permission}</Badge> {operation}
  </>
)

const resourceOf = ({ resourceType, resourceName, patternType, host }: Rule): JSX.Element => (
  <>
    <span class="quiet">
      {resourceType}
      {patternType === 'Prefixed' && ' prefix'}
    </span>{' '}
    {resourceType !== 'Cluster' && <span class="mono">{cut(resourceName)}</span>}{' '}
    {host !== '*' && <Badge>from {cut(host, 45)}</Badge>}
  </>
)

/** The ACLs view. */
export function Acls(): JSX.Element {
  const mayAlter = useMay()('alter', 'cluster')
  const [principal] = useParam('principal')
  const [resource] = useParam('resource')
  const covered = useDebounced(resource)
  const [resourceType] = useChoice('type', ['', ...TYPES])
  const [permission] = useChoice('permission', ['', ...PERMISSIONS])
  const [isAdding, setAdding] = useState(false)
  const [doomed, setDoomed] = useState<Rule | null>(null)
  const filters = (
    <>
      <TextField
        bare
        label="A name that the ACL covers"
        placeholder="Covers the name"
        value={resource}
        onChange={(name) => setFilters({ resource: name })}
      />
      <Select
        bare
        label="Resource type"
        options={[['', 'All resources'], ...TYPES]}
        value={resourceType}
        onChange={(type) => setFilters({ type })}
      />
      <Segmented
        label="Permission"
        options={[['', 'All'], ...PERMISSIONS]}
        value={permission}
        onChange={(value) => setFilters({ permission: value })}
      />
      <PrincipalFilter />
    </>
  )
  const add = mayAlter && (
    <Button kind="primary" icon="plus" onClick={() => setAdding(true)}>
      Add ACLs
    </Button>
  )
  const remove = (rule: Rule): JSX.Element => (
    <Button kind="quiet" small icon="trash" label="Delete ACL" onClick={() => setDoomed(rule)} />
  )
  return (
    <>
      <List<Rule>
        path={PATH}
        noun="ACLs"
        feature={AUTHORIZER}
        query={{ principal, resource: covered, resourceType, permission }}
        filters={filters}
        action={add}
        columns={[
          { id: 'principal', label: 'Principal', cell: principalCell },
          { id: 'operation', label: 'Operation', cell: effectOf },
          { id: 'resource', label: 'Resource', grow: true, cell: resourceOf },
          mayAlter && { id: 'actions', label: '', cell: remove },
        ]}
      >
        An ACL allows or denies an operation on a resource. Super users need none.
      </List>
      {isAdding && <AddDialog principal={principal} onClose={() => setAdding(false)} />}
      {doomed && (
        <ConfirmDialog
          title="Delete this ACL"
          action="Delete"
          onSubmit={() =>
            change(`${PATH}/delete`, { json: { acls: [doomed] } }, 'Deleted the ACL.')
          }
          onClose={() => setDoomed(null)}
        >
          <Facts
            facts={[
              ['Principal', doomed.principal],
              ['Operation', effectOf(doomed)],
              ['Resource', resourceOf(doomed)],
            ]}
          />
          <p class="quiet">The change applies at once, also to open connections.</p>
        </ConfirmDialog>
      )}
    </>
  )
}

function AddDialog(props: { principal: string; onClose: () => void }): JSX.Element {
  const [draft, setDraft] = useState<AclDraft>({
    principal: props.principal,
    permission: 'Allow',
    kind: 'Topic',
    name: '',
    operations: [],
    host: '',
  })
  const update = (changes: Partial<AclDraft>): void => setDraft((old) => ({ ...old, ...changes }))
  const bound = (field: 'principal' | 'permission' | 'name' | 'host') => ({
    value: draft[field],
    onChange: (value: string) => update({ [field]: value }),
  })
  const { kind, operations } = draft
  const acls = rulesOf(draft)
  const hasAll = operations.includes('All')
  const toggle = (operation: string) => (isOn: boolean) =>
    update({
      operations: isOn ? [...operations, operation] : operations.filter((one) => one !== operation),
    })
  const isPowerful =
    kind === 'Cluster' && draft.permission === 'Allow' && (hasAll || operations.includes('Alter'))
  return (
    <FormDialog
      title="Add ACLs"
      action={acls.length === 0 ? 'Add' : `Add ${plural(acls.length, 'ACL')}`}
      disabled={acls.length === 0}
      onSubmit={() => change(PATH, { json: { acls } }, `Added ${plural(acls.length, 'ACL')}.`)}
      onClose={props.onClose}
    >
      <TextField
        label="Principal"
        required
        hint="A user such as alice, a role such as Role:readers, or * for everyone."
        {...bound('principal')}
      />
      <div class="pair">
        <Select label="Permission" options={PERMISSIONS} {...bound('permission')} />
        <Select
          label="Resource"
          options={KINDS}
          value={kind}
          onChange={(value) => update({ kind: value, operations: [] })}
        />
      </div>
      {kind !== 'Cluster' && (
        <TextField
          label="Name"
          required
          mono
          hint="End it with * for a prefix. A lone * covers all names."
          {...bound('name')}
        />
      )}
      <fieldset class="choices">
        <legend>Operations</legend>
        {[...OPERATIONS[kind], 'All'].map((operation) => (
          <Checkbox
            key={operation}
            label={operation}
            disabled={hasAll && operation !== 'All'}
            value={hasAll || operations.includes(operation)}
            onChange={toggle(operation)}
          />
        ))}
      </fieldset>
      <TextField label="Client address" mono placeholder="Any" {...bound('host')} />
      {isPowerful && <Notice tone="warn">Alter on the cluster can grant every other right.</Notice>}
    </FormDialog>
  )
}
