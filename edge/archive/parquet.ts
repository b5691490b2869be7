// Loads the writer of Parquet exports. Only servers import this file: the writer would not fit into
// the Worker's bundle, and a Worker leaves exports to a broker.
import type { RecordTools } from '../../src/record/section.ts'
import type { RowFile } from './rows.ts'

/** Starts a file. */
export async function openParquet(tools: RecordTools): Promise<RowFile> {
  const { ParquetStream } = await import('../../src/services/iceberg/core/parquet/stream.ts')
  return new ParquetStream(tools)
}
