// Redis as the gateways' shared cache for archive blocks and quotas. Blocks expire after an hour. A
// quota is two token buckets. A Lua script refills and charges them atomically on the Redis clock,
// so all gateways share one limit. Blocks and quotas use separate connections, because small quota
// commands would otherwise queue behind large replies.
//
//   stratalog:block:<bucket>|<object>#<index>     string
//   stratalog:quota:<realm>|<principal>           hash: requests, bytes, at
import { Buffer } from 'node:buffer'
import { UsageError } from '../../src/base/errors.ts'
import {
  SHARED_BLOCK_BYTES_MAX,
  type SharedBlocks,
  type SharedQuotas,
} from '../../src/ports/shared-cache.ts'
import { RedisConnection, type RedisPorts, type RedisAddress } from './redis-connection.ts'

const BLOCK_TTL_S = 3_600
/** Maximum block writes in flight. Further blocks are not cached. */
const PUTS_MAX = 16

/** The block cache and quotas of one Redis server. */
export interface RedisCache {
  readonly blocks: SharedBlocks
  /** Returns the quotas of `realm`. Each realm has its own namespace of principals. */
  quotas(realm: string): SharedQuotas
  close(): void
}

/**
 * Opens `redis://user:password@host:port/database`, or `rediss:` for TLS. Connects in the
 * background. Throws UsageError for an invalid URL.
 */
export function openRedis(url: string, ports: RedisPorts): RedisCache {
  const address = parseAddress(url)
  const connections: RedisConnection[] = []
  const connect = (use: string): RedisConnection => {
    const connection = new RedisConnection(address, use, ports)
    connections.push(connection)
    return connection
  }
  return {
    blocks: blocksOver(connect('blocks')),
    quotas: (realm) => quotasOver(connect('quotas'), realm),
    close: () => {
      for (const connection of connections) connection.close()
    },
  }
}

/** Matches `redis[s]://[user:password@]host[:port][/database]`. */
const URL_FORM =
  /^redis(s?):\/\/(?:([^:@/]*):([^@/]*)@)?(\[[\da-f:]+\]|[\w.-]+)(?::(\d+))?\/?(\d*)$/i

function parseAddress(url: string): RedisAddress {
  const [, tls, username, password, host, port = '6379', db] = URL_FORM.exec(url) ?? []
  try {
    if (host === undefined || Number(port) > 65_535) throw new URIError()
    return {
      host: host.replace(/^\[|\]$/g, ''),
      port: Number(port),
      db: Number(db),
      ...(username && { username: decodeURIComponent(username) }),
      ...(password && { password: decodeURIComponent(password) }),
      ...(tls && { tls: {} }),
    }
  } catch {
    // Omit the URL and the cause, which may contain a password.
    throw new UsageError(
      'Cannot use --cache: write redis://user:password@host:6379/0, or rediss: for TLS, with ' +
        'password characters such as / and @ as %2F and %40',
    )
  }
}

function blocksOver(connection: RedisConnection): SharedBlocks {
  let puts = 0
  return {
    get: async (key) => {
      const name = `stratalog:block:${key}`
      const bytes = await connection.request((redis) =>
        redis.getrangeBuffer(name, 0, SHARED_BLOCK_BYTES_MAX - 1),
      )
      return bytes === null || bytes.length === 0 ? null : bytes
    },
    put: (key, bytes, done) => {
      if (puts < PUTS_MAX) {
        const copy = Buffer.from(bytes)
        const name = `stratalog:block:${key}`
        const sent = connection.send((redis) => redis.set(name, copy, 'EX', BLOCK_TTL_S))
        if (sent !== null) puts++
        void sent?.then(() => puts--)
      }
      done?.()
    },
  }
}

/** The algorithm of edge/auth/quota.ts. Token buckets expire once full, or after a day. */
const SPEND = `
local perSecond = { tonumber(ARGV[1]), tonumber(ARGV[2]) }
local burst, bytes = tonumber(ARGV[3]), tonumber(ARGV[4])
local most = { math.max(perSecond[1] * burst, 1), perSecond[2] * burst }
local time = redis.call('TIME')
local now = time[1] + time[2] / 1000000
local known = redis.call('HMGET', KEYS[1], 'requests', 'bytes', 'at')
local has = { most[1], most[2] }
if known[3] then
  local seconds = math.max(now - known[3], 0)
  for i = 1, 2 do has[i] = math.min(known[i] + perSecond[i] * seconds, most[i]) end
end
local wait = math.max((1 - has[1]) / perSecond[1], -has[2] / perSecond[2])
if wait > 0 then return tostring(wait) end
has = { has[1] - 1, has[2] - bytes }
redis.call('HSET', KEYS[1], 'requests', has[1], 'bytes', has[2], 'at', now)
local full = math.max((most[1] - has[1]) / perSecond[1], (most[2] - has[2]) / perSecond[2])
redis.call('EXPIRE', KEYS[1], math.ceil(math.min(full + 1, 86400)))
return '0'
`

const quotasOver = (connection: RedisConnection, realm: string): SharedQuotas => ({
  spend: async (name, bytes, { requestsPerSecond, bytesPerSecond, burstSeconds }) => {
    const rates = [requestsPerSecond, bytesPerSecond, burstSeconds]
    const wait = await connection.request((redis) =>
      redis.eval(SPEND, 1, `stratalog:quota:${realm}|${name}`, ...rates, bytes),
    )
    const seconds = typeof wait === 'string' ? Number(wait) : NaN
    return seconds >= 0 ? seconds : null
  },
})
