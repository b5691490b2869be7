// Runs a cloud's shell functions, as Terraform rendered them for broker 2, against a fake on
// loopback. Each URL is rewritten so that its host becomes the first segment of the fake's path.
import { once } from 'node:events'
import * as fs from 'node:fs'
import { createServer, type IncomingHttpHeaders } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { WORK, release, run } from './terraform.ts'

/** Returns a body, or the status of a failure. */
export type Fake = (url: URL, headers: IncomingHttpHeaders) => string | Uint8Array | number

/** The contents of the broker's secret. The update script compares its checksum. */
export const SECRET = '{"broker.pem":"a\\nb \\"é\\" $HOME %s"}'
/** The contents of tls_secret_id. */
export const CERTIFICATE = '-----BEGIN CERTIFICATE-----\nAAAA\n'
/** The prefix of all access tokens. */
export const TOKEN = 'dummy-access-token'

/** Serves `fake` until the test ends. The result points all URLs of a text at it. */
export async function serve(fake: Fake): Promise<(text: string) => string> {
  const server = createServer((request, response) => {
    const reply = fake(new URL(`https:/${request.url ?? ''}`), request.headers)
    response.writeHead(typeof reply === 'number' ? reply : 200, {
      'content-type': 'application/json',
    })
    response.end(typeof reply === 'number' ? '{"error":{}}' : reply)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const { port } = server.address() as AddressInfo
  return (text) => text.replaceAll(/https?:\/\//g, `http://127.0.0.1:${String(port)}/`)
}

/** Registers the tests of the functions in the update script. */
export function functionTests(script: () => string, device: string, fake: Fake): void {
  const folder = fs.mkdtempSync(join(WORK, 'functions-'))
  const [download, log] = [join(folder, 'download'), join(folder, 'curl-arguments')]
  const commands = [`fetch_object "$RELEASE_KEY" '${download}'`, 'fetch_secrets']

  // The update script calls the functions in conditions, where `set -e` has no effect.
  async function call(command: string, server = fake): ReturnType<typeof run> {
    const head = /^.*?^fetch_certificate\(\) \{.*?^\}/ms.exec(script())?.[0]
    if (head === undefined) throw new Error('The script has no cloud functions')
    const toLoopback = await serve(server)
    const spy = `curl() { echo "$*" >>'${log}'; command curl "$@"; }`
    const text = `${toLoopback(head)}\n${spy}\n${command} || exit 1`
    return run('bash', ['--norc', '-c', text], { PATH: process.env['PATH'], LC_ALL: 'C' })
  }

  test('the functions name the disk, and fetch the release and both secrets', async () => {
    const result = await call(['data_device', ...commands, 'fetch_certificate'].join(' && '))
    expect(result).toEqual({ ok: true, stdout: `${device}\n${SECRET}${CERTIFICATE}`, stderr: '' })
    expect(fs.readFileSync(download).equals(fs.readFileSync(release('x64')))).toBe(true)
    expect(fs.readFileSync(log, 'utf8')).not.toContain(TOKEN)
  })

  test.each<[string, Fake]>([
    ['a token', () => 400],
    ['a role', (url, headers) => (headers.authorization === undefined ? fake(url, headers) : 403)],
  ])('the functions fail with one line and no output without %s', async (_, server) => {
    fs.rmSync(download, { force: true })
    for (const command of commands) {
      const result = await call(command, server)
      expect(result).toMatchObject({ ok: false, stdout: '' })
      expect(result.stderr).toMatch(/^curl: .* 40[03]\n$/)
    }
    expect(fs.existsSync(download)).toBe(false)
  })
}
