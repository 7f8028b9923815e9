/**
 * Compression for tests and the simulator. It takes a random amount of fake time, so that batches become ready out of
 * order.
 */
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
