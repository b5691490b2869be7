// Tests the storage of security metadata: records, snapshots, the feature level and the bucket.
import { expect, test } from 'vitest'
import { must } from '../../src/base/assert.ts'
import { FormatError } from '../../src/base/errors.ts'
import {
  SECURITY_FEATURE,
  featureFault,
  withSecurityLevel,
} from '../../src/cluster/decide/features.ts'
import type { ClusterImage } from '../../src/cluster/image.ts'
import { decodeEntry, encodeEntry } from '../../src/cluster/records.ts'
import { securityRecords } from '../../src/cluster/security/security-image.ts'
import type { SecurityRecord } from '../../src/cluster/security/security-records.ts'
import { redactRecord } from '../../src/cluster/security/security-records.ts'
import { atOnce } from '../../src/base/slices.ts'
import { decodeSnapshot, encodeBucketSnapshot, encodeSnapshot } from '../../src/cluster/snapshot.ts'
import * as scram from '../../src/wire/messages/51-alter-user-scram-credentials.ts'
import { SimCluster } from '../simulator/cluster.ts'
import { restoreTo } from '../simulator/restored.ts'
import { cluster, fold } from './support.ts'

const acl = {
  resourceType: 2,
  resourceName: 'é',
  patternType: 4,
  principal: 'User:a',
  host: '*',
  operation: 3,
  permission: 2,
}
const member = { role: 'r', principal: 'User:a', isMember: true }
const quota = { entity: { user: null }, key: 'request_percentage', value: 0.5 }
const user = { user: '\ufeffa', mechanism: 'SCRAM-SHA-256' }
const RECORDS: readonly SecurityRecord[] = [
  { kind: 'acl', acl, isPresent: true },
  { kind: 'roleMember', ...member },
  {
    kind: 'credential',
    ...user,
    credential: { salt: 'SECRET1', iterations: 4096, storedKey: 'SECRET2', serverKey: 'SECRET3' },
  },
  { kind: 'secret', name: 'n', value: 'SECRET4' },
  {
    kind: 'token',
    token: {
      tokenId: 't',
      owner: 'User:a',
      requester: 'User:b',
      renewers: ['User:c'],
      issueMs: 1,
      expiryMs: 2,
      maxMs: 3,
    },
  },
  { kind: 'quota', ...quota },
]
const REMOVALS: readonly SecurityRecord[] = [
  { kind: 'acl', acl, isPresent: false },
  { kind: 'roleMember', ...member, isMember: false },
  { kind: 'credential', ...user, credential: null },
  { kind: 'secret', name: 'n', value: null },
  { kind: 'removeToken', tokenId: 't' },
  { kind: 'quota', ...quota, value: null },
]
const IN_BUCKET = RECORDS.filter(({ kind }) => ['acl', 'roleMember', 'quota'].includes(kind))

const recordsOf = (image: ClusterImage): SecurityRecord[] => [...securityRecords(image.security)]

test('Security records have a stable encoding, and truncated ones are refused', async () => {
  const records = [...RECORDS, ...REMOVALS]
  expect(decodeEntry(encodeEntry(records))).toStrictEqual(records)
  const encoded = records.map((record) => Buffer.from(encodeEntry([record])))
  await expect(encoded.map((bytes) => `${bytes.toString('hex')}\n`).join('')).toMatchFileSnapshot(
    '../golden/cluster/security-records.txt',
  )
  for (const bytes of encoded) {
    for (let end = 1; end < bytes.length; end++) {
      expect(() => decodeEntry(Uint8Array.of(end - 1, ...bytes.subarray(1, end)))).toThrow(
        FormatError,
      )
    }
  }
})

test('A Raft snapshot has all records, and neither a bucket nor a dump has secrets', () => {
  const image = fold(cluster(1), [RECORDS])
  expect(recordsOf(decodeSnapshot(encodeSnapshot(image)))).toEqual(RECORDS)
  expect(recordsOf(decodeSnapshot(atOnce(encodeBucketSnapshot(image))))).toEqual(IN_BUCKET)
  expect(JSON.stringify(RECORDS.map(redactRecord))).not.toContain('SECRET')
  expect(recordsOf(fold(image, [REMOVALS]))).toEqual([])
  expect(fold(image, [[SECURITY_FEATURE]]).security).toBe(image.security)
  expect(fold(image, [REMOVALS.slice(1)]).security.acls).toBe(image.security.acls)
})

test('The first security record needs and finalizes level 2', () => {
  const supporting = (max: number) => [{ name: SECURITY_FEATURE.name, min: 1, max }]
  const brokers = (...levels: number[]) =>
    fold(cluster(levels.length), [
      levels.map((max, at) => ({
        kind: 'brokerDetails',
        id: at + 1,
        internal: null,
        http: null,
        features: supporting(max),
      })),
    ])
  const decision = { entries: [RECORDS], result: null }
  expect(() => withSecurityLevel(brokers(2, 1), decision, true)).toThrow('broker 2 supports')
  expect(() => withSecurityLevel(brokers(2, 2), decision, false)).toThrow('finalize')
  for (const image of [cluster(1), brokers(2, 2)]) {
    expect(withSecurityLevel(image, { ...decision, entries: [] }, true).entries).toEqual([])
    const after = fold(image, withSecurityLevel(image, decision, true).entries)
    expect(featureFault(after, supporting(1))).toContain('upgrade this broker')
  }
})

test('A restore one second after a change has ACLs, roles and quotas, but no users', () =>
  SimCluster.run({}, async (c) => {
    await c.client.produce(
      await c.client.createTopic('orders', { configs: { 'remote.storage.enable': 'true' } }),
      ['a'],
    )
    await c.sleep(5000)
    const { member: node } = must(
      c.running.find(({ broker }) => !broker.member.isController),
      'A follower',
    ).broker
    const secret = new Uint8Array(32).fill(1)
    await c.client.call(
      1,
      {
        request: scram.alterUserScramCredentialsRequest,
        response: scram.alterUserScramCredentialsResponse,
      },
      0,
      {
        upsertions: [
          { name: 'bob', mechanism: 1, iterations: 4096, salt: secret, saltedPassword: secret },
        ],
      },
    )
    await node.controller.createAcls([acl])
    await node.controller.alterRoles([member])
    await node.controller.alterQuotas(
      [{ entity: quota.entity, ops: [{ ...quota, remove: false }] }],
      false,
    )
    // This leaves a marker without a salt, as the initial credentials of earlier versions did.
    await node.controller.seedCredentials([{ ...user, id: 'line', credential: null }], 'decoy')
    expect(node.image().security.credentials.size).toBe(1)
    await c.sleep(1000)
    for (const machine of c.machines) machine.wipe()
    const restored = c.addMachine()
    const { warnings } = await restoreTo(c, restored)
    await restored.start()
    const image = restored.broker.member.image()
    expect(recordsOf(image)).toEqual(IN_BUCKET)
    expect(image.state.features.get(SECURITY_FEATURE.name)).toBe(2)
    expect(warnings.join()).toContain('no SCRAM users')
    expect(warnings.join()).toContain('apply again, even if they were changed')
  }))
