// The settings of authorization. They are static, so the right to alter settings cannot be used to
// gain other rights. All brokers of a cluster need the same values.
import type { AccessPolicy } from '../../security/acl/authorizer.ts'
import { rowsOf } from '../setting.ts'
import type { SettingReader, SettingTable } from './table.ts'

const AUTHORIZER = 'authorizer.class.name'
const SUPER_USERS = 'super.users'
const ALLOW_EVERYONE = 'allow.everyone.if.no.acl.found'

/** The names of Kafka's own authorizers. All select the built-in one. */
const CLASS_NAMES = [
  'StandardAuthorizer',
  'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'kafka.security.authorizer.AclAuthorizer',
]

const checkClass = (text: string): string | null =>
  text === '' || CLASS_NAMES.includes(text)
    ? null
    : 'it must be StandardAuthorizer or empty, because the broker cannot load Java classes'

/** Semicolons separate the principals, because the subject of a certificate contains commas. */
const principalsOf = (text: string): string[] =>
  text
    .split(';')
    .map((item) => item.trim())
    .filter((item) => item !== '')

function checkSuperUsers(text: string): string | null {
  const isUser = (item: string): boolean => /^User:(?!\*$)./.test(item) && !/[,\s]User:/.test(item)
  return principalsOf(text).every(isUser)
    ? null
    : 'it must list single users separated by semicolons, such as User:alice;User:bob'
}

/** Returns the authorization settings. */
export const accessPolicy = (read: SettingReader): AccessPolicy => ({
  isEnabled: (read.text(AUTHORIZER) ?? '') !== '',
  superUsers: principalsOf(read.text(SUPER_USERS) ?? ''),
  allowsIfNoAcl: read.boolean(ALLOW_EVERYONE),
})

/** The settings of authorization. */
export const AUTHORIZATION_TABLE: SettingTable = {
  settings: [
    rowsOf('string')(AUTHORIZER, '', 'StandardAuthorizer enforces ACLs. Empty allows everything.', {
      check: checkClass,
    }),
    rowsOf('string')(SUPER_USERS, '', 'Principals that bypass all ACLs, separated by semicolons.', {
      check: checkSuperUsers,
    }),
    rowsOf('boolean')(
      ALLOW_EVERYONE,
      'false',
      'Allows everything on a resource that no ACL covers.',
    ),
  ],
}
