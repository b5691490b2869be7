// Cases for the console's page. A runtime must send it intact, compressed or not.
import { expect } from 'vitest'
import { SCRIPT } from '../../../edge/page/bundle.js'
import type { Cases } from './gateway-client.ts'

const BROWSER = { accept: 'text/html' }

export const CONSOLE: Cases = {
  'serves the console without a login, and only once to a cache': async ({ locked }) => {
    const anyone = locked.with({})
    for (const encoding of ['gzip', 'identity']) {
      const page = await anyone.get('/', { ...BROWSER, 'accept-encoding': encoding })
      expect((await page.text()).includes(SCRIPT), encoding).toBe(true)
      const cached = { ...BROWSER, 'if-none-match': page.headers.get('etag') ?? '' }
      expect((await anyone.get('/', cached)).status).toBe(304)
    }
  },
}
