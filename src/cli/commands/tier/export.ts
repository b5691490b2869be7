// `tier export TOPIC` prints the records that a restore has left out of a topic, straight from the
// bucket. Each partition's records come in order. `--delete` removes them instead.
import { Command } from 'commander'
import { OperatingError } from '../../../base/errors.ts'
import { GiB, MiB } from '../../../base/units.ts'
import { readBatch } from '../../../record/reader.ts'
import { checkUnheld } from '../../../services/holds/commands/bucket.ts'
import { deletePrefix } from '../../../tier/bucket/bulk-operations.ts'
import { asideBatches, listAsides } from '../../../tier/rewind/aside.ts'
import { asidePrefix } from '../../../tier/keys.ts'
import { PageCache } from '../../../tier/read/page-cache.ts'
import type { Io } from '../../io.ts'
import { FORMATS, RecordPrinter } from '../../records/record-printer.ts'
import type { Services } from '../../services.ts'
import { oneOf, wholeNumber } from '../../values.ts'
import { KEY_FILE_OPTION, OfflineParts, ownersOf, withTier, type StoreFlags } from './archives.ts'

interface ExportFlags extends StoreFlags {
  readonly restore?: string
  readonly format: string
  readonly delete?: true
}

const PAGES_BYTES = 16 * MiB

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
      const only = flags.restore && wholeNumber(flags.restore, '--restore', { min: 1, max: 0x7fff })
      await withTier(services, flags, async (tools) => {
        const { store, crypto, compression } = tools
        const [{ topicId = '' } = {}] = await ownersOf(tools, topic)
        if (flags.delete) await checkUnheld(tools, topic, 'Release it first')
        const asides = (await listAsides(store, topicId)).filter(
          ({ restore }) => !only || restore === only,
        )
        if (asides.length === 0) {
          const which = only ? `Restore ${only} has left no` : 'No restore has left'
          throw new OperatingError('absent', `${which} records out of ${topic} in ${flags.store}`)
        }
        if (flags.delete) {
          const count = await deletePrefix(store, asidePrefix(topicId) + (only ? `${only}-` : ''))
          return io.out.write(`deleted ${count} objects\n`)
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
