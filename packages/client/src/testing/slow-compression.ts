/** Compression for tests and the simulator. It takes random fake time, so that batches are ready in another order than they were begun. */
import type { Random } from '@ottla/base'
import type { Timers } from '@ottla/base/time'
import { compressInPieces } from '@ottla/protocol/records'
import type { NewCompress } from '../producer/compressor.ts'

const WORK_MS_MAX = 20

export function slowCompression({ timers, random }: { timers: Timers; random: Random }): NewCompress {
  return (codec, level) => async (records) => {
    await timers.sleep(random.below(WORK_MS_MAX))
    return compressInPieces(codec, records, level)
  }
}
