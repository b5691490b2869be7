// Claims buckets for the cluster's incarnation. A single broker keeps the incarnation in a file of
// its data directory. Several brokers agree on it through a property in the metadata, which then
// overrides the file. See tier/bucket/claim.ts for the bucket's side.
import { KafkaError, OperatingError } from '../../base/errors.ts'
import { readFile, replaceFile } from '../../flow/whole-file.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Disk } from '../../ports/disk.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import {
  checkOwner,
  claimBucket,
  newIncarnationId,
  readOwner,
  type BucketOwner,
  type LocalIncarnation,
} from '../../tier/bucket/claim.ts'
import { CLUSTER_KEY } from '../../tier/keys.ts'
import { hasPeers, type TierMember } from './membership.ts'

const INCARNATION_FILE = 'store-life'
const INCARNATION_PROPERTY = 'tier.incarnation'

/** The cluster incarnation that a data directory belongs to. */
type Incarnation = Pick<BucketOwner, 'life' | 'generation'>

/** Dependencies of BucketClaims. */
export interface BucketClaimsDeps {
  readonly disk: Disk
  readonly crypto: Crypto
  readonly clusterId: string
  readonly member: TierMember
}

/** Claims and confirms the buckets of one broker. */
export class BucketClaims {
  readonly #deps: BucketClaimsDeps
  #incarnation: Incarnation | null = null
  #claiming: Promise<unknown> = Promise.resolve()

  constructor(deps: BucketClaimsDeps) {
    this.#deps = deps
  }

  /** The number of times the cluster has been restored, or null if not yet known. */
  get generation(): number | null {
    return this.#incarnation?.generation ?? null
  }

  /**
   * Publishes the incarnation that this broker had alone. It must precede the presence marker,
   * which lets other brokers claim. Throws `refused` if the bucket belongs to another cluster.
   */
  async prepareSharing(store: ObjectStore): Promise<void> {
    await this.#serially(async () => {
      await this.#load()
      if (this.#incarnation !== null) await this.#agree(this.#incarnation)
    })
    await this.#readOwner(store)
  }

  /** Claims a bucket. Throws `refused` if it has another owner. */
  claim(store: ObjectStore): Promise<void> {
    const { crypto, disk, member } = this.#deps
    return this.#serially(async () => {
      const saved = await this.#load()
      if (this.#incarnation === null && hasPeers(member)) {
        const owner = await this.#readOwner(store)
        await this.#agree(owner ?? { life: newIncarnationId(crypto), generation: 0 })
      }
      const owner = await claimBucket(store, crypto, this.#own)
      this.#incarnation = owner
      if (owner.life !== saved?.life) await saveIncarnation(disk, owner)
    })
  }

  /** Throws `refused` if this incarnation no longer owns the bucket. */
  async confirm(store: ObjectStore): Promise<void> {
    const { url } = store.traits
    const owner = await readOwner(store)
    if (owner === null) {
      throw new OperatingError(
        'refused',
        `Cannot archive to ${url}: its ${CLUSTER_KEY} is missing and will be recreated`,
      )
    }
    checkOwner(url, owner, this.#own)
  }

  /** Runs one task at a time, because the first claim may determine the incarnation. */
  #serially(task: () => Promise<void>): Promise<void> {
    const run = this.#claiming.then(task)
    this.#claiming = run.catch(() => undefined)
    return run
  }

  /** Updates the incarnation from the metadata or the file. Returns that of the file. */
  async #load(): Promise<Incarnation | null> {
    const saved = await readIncarnation(this.#deps.disk)
    this.#incarnation = parse(this.#published) ?? this.#incarnation ?? saved
    return saved
  }

  /** Adopts the cluster's incarnation, which becomes `proposal` if there is none yet. */
  async #agree(proposal: Incarnation): Promise<void> {
    const { controller } = this.#deps.member
    try {
      this.#incarnation = parse(
        this.#published ??
          (await controller.setProperty(INCARNATION_PROPERTY, null, format(proposal))),
      )
    } catch (error) {
      // The controller is away or this broker is stopping. Neither needs an operator.
      throw error instanceof KafkaError ? new OperatingError('retry', error.message, error) : error
    }
  }

  get #published(): string | null {
    return this.#deps.member.image().property(INCARNATION_PROPERTY) ?? null
  }

  /** Reads the owner. Throws `refused` for another cluster or a later incarnation of this one. */
  async #readOwner(store: ObjectStore): Promise<BucketOwner | null> {
    const owner = await readOwner(store)
    if (owner === null) return null
    const own = this.#own
    checkOwner(
      store.traits.url,
      owner,
      owner.generation < own.generation ? { ...own, life: null } : own,
    )
    return owner
  }

  get #own(): LocalIncarnation {
    const { life = null, generation = 0 } = this.#incarnation ?? {}
    return { clusterId: this.#deps.clusterId, life, generation }
  }
}

const format = ({ life, generation }: Incarnation): string => `${life} ${generation}`

function parse(text: string | null): Incarnation | null {
  const [, life, generation = '0'] = /^([0-9a-f]{32})(?: (\d{1,5}))?$/.exec(text ?? '') ?? []
  return life === undefined ? null : { life, generation: Number(generation) }
}

async function readIncarnation(disk: Disk): Promise<Incarnation | null> {
  if (!(await disk.list('')).includes(INCARNATION_FILE)) return null
  return parse(new TextDecoder().decode(await readFile(disk, INCARNATION_FILE)))
}

/** Durably records the data directory's incarnation. */
export async function saveIncarnation(disk: Disk, incarnation: Incarnation): Promise<void> {
  const bytes = new TextEncoder().encode(format(incarnation))
  await replaceFile(disk, INCARNATION_FILE, bytes, { durable: true })
}
