// Caches a partition's manifest in its local directory. The copy may be stale, torn or missing. The
// store is authoritative, so no data is ever deleted on the basis of this copy.
import { OperatingError } from '../../base/errors.ts'
import { readFile, replaceFile } from '../../flow/whole-file.ts'
import { partitionDirectory } from '../../log/store/log-host.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Disk } from '../../ports/disk.ts'
import type { ArchiveIdentity } from '../keys.ts'
import { encodeHead, readHead } from '../manifest/head.ts'
import type { Manifest } from '../manifest/manifest.ts'

/** The ports needed to read and write the local copy. */
export interface CopyPorts {
  readonly disk: Disk
  readonly crypto: Crypto
}

const copyPath = ({ topicId, partition }: ArchiveIdentity): string =>
  `${partitionDirectory({ topicId, index: partition })}/archive`

/** Reads the local copy. Returns null if it is missing or unreadable. */
export async function readLocalManifest(
  { disk, crypto }: CopyPorts,
  identity: ArchiveIdentity,
): Promise<Manifest | null> {
  try {
    const path = copyPath(identity)
    return readHead(crypto, path, identity, await readFile(disk, path))
  } catch (error) {
    // Absent, torn by a power failure, or of another version.
    if (error instanceof OperatingError) return null
    throw error
  }
}

/** Writes the local copy without syncing it. */
export async function saveLocalManifest(
  { disk, crypto }: CopyPorts,
  manifest: Manifest,
): Promise<void> {
  const path = copyPath(manifest)
  const { topicId, partition } = manifest
  await disk.makeDirectory(partitionDirectory({ topicId, index: partition }))
  await replaceFile(disk, path, encodeHead(crypto, manifest), { durable: false })
}
