// versitygw with its IAM service and a versioned bucket. The credentials belong to a user whose
// only rights come from an inline policy in AWS's own format. The URL has the Terraform modules'
// prefix.
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { AwsClient } from 'aws4fetch'
import { freePort } from '../support/ports.ts'
import { newFolder } from '../support/folders.ts'
import { startChild, type StoreServer } from './child.ts'

const ROOT = { accessKeyId: 'root-for-tests', secretAccessKey: 'secret-for-tests' }
const VERSIONING = '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'

/** A server that enforces an IAM policy. */
export interface IamServer extends StoreServer {
  /** Credentials to which no policy applies. */
  readonly rootEnvironment: StoreServer['environment']
  /** Replaces the user's policy, with immediate effect. */
  setPolicy(document: string): Promise<void>
}

async function asRoot(service: string, url: string, init: RequestInit): Promise<string> {
  const client = new AwsClient({ ...ROOT, service, region: 'us-east-1', retries: 3 })
  const response = await client.fetch(url, init)
  const text = await response.text()
  assert(response.ok, text)
  return text
}

async function startService(...args: string[]): Promise<{ url: string; stop(): Promise<void> }> {
  const port = await freePort()
  const address = `127.0.0.1:${port}`
  const environment = { ROOT_ACCESS_KEY: ROOT.accessKeyId, ROOT_SECRET_KEY: ROOT.secretAccessKey }
  const flags = ['--quiet', '--keep-alive', '--port', address, ...args]
  const child = await startChild(['versitygw', ...flags], { port, environment })
  return { ...child, url: `http://${address}` }
}

/** Starts the server. Without `policy` the user has no rights. */
export async function startVersityIam(policy?: string): Promise<IamServer> {
  const directory = newFolder('store-iam')
  const folder = (name: string): string => fs.mkdtempSync(join(directory, name))
  const socket = join(directory, 'socket')
  const iam = await startService('iam', '--dir', folder('users'), '--private-ports', socket)
  const s3 = await startService(
    ...['--iam-standalone-endpoint', socket, '--iam-cache-disable'],
    ...['posix', '--versioning-dir', folder('versions'), folder('buckets')],
  )
  await asRoot('s3', `${s3.url}/bucket`, { method: 'PUT' })
  await asRoot('s3', `${s3.url}/bucket?versioning`, { method: 'PUT', body: VERSIONING })
  const call = (Action: string, more: Readonly<Record<string, string>> = {}): Promise<string> =>
    asRoot('iam', iam.url, {
      method: 'POST',
      headers: { 'content-type': 'application/x-www-form-urlencoded' },
      body: String(
        new URLSearchParams({ Action, Version: '2010-05-08', UserName: 'user', ...more }),
      ),
    })
  const setPolicy = async (PolicyDocument: string): Promise<void> => {
    await call('PutUserPolicy', { PolicyName: 'bucket', PolicyDocument })
  }
  await call('CreateUser')
  if (policy !== undefined) await setPolicy(policy)
  const key = await call('CreateAccessKey')
  const environment = {
    AWS_ACCESS_KEY_ID: /<AccessKeyId>([^<]+)/.exec(key)?.[1] ?? '',
    AWS_SECRET_ACCESS_KEY: /<SecretAccessKey>([^<]+)/.exec(key)?.[1] ?? '',
  }
  return {
    url: `s3://bucket/data?endpoint=${s3.url}&region=us-east-1&pathStyle=true`,
    environment,
    wrongEnvironment: { ...environment, AWS_SECRET_ACCESS_KEY: 'another' },
    rootEnvironment: {
      AWS_ACCESS_KEY_ID: ROOT.accessKeyId,
      AWS_SECRET_ACCESS_KEY: ROOT.secretAccessKey,
    },
    setPolicy,
    stop: async () => {
      await s3.stop()
      await iam.stop()
      fs.rmSync(directory, { recursive: true, force: true })
    },
  }
}
