// Runs the upstream contract against the simulated brokers that the gateway tests use.
import { createClock } from '../../src/platform/clock.ts'
import { upstreamContract } from '../contract/upstream.ts'
import { tools } from '../record/support.ts'
import { SimUpstream } from '../sim/upstream.ts'

upstreamContract('SimUpstream', () => {
  const upstream = new SimUpstream({ ...tools, clock: createClock() })
  const close = (): Promise<void> => {
    upstream.close()
    return Promise.resolve()
  }
  return Promise.resolve({ upstream, stop: close, close })
})
