// Decodes the ledger, which holds the epoch starts and truncations of a broker's partitions.
// Entries are listed in write order, so the last one of a partition is current.
import { LEDGER_MAGIC, decodeLedger } from '../../log/ledger/ledger-format.ts'
import type { Crypto } from '../../ports/crypto.ts'
import { int32At } from '../../record/header.ts'
import type { DumpRow, FileDecoder } from '../services.ts'
import { damageRow, lineageRows } from './rows.ts'
import { FileWindow, isDamage, tryDecode } from './window.ts'

/** Decodes `journal/ledger`. */
export const ledgerDecoder = (crypto: Crypto): FileDecoder => ({
  name: 'ledger',
  matches: (name, head) =>
    name === 'ledger' || (head.length >= 4 && int32At(head, 0) === LEDGER_MAGIC),
  dump: (path) => dumpLedger(crypto, path),
})

async function* dumpLedger(crypto: Crypto, path: string): AsyncGenerator<DumpRow> {
  const window = await FileWindow.open(path)
  try {
    const bytes = await window.view(0, window.size)
    const file = await tryDecode(() => decodeLedger(crypto, bytes))
    if (isDamage(file)) {
      yield damageRow(0, window.size, file.message)
      return
    }
    for (const entry of file.entries) {
      const { topicId, index: partition, generation, files, syncedEnd, seed, change } = entry
      yield { what: 'partition', topicId, partition, generation, files, syncedEnd }
      if (entry.skipsJournal) yield { what: 'skips the journal' }
      yield* lineageRows(entry.lineage)
      for (const end of entry.validEnds) yield { what: 'truncation', end }
      if (seed !== null) yield { what: 'seed', base: seed.base, bytes: seed.producers.length }
      if (change !== null) yield { what: 'change', ...change }
    }
    if (file.length < window.size)
      yield damageRow(file.length, window.size, 'the last block is torn')
  } finally {
    await window.close()
  }
}
