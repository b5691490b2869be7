// The Security area of the console. It offers the views that the person may see.
import type { JSX } from 'preact'
import { AUDIT_TOPIC } from '../../../src/security/audit/audit-event.ts'
import { useMay, type May } from '../app/rights.ts'
import { href, type AreaProps } from '../app/router.ts'
import { useSession } from '../app/session.ts'
import { Code, NotFound, Notice, Page, Tabs } from '../ui/index.ts'
import { Acls } from './acls.tsx'
import { Audit } from './audit.tsx'
import { Quotas } from './quotas.tsx'
import { Roles } from './roles.tsx'
import { Users } from './users.tsx'

const describes = (may: May): boolean => may('describe', 'cluster')
const listsQuotas = (may: May): boolean => may('describeConfigs', 'cluster')
const readsAudit = (may: May): boolean => may('read', 'topic', AUDIT_TOPIC)

const TABS = [
  { id: 'users', label: 'Users', View: Users, isOffered: describes },
  { id: 'roles', label: 'Roles', View: Roles, isOffered: describes },
  { id: 'acls', label: 'ACLs', View: Acls, isOffered: describes },
  { id: 'quotas', label: 'Quotas', View: Quotas, isOffered: listsQuotas },
  { id: 'audit', label: 'Audit log', View: Audit, isOffered: readsAudit },
] as const

const SECURE = `stratalog secure init --broker 127.0.0.1:9092
stratalog start --config secure/broker-1/stratalog.yaml`

/** Whether the person may see any view of the area. */
export const offersSecurity = (may: May): boolean => TABS.some(({ isOffered }) => isOffered(may))

/** The views below `#/security`. */
export function SecurityArea({ path: [id] }: AreaProps): JSX.Element {
  const may = useMay()
  const isOpen = useSession()?.principal === null
  const offered = TABS.filter((tab) => tab.id === id || tab.isOffered(may))
  const current = id === undefined ? (offered[0] ?? TABS[0]) : TABS.find((tab) => tab.id === id)
  if (current === undefined) return <NotFound />
  const tabs = offered.map((tab) => ({ ...tab, href: href(['security', tab.id]) }))
  return (
    <Page title="Security">
      {isOpen && (
        <Notice tone="warn" title="Security is off">
          <div class="stack">
            <p>
              Anyone who reaches this server may do everything. These commands start a broker with
              TLS, passwords, ACLs and an audit log.
            </p>
            <Code text={SECURE} label="commands" />
          </div>
        </Notice>
      )}
      <Tabs tabs={tabs} current={current.id} />
      <current.View />
    </Page>
  )
}
