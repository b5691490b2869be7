// Runs the shell and KafkaJS examples of docs/guides/security.md. The secure-clients lane runs the
// others.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { clientSettings } from '../../src/security/client-settings.ts'
import { fencedBlocks } from '../readme.ts'
import { freeBasePort } from '../support/ports.ts'
import { LOGINS, PAGE, PageRun } from './security-page.ts'

test('every block is an example, its output, or client settings that `secure` prints', () => {
  const ca = 'secure/ca.crt'
  const printed = [
    { bootstrap: ['127.0.0.1:9092'], ca, user: 'alice' },
    { bootstrap: ['127.0.0.1:9292'], ca, pem: 'secure/clients/billing/client.pem' },
  ].flatMap((access) => Object.values(clientSettings(access)).map((lines) => lines.join('\n')))
  const others = fencedBlocks(PAGE).filter(
    ({ words }) => words[0] !== 'run' && words[0] !== 'output',
  )
  expect(others.map(({ text }) => text.trim()).sort()).toEqual(printed.sort())
})

test('the page leads from an empty directory to a secure cluster', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'stratalog-security-'))
  const port = await freeBasePort()
  const run = new PageRun(folder, port)
  onTestFinished(async () => {
    await run.close()
    rmSync(folder, { recursive: true })
  })
  await run.runShellExamples()
  await Promise.all(LOGINS.map((login) => run.runKafkaJs(login)))
  const url = `https://127.0.0.1:${port + 300}/v1/topics/orders`
  expect(await run.exec('curl', '--cacert', 'secure/ca.crt', url)).toContain('"status":401')

  expect(run.log).toMatch(/stratalog acl grant User:alice .*--topic payroll/)
  expect(run.log).not.toMatch(/"level":"(error|fatal)"/)
  const keys = ['cluster', 'token', 'audit'].map((name) => `secure/broker-1/${name}.key`)
  for (const path of ['alice.password', 'secure/admin/password', ...keys]) {
    expect(run.log).not.toContain(readFileSync(join(folder, path), 'utf8').trim())
  }
}, 240_000)
