// Tests the mapping of metadata log failures to Kafka errors.
import { describe, expect, it } from 'vitest'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../src/base/errors.ts'
import { orKafkaError } from '../../../src/broker/admin/request-error.ts'

describe('orKafkaError()', () => {
  const codeOf = async (error: Error) => {
    const outcome = await orKafkaError(Promise.reject(error))
    return outcome instanceof KafkaError ? outcome.code : null
  }

  it('distinguishes a rejected change from an unknown outcome', async () => {
    expect(await codeOf(new KafkaError(42, 'x'))).toBe(42)
    expect(await codeOf(new OperatingError('retry', 'x'))).toBe(ErrorCode.NOT_CONTROLLER)
    expect(await codeOf(new OperatingError('closed', 'x'))).toBe(ErrorCode.NOT_CONTROLLER)
    expect(await codeOf(new OperatingError('fenced', 'x'))).toBe(ErrorCode.REQUEST_TIMED_OUT)
  })

  it('passes values and bugs through', async () => {
    expect(await orKafkaError(Promise.resolve(7))).toBe(7)
    const bug = new Error('bug')
    await expect(orKafkaError(Promise.reject(bug))).rejects.toBe(bug)
    const broken = new OperatingError('broken', 'x')
    await expect(orKafkaError(Promise.reject(broken))).rejects.toBe(broken)
  })
})
