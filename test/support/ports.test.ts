import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { createServer, type AddressInfo } from 'node:net'
import { expect, test } from 'vitest'
import { freeBasePort, freePort, reserve } from './ports.ts'

test('another process cannot reserve a chosen port, although nothing listens on it', async () => {
  const [port, base] = [await freePort(), await freeBasePort()]
  const program = `const { reserve } = await import('${import.meta.dirname}/ports.ts')
    for (const port of [${port}, ${base}, ${base + 303}]) console.log(String(await reserve(port)))`
  const output = execFileSync(process.execPath, ['--input-type=module', '-e', program])
  expect(String(output)).toBe('false\nfalse\nfalse\n')
})

test('a port on which a server listens is not reserved', async () => {
  await using server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  expect(await reserve((server.address() as AddressInfo).port)).toBe(false)
})
