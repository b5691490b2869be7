// Tests that each provider's out-of-space error is reported as a full store, not a busy one.
import { expect, test } from 'vitest'
import { ResponseError, storeError } from '../../adapters/object-store/shared/failure.ts'

const WORDS = {
  url: 's3://bucket',
  bucket: 'bucket',
  credentials: 'check them',
  permission: { write: 'w', read: 'r', list: 'l', delete: 'd', sign: 's' },
} as const

test.each([
  [403, 'QuotaExceeded', 'has no room'],
  [400, 'XMinioAdminBucketQuotaExceeded', 'has no room'],
  [507, 'XMinioStorageFull', 'has no room'],
  [507, '', 'has no room'],
  [403, 'storage_cap_exceeded', 'has no room'],
  [503, 'InsufficientStorage', 'has no room'],
  [503, 'SlowDown', 'is busy'],
  [403, 'rateLimitExceeded', 'is busy'],
  [503, 'ServerBusy', 'is busy'],
  [500, 'InternalError', 'is busy'],
])('a %i %s response means that the store %s', (status, code, trouble) => {
  const error = storeError(WORDS, 'write', 'a', new ResponseError({ status, code }))
  expect(error).toMatchObject({
    kind: 'retry',
    message: expect.stringContaining(trouble),
  })
})
