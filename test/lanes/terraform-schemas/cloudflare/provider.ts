// A stand-in for the Cloudflare provider, of which conda-forge has no recent build. It serves the
// published schema over Terraform's plugin protocol 6 and validates configurations. That is enough
// for `terraform validate` and for mocked applies. Field numbers are those of tfplugin6.proto.
import { once } from 'node:events'
import { createServer } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { problemsOf, readSchemas, type Field, type Type } from './schema.ts'
import { field, readField, unpack } from './wire.ts'

type Schemas = ReadonlyMap<string, readonly Field[]>

const USE_FIELD = { required: 4, optional: 5, computed: 6 }
const SEVERITY_ERROR = 1
const GRPC_HEADER_BYTES = 5

// Terraform silently drops a misspelled attribute of a nested object. A dynamic type keeps it.
function wireType(type: Type): unknown {
  if (typeof type === 'string') return type
  const element = type.kind === 'object' ? 'dynamic' : wireType(type.element)
  return element === 'dynamic' ? element : [type.kind, element]
}

function encodeSchemas(schemas: Schemas): Uint8Array[] {
  return [...schemas].map(([resource, fields]) => {
    const attributes = fields.map(({ name, type, use }) =>
      field(2, [
        field(1, name),
        field(2, JSON.stringify(wireType(type))),
        field(USE_FIELD[use], 1),
      ]),
    )
    const schema = [field(2, attributes)]
    if (resource === 'cloudflare_provider') return field(1, schema)
    const entry = [field(1, resource.replace(/^data_/, '')), field(2, schema)]
    return field(resource.startsWith('data_') ? 3 : 2, entry)
  })
}

function answer(schemas: Schemas, path: string, request: Buffer): Uint8Array[] {
  if (path.endsWith('/GetProviderSchema')) return encodeSchemas(schemas)
  if (!/\/Validate(Data)?ResourceConfig$/.test(path)) return []
  const name = (path.includes('Data') ? 'data_' : '') + readField(request, 1).toString()
  const config = unpack(readField(readField(request, 2), 1))
  return problemsOf(name, { kind: 'object', fields: schemas.get(name) ?? [] }, config).map(
    (problem) => field(1, [field(1, SEVERITY_ERROR), field(2, problem)]),
  )
}

/** Starts the provider on loopback. `reattach` is the value for TF_REATTACH_PROVIDERS. */
export async function startCloudflare(
  bindings: string,
): Promise<{ reattach: string; stop: () => void }> {
  const schemas = readSchemas(bindings)
  const server = createServer((request, response) => {
    const chunks: Buffer[] = []
    request.on('data', (chunk: Buffer) => chunks.push(chunk))
    request.on('end', () => {
      const body = Buffer.concat(chunks).subarray(GRPC_HEADER_BYTES)
      const header = Buffer.alloc(GRPC_HEADER_BYTES)
      const reply = Buffer.concat([header, ...answer(schemas, request.url, body)])
      reply.writeUInt32BE(reply.length - GRPC_HEADER_BYTES, 1)
      response.addTrailers({ 'grpc-status': '0' })
      response.writeHead(200, { 'content-type': 'application/grpc' }).end(reply)
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  const Addr = { Network: 'tcp', String: `127.0.0.1:${String(port)}` }
  const plugin = { Protocol: 'grpc', ProtocolVersion: 6, Pid: process.pid, Test: true, Addr }
  return {
    reattach: JSON.stringify({ 'cloudflare/cloudflare': plugin }),
    stop: () => void server.close(),
  }
}
