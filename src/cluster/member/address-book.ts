// Holds this broker's identity and the addresses of its peers, and keeps them in the member store.
// A peer's own word and the current metadata replace an address. Hearsay only fills gaps. A broker
// that has always been alone stores nothing, so older versions can still open its directory.
import type { Address } from '../../ports/network.ts'
import { deepEqual } from '../image-delta.ts'
import type { MemberContext } from './context.ts'
import type { BrokerProcess, Founder, MemberState, PeerAddress } from './member-state.ts'

const UNKNOWN_PROCESS = { incarnation: '', disk: 0, run: 0 }

type Facts = Partial<
  Pick<MemberState, 'hasRegistered' | 'discardsLog' | 'isLogUnproven' | 'listen' | 'advertised'>
>

/** The member state of a running broker. */
export class AddressBook {
  readonly #context: MemberContext
  readonly #peers: Map<number, BrokerProcess>
  #state: Omit<MemberState, 'peers'>
  readonly #met = new Set<number>()
  #isDirty = false
  #saving: Promise<void> | null = null
  /** The `run` that peers may learn. A higher one in the state is not durable yet. */
  #run: number
  readonly incarnation: string
  /** The id of the open metadata log. */
  disk = 0
  /** Called when a peer has a new address or a new process. */
  onMoved: (id: number) => void = () => undefined

  constructor(context: MemberContext) {
    const { store, listener } = context.options
    const { listen, advertised } = listener
    const { peers = [], run = -1, ...stored } = store.member ?? {}
    const defaults = { founders: [], hasRegistered: false, discardsLog: false }
    this.#context = context
    this.#peers = new Map(peers.map((peer) => [peer.id, peer]))
    this.#state = { ...defaults, ...stored, listen, advertised, run: run + 1 }
    this.#run = run + 1
    this.incarnation = context.crypto.uuid()
  }

  get state(): Omit<MemberState, 'peers'> {
    return this.#state
  }

  /** This process. */
  get self(): BrokerProcess {
    const { incarnation, disk } = this
    const { advertised } = this.#state
    return { id: this.#context.options.nodeId, ...advertised, incarnation, disk, run: this.#run }
  }

  /** Whether the broker belongs to a cluster, which may be a cluster of one. */
  get isMember(): boolean {
    return this.#context.options.store.clusterId !== ''
  }

  /** Whether the broker has ever had a peer. */
  get isClustered(): boolean {
    return this.#context.options.store.member !== null
  }

  /** The stored or else the configured cluster id. Empty if there is neither. */
  get clusterId(): string {
    const { store, clusterId } = this.#context.options
    return this.isMember ? store.clusterId : (clusterId ?? '')
  }

  get restores(): number {
    return this.#state.restores ?? this.#context.options.store.restores ?? 0
  }

  peers(): BrokerProcess[] {
    return [...this.#peers.values()]
  }

  peer(id: number): BrokerProcess | undefined {
    return this.#peers.get(id)
  }

  addressOf(id: number): Address | null {
    const peer = this.#peers.get(id)
    return peer === undefined ? null : { host: peer.host, port: peer.port }
  }

  /** Records a peer's address, and its process if that is given. */
  put(peer: PeerAddress | BrokerProcess): void {
    this.#met.add(peer.id)
    this.#set(peer)
  }

  #set(peer: PeerAddress | BrokerProcess): void {
    const before = this.#peers.get(peer.id)
    const after = { ...UNKNOWN_PROCESS, ...before, ...peer }
    if (peer.id === this.#context.options.nodeId || deepEqual(before, after)) return
    this.#peers.set(peer.id, after)
    // The next `advanceRun` saves a change of the counter alone.
    if (deepEqual({ ...before, run: after.run }, after)) return
    this.#context.background(this.update({}))
    this.onMoved(peer.id)
  }

  /** Records the process and the counter of a known peer. Leaves its address as it is. */
  witness({ id, incarnation, disk, run }: BrokerProcess): void {
    const before = this.#peers.get(id)
    if (before !== undefined) this.#peers.set(id, { ...before, incarnation, disk, run })
  }

  /** Raises the counter on this broker's disk, and saves those of its peers with it. */
  async advanceRun(): Promise<void> {
    const run = this.#state.run + 1
    this.#state = { ...this.#state, run }
    await this.update({})
    this.#run = run
  }

  /** Records an address that may be out of date, unless one is known. */
  suggest(peer: PeerAddress): void {
    if (!this.#peers.has(peer.id)) this.#set(peer)
  }

  /** Records an address, unless this process has already been given one by `put`. */
  putUnlessMet(peer: PeerAddress): void {
    if (!this.#met.has(peer.id)) this.#set(peer)
  }

  forget(id: number): void {
    if (this.#peers.delete(id)) this.#context.background(this.update({}))
  }

  /** Makes the directory part of a cluster of several brokers, for good. */
  enter(clusterId: string, founders: readonly Founder[], restores = 0): Promise<void> {
    this.#state = { ...this.#state, founders, ...(restores > 0 && { restores }) }
    return this.#write(clusterId)
  }

  /** Changes the state and resolves once it is durable. Concurrent changes share a write. */
  update(facts: Facts): Promise<void> {
    this.#state = { ...this.#state, ...facts }
    if (!this.isClustered) return Promise.resolve()
    this.#isDirty = true
    this.#saving ??= this.#save()
    return this.#saving
  }

  async #save(): Promise<void> {
    try {
      while (this.#isDirty) {
        this.#isDirty = false
        await this.#write(this.clusterId)
      }
    } finally {
      this.#saving = null
    }
  }

  async #write(clusterId: string): Promise<void> {
    this.#context.signal.throwIfAborted()
    await this.#context.options.store.saveMember(clusterId, { ...this.#state, peers: this.peers() })
  }
}
