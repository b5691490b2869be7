// Tells standalone gateways how to reach the other brokers and which of them leads a partition.
// The information is only a hint, because every broker forwards the requests that it cannot serve.
// src/cluster/gateway-routing.ts defines the exchange.
import type { Context, Next } from 'hono'
import { retiredChains, type MarkedStore } from '../../cluster/decide/history.ts'
import { storageOf } from '../../cluster/decide/storage-mode.ts'
import { ROUTING, restoresOf, type BrokerList } from '../../cluster/gateway-routing.ts'
import { standInOf } from '../../cluster/placement/stand-in.ts'
import { addressText } from '../../ports/network.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import { jsonError } from './json-error.ts'

/** This broker's view of the cluster. */
export interface ClusterView {
  image(): ClusterImage
  /** False if the broker has lost contact with the controller, so its image may be outdated. */
  readonly hasLease: boolean
}

function addressOf(image: ClusterImage, id: number): string | null {
  const http = image.broker(id)?.http ?? null
  return http && addressText(http)
}

/** Builds the response of `GET /brokers`. */
export function brokerList(view: ClusterView): BrokerList {
  const image = view.image()
  const brokers = [...image.state.brokers.keys()]
    .sort((a, b) => a - b)
    .map((id) => ({ id, http: addressOf(image, id), live: image.isLive(id) }))
  return { clusterId: image.clusterId, isolated: !view.hasLease, brokers }
}

/** A request that carries a gateway's routing header. */
export interface RoutedRequest {
  readonly view: ClusterView
  readonly route: string
  /** This broker's main store and secondary stores. */
  readonly stores: readonly (MarkedStore & { readonly claimed: boolean })[] | undefined
  /** Returns the error response of a secured broker for a gateway that it does not trust. */
  refusal(): Promise<Response | null> | undefined
}

/**
 * Serves a gateway's request, unless it is meant for another cluster. An untrusted gateway gets no
 * metadata, because it would go on to serve the bucket without the cluster's rules.
 */
export async function withRouting(
  context: Context,
  next: Next,
  { view, route, stores, refusal }: RoutedRequest,
): Promise<void> {
  const expected = context.req.header(ROUTING.cluster)
  if (expected !== undefined && expected !== view.image().clusterId) {
    context.res = jsonError(context, 421, 'misdirected', 'This broker belongs to another cluster.')
    return
  }
  const refused = await refusal()
  if (refused) {
    context.res = refused
    return
  }
  await next()
  const { headers } = context.res
  // Before the first claim, a gateway could not recognize any store as this cluster's.
  if (stores?.some(({ claimed }) => claimed) === true) {
    const [image, names] = [view.image(), stores.map(({ name }) => name)]
    // Stores may share a chain, so some of the marks would prove nothing.
    const marks = stores.every(({ mark }) => mark) ? stores.map(({ mark }) => mark) : []
    const retired = retiredChains(image, stores).map((chain) => `${chain}:retired`)
    const words = [image.clusterId, restoresOf(image), ...names, ...marks, ...retired]
    headers.set(ROUTING.stores, words.join(' '))
  }
  addRouting(headers, view, route, context.req.header(ROUTING.zone))
}

function addRouting(headers: Headers, view: ClusterView, route: string, zone?: string): void {
  const image = view.image()
  if (image.isAlone) return
  headers.set(ROUTING.cluster, image.clusterId)
  if (!view.hasLease) return headers.set(ROUTING.isolated, 'true')
  const [name = '', index] = route.split('/')
  const topic = image.topicByName(name)
  const partition = topic?.partitions.get(Number(index))
  if (topic === undefined || partition === undefined) return
  const canReach = (id: number): boolean => image.isLive(id) && addressOf(image, id) !== null
  const staysInZone = zone !== undefined && storageOf(image, topic) === 'bucket'
  const leader = staysInZone ? standInOf(image, zone, partition, canReach) : partition.leader
  const address = addressOf(image, leader)
  if (address !== null) headers.set(ROUTING.leader, address)
}
