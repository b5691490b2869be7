// Lists the formats that `dump` supports, in detection order. The segment decoder comes last
// because it can match on a single byte.
import type { Crypto } from '../../ports/crypto.ts'
import type { FileDecoder } from '../services.ts'
import { archiveDecoders } from './archive.ts'
import { journalDecoder } from './journal.ts'
import { ledgerDecoder } from './ledger.ts'
import { raftLogDecoder } from './raft-log.ts'
import { raftSnapshotDecoder, raftStateDecoder } from './raft-state.ts'
import { segmentDecoder, spareDecoder } from './segment.ts'
import {
  ballastDecoder,
  logStartDecoder,
  metaDecoder,
  purgeOffsetDecoder,
  replicasDecoder,
  uptimeDecoder,
  tipDecoder,
} from './small-files.ts'
import { tailDecoder } from './tail.ts'

/** The decoders of every file that a broker writes. */
export const fileDecoders = (crypto: Crypto): readonly FileDecoder[] => [
  metaDecoder,
  replicasDecoder,
  uptimeDecoder,
  tipDecoder,
  logStartDecoder,
  ballastDecoder,
  purgeOffsetDecoder,
  ...archiveDecoders(crypto),
  raftStateDecoder(crypto),
  raftSnapshotDecoder(crypto),
  raftLogDecoder(crypto),
  journalDecoder(crypto),
  ledgerDecoder(crypto),
  tailDecoder(crypto),
  spareDecoder,
  segmentDecoder(crypto),
]
