// `tier export TOPIC` prints the records that a restore has left out of a topic, straight from the
// bucket. Each partition's records come in order. `--delete` removes them instead.
// A topic that came back empty has a new id. Its former archives count as left out.
import { Command } from 'commander'
import { OperatingError } from '../../../base/errors.ts'
import { GiB, MiB } from '../../../base/units.ts'
import { formerIds } from '../../../cluster/successors.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import { readBatch } from '../../../record/reader.ts'
import { checkUnheld } from '../../../services/holds/commands/bucket.ts'
import { deletePrefix } from '../../../tier/bucket/bulk-operations.ts'
import { asideBatches, listAsides, listFormer, type Aside } from '../../../tier/rewind/aside.ts'
import { asidePrefix, partitionPrefix } from '../../../tier/keys.ts'
import { PageCache } from '../../../tier/read/page-cache.ts'
import type { Io } from '../../io.ts'
import { FORMATS, RecordPrinter } from '../../records/record-printer.ts'
import type { Services } from '../../services.ts'
import { oneOf, wholeNumber } from '../../values.ts'
import { KEY_FILE_OPTION, OfflineParts, newestImage, ownersOf, withTier } from './archives.ts'
import type { ArchivePorts, StoreFlags } from './archives.ts'

interface ExportFlags extends StoreFlags {
  readonly restore?: string
  readonly format: string
  readonly delete?: true
}

const PAGES_BYTES = 16 * MiB

async function leftOutOf(ports: ArchivePorts, topic: string): Promise<Aside[]> {
  const owners = await ownersOf(ports, topic)
  const [{ topicId: id = '' } = {}] = owners
  const image = await newestImage(ports)
  const found: Aside[] = []
  for (const topicId of image === null ? [] : formerIds(image, id)) {
    const partitions = owners.map(({ partition }) => ({ topicId, partition }))
    found.push(
      ...(await listFormer(ports, partitions)),
      ...(await listAsides(ports.store, topicId)),
    )
  }
  return [...found, ...(await listAsides(ports.store, id))].sort((a, b) => a.restore - b.restore)
}

/** Returns the number of deleted objects. */
async function remove(store: ObjectStore, asides: readonly Aside[], only: number): Promise<number> {
  const prefixes = asides.map((one) =>
    one.isFormer ? partitionPrefix(one) : asidePrefix(one.topicId) + (only ? `${only}-` : ''),
  )
  let count = 0
  for (const prefix of new Set(prefixes)) count += await deletePrefix(store, prefix)
  return count
}

/** The `tier export` command. */
export function exportCommand(io: Io, services: NonNullable<Services['tier']>): Command {
  return new Command('export')
    .description('print the records that a restore has left out of a topic')
    .argument('<topic>')
    .requiredOption('--store <url>', 'file:///dir, s3://bucket/prefix, gs://… or az://…')
    .option(...KEY_FILE_OPTION)
    .option('--restore <n>', 'only those of the nth restore (default: all, the oldest first)')
    .option('--format <format>', FORMATS.join(', '), 'json')
    .option('--delete', 'delete these records from the bucket instead')
    .action(async (topic: string, flags: ExportFlags) => {
      const format = oneOf(FORMATS, flags.format, '--format')
      const range = { min: 1, max: 0x7fff }
      const only = flags.restore ? wholeNumber(flags.restore, '--restore', range) : 0
      await withTier(services, flags, async (tools) => {
        const { store, crypto, compression } = tools
        const all = await leftOutOf(tools, topic)
        if (flags.delete) await checkUnheld(tools, topic, 'Release it first')
        const asides = all.filter(({ restore }) => !only || restore === only)
        if (asides.length === 0) {
          const which = only ? `Restore ${only} has left no` : 'No restore has left'
          throw new OperatingError('absent', `${which} records out of ${topic} in ${flags.store}`)
        }
        if (flags.delete) {
          return io.out.write(`deleted ${await remove(store, asides, only)} objects\n`)
        }
        const printer = new RecordPrinter(io.out, { format, newline: true, keySeparator: '\t' })
        const ports = { store, crypto, pages: new PageCache(crypto, PAGES_BYTES) }
        const source = { crypto, compression, decompressedMax: GiB }
        const offline = new OfflineParts(io)
        try {
          for (const aside of asides) {
            try {
              for await (const batch of asideBatches(ports, aside)) {
                for (const record of readBatch(batch, 0, source))
                  await printer.print(record, aside.partition)
              }
            } catch (error) {
              await offline.pass({ ...aside, topicName: topic }, error)
            }
          }
        } finally {
          await printer.flush()
        }
        offline.check('not printed whole')
      })
    })
}
