// Stands in for a broker that the controller cannot reach.
import { onTestFinished, vi } from 'vitest'
import { Client } from '../../../src/manage/client/client.ts'

/** Until the test ends, broker 3 confirms no change of access. */
export function isolateBroker(): void {
  const { callAny } = Client.prototype
  const spy = vi.spyOn(Client.prototype, 'callAny')
  spy.mockImplementation(async function (this: Client, operation, body) {
    const response = (await callAny.call(this, operation, body)) as object
    return 'unconfirmed' in response ? { ...response, unconfirmed: [3] } : response
  })
  onTestFinished(() => spy.mockRestore())
}
