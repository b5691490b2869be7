// S3 with an instance role. IMDSv2 hands out a session. versitygw has no instance roles, so a proxy
// verifies the session's signature and token, and signs again as the user who has the policy.
import { AwsV4Signer } from 'aws4fetch'
import { isSigned } from '../../fakes/s3-signature.ts'
import { startVersityIam } from '../../stores/versitygw-iam.ts'
import { Middlebox, type Rule } from '../tier-clouds/middlebox.ts'
import { endpointOf } from '../tier-clouds/refusals.ts'
import { output, respond, startStub, type Cloud } from './cloud.ts'

const SESSION = { accessKeyId: 'ASIAFORTESTS', secretAccessKey: 'session-secret' }
const TOKEN = 'session/token+=='

const metadataService: Rule = ({ method, url, headers }) => {
  if (method === 'PUT' && url === '/latest/api/token') return respond(200, 'v2')
  if (headers['x-aws-ec2-metadata-token'] !== 'v2') return respond(401)
  if (url.endsWith('/security-credentials/')) return respond(200, 'role')
  if (!url.endsWith('/security-credentials/role')) return respond(404)
  const { accessKeyId: AccessKeyId, secretAccessKey: SecretAccessKey } = SESSION
  const Expiration = new Date(Date.now() + 6 * 3_600_000)
  return respond(200, { AccessKeyId, SecretAccessKey, Token: TOKEN, Expiration })
}

const asUser =
  (keys: Cloud['environment']): Rule =>
  async (request) => {
    const { authorization: _, 'x-amz-security-token': token, ...headers } = request.headers
    const url = new URL(request.url, `http://${headers.host}`)
    const hasToken = (token ?? url.searchParams.get('X-Amz-Security-Token')) === TOKEN
    if (!hasToken || !(await isSigned(SESSION, request, url))) return respond(401)
    if (token === undefined) url.search = ''
    const amazon = Object.entries(headers).filter(([name]) => name.startsWith('x-amz-'))
    const signed = await new AwsV4Signer({
      ...{ method: request.method, url: url.href, service: 's3', region: 'us-east-1' },
      headers: amazon as [string, string][],
      accessKeyId: keys['AWS_ACCESS_KEY_ID'] ?? '',
      secretAccessKey: keys['AWS_SECRET_ACCESS_KEY'] ?? '',
    }).sign()
    const all = { ...headers, ...Object.fromEntries(signed.headers) }
    return { ...request, url: url.pathname + url.search, headers: all }
  }

function policyWithout(document: string, action: string): string {
  const policy = JSON.parse(document) as { Statement: { Action: string[] }[] }
  for (const each of policy.Statement) each.Action = each.Action.filter((name) => name !== action)
  policy.Statement = policy.Statement.filter(({ Action }) => Action.length > 0)
  return JSON.stringify(policy)
}

/** Starts the bucket and the metadata service. */
export async function startAws(): Promise<Cloud> {
  const server = await startVersityIam()
  const metadata = await startStub(metadataService)
  const { port } = endpointOf(server)
  const box = new Middlebox(Number(port))
  box.rule = asUser(server.environment)
  return {
    url: server.url.replace(`:${port}`, `:${await box.up()}`),
    environment: {
      AWS_EC2_METADATA_SERVICE_ENDPOINT: `http://${metadata.host}`,
      AWS_EC2_METADATA_DISABLED: 'false',
    },
    grant: (role, without) => {
      const policy = output('aws')[role]
      return server.setPolicy(without === undefined ? policy : policyWithout(policy, without))
    },
    stop: async () => void (await Promise.all([box.down(), metadata.stop(), server.stop()])),
  }
}
