// Binds the internal listener according to the settings, and works out the address that the other
// brokers should dial.
import { OperatingError } from '../base/errors.ts'
import type { Address } from '../ports/network.ts'
import type { Telemetry } from '../ports/telemetry.ts'
import { ADDRESS_REMEDIES, type AddressSources } from './internal-listener.ts'
import type { PeerNetwork } from './peer-network.ts'

/** Options of `listenInternal`. */
export interface ListenOptions {
  readonly listen: Address
  /** An empty host stands for `hostName`, and port 0 for the bound port. */
  readonly advertised: Address
  /** Whether the operator chose `listen`. */
  readonly isChosen: boolean
  readonly sources: AddressSources
  /** Whether the broker is a cluster of one, so that no other broker depends on its address. */
  readonly mayMove: boolean
  readonly hostName: string
}

/**
 * Starts the listener and returns its advertised address. If the address is unusable, a lone broker
 * takes a free loopback port, and any other broker throws.
 */
export async function listenInternal(
  peers: Pick<PeerNetwork, 'listen'>,
  telemetry: Telemetry,
  { listen, advertised, isChosen, sources, mayMove, hostName }: ListenOptions,
): Promise<Address> {
  try {
    const { port } = await peers.listen(listen)
    return {
      host: advertised.host === '' ? hostName : advertised.host,
      port: advertised.port === 0 ? port : advertised.port,
    }
  } catch (error) {
    if (!(error instanceof OperatingError)) throw error
    const reason = `${error.message}. To use another address, ${ADDRESS_REMEDIES[sources.listen]}`
    if (!mayMove) throw new OperatingError(error.kind, reason, error)
    const bound = await peers.listen({ host: '127.0.0.1', port: 0 })
    if (isChosen) telemetry.log('warn', 'internal listener moved', { reason, port: bound.port })
    return bound
  }
}
