// Lists the members of roles, and adds and removes them. A role gets its rights in the ACLs view.
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { RoleMember } from '../../../src/ports/admin/security.ts'
import { ROLE_PREFIX } from '../../../src/security/acl/acl.ts'
import { useMay } from '../app/rights.ts'
import { href } from '../app/router.ts'
import { Button, ConfirmDialog, FormDialog, TextField, cut } from '../ui/index.ts'
import { principalOf } from './drafts.ts'
import { AUTHORIZER, List, change } from './list.tsx'

const PATH = '/v1/admin/roles'

function setMember(member: RoleMember, isMember: boolean): Promise<void> {
  const done = `${member.principal} is ${isMember ? 'now' : 'no longer'} in ${member.role}.`
  return change(PATH, { json: { ...member, isMember } }, done)
}

/** The Roles view. */
export function Roles(): JSX.Element {
  const mayAlter = useMay()('alter', 'cluster')
  const [isAdding, setAdding] = useState(false)
  const [leaving, setLeaving] = useState<RoleMember | null>(null)
  const remove = (member: RoleMember): JSX.Element => (
    <Button
      kind="quiet"
      small
      icon="trash"
      label={`Remove ${cut(member.principal)} from ${member.role}`}
      onClick={() => setLeaving(member)}
    />
  )
  const add = mayAlter && (
    <Button kind="primary" icon="plus" onClick={() => setAdding(true)}>
      Assign role
    </Button>
  )
  return (
    <>
      <List<RoleMember>
        path={PATH}
        noun="role members"
        feature={AUTHORIZER}
        action={add}
        columns={[
          {
            id: 'role',
            label: 'Role',
            cell: ({ role }) => (
              <a href={href(['security', 'acls'], { principal: ROLE_PREFIX + role })}>
                {cut(role, 60)}
              </a>
            ),
          },
          { id: 'member', label: 'Member', grow: true, cell: ({ principal }) => cut(principal) },
          mayAlter && { id: 'actions', label: '', cell: remove },
        ]}
      >
        A role is a named set of ACLs. Its members get all of them.
      </List>
      {isAdding && <AssignDialog onClose={() => setAdding(false)} />}
      {leaving && (
        <ConfirmDialog
          title="Remove member"
          action="Remove"
          onSubmit={() => setMember(leaving, false)}
          onClose={() => setLeaving(null)}
        >
          <p>
            The ACLs of <b>{leaving.role}</b>, including its denies, stop applying to{' '}
            <b>{cut(leaving.principal)}</b> at once.
          </p>
        </ConfirmDialog>
      )}
    </>
  )
}

function AssignDialog({ onClose }: { readonly onClose: () => void }): JSX.Element {
  const [role, setRole] = useState('')
  const [user, setUser] = useState('')
  const member = { role: role.trim().replace(/^Role:/, ''), principal: principalOf(user) }
  return (
    <FormDialog
      title="Assign role"
      action="Assign"
      onSubmit={() => setMember(member, true)}
      onClose={onClose}
    >
      <TextField
        label="Role"
        required
        hint={`A new name creates the role. ACLs name it as Role:${member.role || 'NAME'}.`}
        value={role}
        onChange={setRole}
      />
      <TextField label="User" required value={user} onChange={setUser} />
    </FormDialog>
  )
}
