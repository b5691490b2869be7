// The principals of the matrix. For every right, one principal has only that right and another has
// all but that right. Together they show that a request needs exactly the rights in table.ts.
import type { Acl } from '../../../src/security/acl/acl.ts'
import { acl } from '../../security/acl/support.ts'
import { CLIENT_HOST } from './secured.ts'

/** A user, its ACLs and the rights that they should give, such as `Topic.Read`. */
export interface Principal {
  readonly name: string
  readonly acls: readonly Acl[]
  /** The right that sets this principal apart, if there is one. */
  readonly right?: string
  readonly has: (right: string) => boolean
}

/** Indexed by Kafka's code. */
const OPERATIONS = (
  'Unknown Any All Read Write Create Delete Alter Describe ClusterAction DescribeConfigs ' +
  'AlterConfigs IdempotentWrite CreateTokens DescribeTokens'
).split(' ')
const [ALL, DENY, PREFIXED] = [2, 2, 4]
const CONFIGS = 'DescribeConfigs AlterConfigs'

/** The patterns that cover the fixture, with their operations. */
const RESOURCES: readonly (readonly [string, Partial<Acl>, string])[] = [
  [
    'Topic',
    { resourceType: 2, resourceName: 't-', patternType: PREFIXED },
    `Read Write Create Delete Alter Describe ${CONFIGS}`,
  ],
  [
    'Group',
    { resourceType: 3, resourceName: 'g-', patternType: PREFIXED },
    `Read Delete Describe ${CONFIGS}`,
  ],
  [
    'Cluster',
    { resourceType: 4, resourceName: 'kafka-cluster' },
    `Create Delete Alter Describe ClusterAction IdempotentWrite ${CONFIGS}`,
  ],
  [
    'TransactionalId',
    { resourceType: 5, resourceName: 't-', patternType: PREFIXED },
    'Write Describe',
  ],
  ['DelegationToken', { resourceType: 6, resourceName: '*' }, 'Describe'],
  [
    'User',
    { resourceType: 7, resourceName: 'User:a', patternType: PREFIXED },
    'CreateTokens DescribeTokens',
  ],
]

const everything = (principal: string, changes: Partial<Acl> = {}): Acl[] =>
  RESOURCES.map(([, pattern]) => acl({ ...pattern, principal, operation: ALL, ...changes }))

const implied = (right: string): string =>
  right.replace(/\.(Read|Write|Delete|Alter)$/, '.Describe').replace('AlterC', 'DescribeC')

/** Only `admin` owns the fixture's token. No ACL grants that. */
const isGrantable = (right: string): boolean => right !== 'Owner'
const onFixture = (right: string): string => right.replace('AnyTopic', 'Topic')

function pairFor(right: string, rule: Partial<Acl>): Principal[] {
  const [only, allBut] = [`only-${right}`, `all-but-${right}`]
  return [
    {
      name: only,
      right,
      acls: [acl({ ...rule, principal: `User:${only}` })],
      has: (asked) => [right, implied(right)].includes(onFixture(asked)),
    },
    {
      name: allBut,
      right,
      acls: [
        ...everything(`User:${allBut}`),
        acl({ ...rule, principal: `User:${allBut}`, permission: DENY }),
      ],
      has: (asked) => isGrantable(asked) && onFixture(asked) !== right,
    },
  ]
}

/** All authenticated principals. The test adds `member` to the role `everything`. */
export const PRINCIPALS: readonly Principal[] = [
  { name: 'admin', acls: everything('User:admin', { permission: DENY }), has: () => true },
  { name: 'nobody', acls: [], has: () => false },
  { name: 'member', acls: everything('Role:everything', { host: CLIENT_HOST }), has: isGrantable },
  {
    name: 'other-host',
    acls: everything('User:other-host', { host: '10.0.0.2' }),
    has: () => false,
  },
  {
    name: 'other-names',
    acls: everything('User:other-names', { resourceName: 'x' }).filter(
      ({ resourceType }) => resourceType !== 4,
    ),
    has: (right) => right === 'AnyTopic.Write',
  },
  ...RESOURCES.flatMap(([type, pattern, operations]) =>
    operations
      .split(' ')
      .flatMap((name) =>
        pairFor(`${type}.${name}`, { ...pattern, operation: OPERATIONS.indexOf(name) }),
      ),
  ),
]
