// Lists, creates and deletes users, and changes their passwords.
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { hex } from '../../../src/base/bytes.ts'
import { PASSWORD_LENGTH_MIN, type User } from '../../../src/ports/admin/security.ts'
import { AUDIT_TOPIC } from '../../../src/security/audit/audit-event.ts'
import { userPrincipal } from '../../../src/security/identity.ts'
import { request, url } from '../app/api.ts'
import { useMay } from '../app/rights.ts'
import { href } from '../app/router.ts'
import { followPassword, useSession } from '../app/session.ts'
import { Badge, Button, ConfirmDialog, Copy, FormDialog, TextField } from '../ui/index.ts'
import { cut } from '../ui/index.ts'
import { List, change, report } from './list.tsx'

/** The Users view. */
export function Users(): JSX.Element {
  const may = useMay()
  const self = useSession()?.principal
  const [dialog, setDialog] = useState<{ kind: 'password' | 'delete'; user: string | null }>()
  const close = (): void => setDialog(undefined)
  const mayAlter = may('alter', 'cluster')
  const named = ({ name, isSuperUser }: User): JSX.Element => (
    <span class="row">
      <span class="principal">{cut(name, 80)}</span>
      {isSuperUser && <Badge tone="info">Super user</Badge>}
      {userPrincipal(name) === self && <Badge>You</Badge>}
    </span>
  )
  const links = ({ name }: User): JSX.Element => {
    const principal = userPrincipal(name)
    return (
      <span class="links">
        <a href={href(['security', 'acls'], { principal })}>ACLs</a>
        <a href={href(['security', 'roles'], { search: principal })}>Roles</a>
        {may('read', 'topic', AUDIT_TOPIC) && (
          <a href={href(['security', 'audit'], { principal })}>Activity</a>
        )}
      </span>
    )
  }
  const actions = ({ name: user }: User): JSX.Element => (
    <>
      <Button
        kind="quiet"
        small
        icon="lock"
        label={`Change the password of ${user}`}
        onClick={() => setDialog({ kind: 'password', user })}
      />
      <Button
        kind="quiet"
        small
        icon="trash"
        label={`Delete ${user}`}
        disabled={userPrincipal(user) === self}
        onClick={() => setDialog({ kind: 'delete', user })}
      />
    </>
  )
  const create = mayAlter && (
    <Button kind="primary" icon="plus" onClick={() => setDialog({ kind: 'password', user: null })}>
      Create user
    </Button>
  )
  const user = dialog?.user ?? ''
  return (
    <>
      <List<User>
        path="/v1/admin/users"
        noun="users"
        action={create}
        columns={[
          { id: 'name', label: 'Name', cell: named },
          {
            id: 'mechanisms',
            label: 'Mechanisms',
            optional: true,
            cell: ({ mechanisms }) => <span class="quiet">{mechanisms.join(', ')}</span>,
          },
          { id: 'links', label: 'Related', optional: true, cell: links },
          mayAlter && { id: 'actions', label: '', cell: actions },
        ]}
      >
        A user logs in with a password. Clients with a certificate, key or token are not listed.
      </List>
      {dialog?.kind === 'password' && <PasswordDialog user={dialog.user} onClose={close} />}
      {dialog?.kind === 'delete' && (
        <ConfirmDialog
          title={`Delete ${user}`}
          action="Delete user"
          name={user}
          onClose={close}
          onSubmit={() => remove(user)}
        >
          <p>
            All access of the user ends now, also with open connections, tokens and certificates.
            ACLs and roles stay, and apply to a new user of this name.
          </p>
        </ConfirmDialog>
      )}
    </>
  )
}

const remove = (user: string): Promise<void> =>
  change(url`/v1/admin/users/${user}`, { method: 'DELETE' }, `Deleted ${user}.`)

/** Creates a user if `user` is null. */
function PasswordDialog(props: { user: string | null; onClose: () => void }): JSX.Element {
  const { user, onClose } = props
  const [name, setName] = useState('')
  // A random password that is submitted without being copied would lock its owner out.
  const isOwn = useSession()?.principal === userPrincipal(user ?? '')
  const [password, setPassword] = useState(() =>
    isOwn ? '' : hex(crypto.getRandomValues(new Uint8Array(16))),
  )
  const isShort = password.length < PASSWORD_LENGTH_MIN
  const submit = async (): Promise<void> => {
    if (user === null)
      return change('/v1/admin/users', { json: { name, password } }, `Created ${name}.`)
    const path = url`/v1/admin/users/${user}/password`
    const response = await request(path, { method: 'PUT', json: { password } })
    followPassword(user, password)
    report(response, `Changed the password of ${user}.`)
  }
  return (
    <FormDialog
      title={user === null ? 'Create user' : `Change the password of ${user}`}
      action={user === null ? 'Create' : 'Change password'}
      disabled={isShort}
      onSubmit={submit}
      onClose={onClose}
    >
      {user === null && <TextField label="Name" required value={name} onChange={setName} />}
      <TextField
        label="New password"
        mono
        value={password}
        onChange={setPassword}
        error={
          isShort && password !== '' ? `Use at least ${PASSWORD_LENGTH_MIN} characters.` : null
        }
        hint="Copy it now. It cannot be shown again."
      />
      <div>
        <Copy text={password}>Copy password</Copy>
      </div>
    </FormDialog>
  )
}
