// Gathers a broker's facts for `stratalog doctor`, and tests its connections to the other brokers.
// Requests share one run of the tests, so clients cannot multiply their load on disk and network.
import { asError } from '../../base/errors.ts'
import { VERSION } from '../../base/version.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import type { Settings } from '../../config/settings.ts'
import { failureOf, type Calls, type PeerMethod } from '../../peer/calls.ts'
import { peerMethod } from '../../peer/methods.ts'
import type { Clock } from '../../ports/clock.ts'
import type { MachineFacts } from '../../ports/machine.ts'
import { BULK_BYTES, type Diagnostics, type ConnectionReport } from '../../wire/diagnostics.ts'

/** A finished run also answers the requests of this period. */
const REUSE_MS = 1000
/** A measurement repeats its call until it has this many samples or has taken this long. */
const SAMPLES_MAX = 5
const SAMPLING_MS_MAX = 1000
const CALL_MS_MAX = 3000

/** Uses the channel of forwarded records, so that its payload does not delay heartbeats. */
const PING: PeerMethod<{ readonly payload: Uint8Array }, object> = peerMethod(
  ['Ping', 70, 'forward'],
  [['payload', 'bytes']],
  [],
)

/** The components that `serveDiagnostics` reads. */
export interface DiagnosticsDeps {
  readonly clock: Clock
  readonly peers: Calls
  readonly settings: Settings
  readonly image: () => ClusterImage
  readonly inspectMachine: (() => Promise<MachineFacts>) | undefined
  readonly unarchivableTopics: () => readonly string[]
}

/** Starts to answer the pings of other brokers. Returns the function that gathers the facts. */
export function serveDiagnostics(deps: DiagnosticsDeps): () => Promise<Diagnostics> {
  const { clock, peers } = deps
  peers.handle(PING, () => ({}))
  let run: ReturnType<typeof runTests> | null = null
  let expiresMs = Infinity
  return async () => {
    const receivedMs = clock.wallMs()
    if (run === null || clock.monotonicMs() >= expiresMs) {
      expiresMs = Infinity
      run = runTests(deps).finally(() => (expiresMs = clock.monotonicMs() + REUSE_MS))
    }
    return {
      ...(await run),
      version: VERSION,
      unarchivableTopics: deps.unarchivableTopics(),
      locallyArchivedTopics: locallyArchivedTopics(deps),
      receivedMs,
      respondedMs: clock.wallMs(),
    }
  }
}

function locallyArchivedTopics({ settings, image }: DiagnosticsDeps): string[] {
  const { storeUrl, mirrors } = settings.broker
  if (storeUrl !== null || mirrors.length > 0) return []
  const tiered = [...image().allTopics()].filter(
    ({ configs }) => settings.topic(configs).isArchiving,
  )
  return tiered.map(({ name }) => name)
}

async function runTests(deps: DiagnosticsDeps): Promise<Pick<Diagnostics, 'machine' | 'links'>> {
  const machine = (await deps.inspectMachine?.()) ?? null
  const others = [...deps.image().state.brokers.keys()].filter((id) => id !== deps.peers.selfId)
  return { machine, links: await Promise.all(others.map((id) => testConnection(deps, id))) }
}

async function testConnection(
  { clock, peers }: DiagnosticsDeps,
  to: number,
): Promise<ConnectionReport> {
  const ping = async (payload: Uint8Array): Promise<number> => {
    const startMs = clock.monotonicMs()
    try {
      await peers.call(PING, to, { payload }, { timeoutMs: CALL_MS_MAX })
    } catch (error) {
      // An older broker refuses the call, which is a round trip too.
      if (failureOf(error) !== 'unserved') throw error
    }
    return clock.monotonicMs() - startMs
  }
  // The fastest sample includes the least waiting for a busy event loop.
  const fastestMs = async (payload: Uint8Array): Promise<number> => {
    const endMs = clock.monotonicMs() + SAMPLING_MS_MAX
    const times = [await ping(payload)]
    while (times.length < SAMPLES_MAX && clock.monotonicMs() < endMs)
      times.push(await ping(payload))
    return Math.min(...times)
  }
  let roundTripMs = -1
  try {
    // The first call may have to connect.
    await ping(new Uint8Array(0))
    roundTripMs = await fastestMs(new Uint8Array(0))
    return { to, roundTripMs, bulkMs: await fastestMs(new Uint8Array(BULK_BYTES)), error: null }
  } catch (error) {
    return { to, roundTripMs, bulkMs: -1, error: asError(error).message }
  }
}
