/** Reads the segment files of a backup. */
import type { Disk } from '@ottla/base/disk'
import { BATCH_MALFORMED, batchesIn, nextBatchAt } from '@ottla/protocol/records'

const CHUNK_BYTES = 1024 * 1024

/** Yields the content of a file. Each chunk is valid until the next one is requested. */
export async function* chunksOf(disk: Disk, path: string): AsyncGenerator<Buffer> {
  const file = disk.open(path, { readOnly: true })
  try {
    const buffer = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, file.size()))
    for (let position = 0; ;) {
      const count = await file.read(buffer, position)
      if (count === 0) return
      position += count
      yield buffer.subarray(0, count)
    }
  } finally {
    file.close()
  }
}

/** Yields the batches of a segment. Rejects if the file has anything else, but checks no checksum. */
export async function* batchesOf(disk: Disk, path: string): AsyncGenerator<Buffer> {
  let rest = Buffer.alloc(0)
  for await (const chunk of chunksOf(disk, path)) {
    rest = Buffer.concat([rest, chunk])
    for (const batch of batchesIn(rest)) {
      rest = rest.subarray(batch.length)
      yield batch
    }
    if (nextBatchAt(rest, 0) === BATCH_MALFORMED) break
  }
  if (rest.length > 0) throw new Error(`${path} is damaged: it has an incomplete or malformed batch`)
}
