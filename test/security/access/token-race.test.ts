// A request for a delegation token can reach the controller after the revocation of its login.
import { expect, test } from 'vitest'
import type { ClusterImage } from '../../../src/cluster/image.ts'
import { BARRED, endingRecords } from '../../../src/cluster/security/revoked.ts'
import { applySecurity, NO_SECURITY } from '../../../src/cluster/security/security-image.ts'
import { createToken } from '../../../src/cluster/security/tokens.ts'

const TIMES = { issueMs: 0, expiryMs: 1, maxMs: 1 }
const TOKEN = {
  tokenId: 't',
  owner: 'User:ann',
  requester: 'User:ann',
  renewers: ['Key:1'],
  ...TIMES,
}

test.each([
  ['User:ann', 0],
  ['Key:1', 0],
  ['Certificate:ann', 0],
  ['Certificate:bob', 1],
])("after the revocation of %s, Ann's certificate gets %i tokens", (subject, count) => {
  const records = endingRecords(NO_SECURITY, new Set([subject]), BARRED)
  const image = { security: records.reduce(applySecurity, NO_SECURITY) } as ClusterImage
  expect(createToken(image, TOKEN).entries).toHaveLength(count)
})
