/** Builds the record batches of a machine, one at a time, in memory that it uses again. */
import { BatchBuilder, type Codec } from '@ottla/protocol/records'
import type { CoordinatorRecord, StepTransaction } from './state-machine.ts'

/** Larger than any sensible `max.message.bytes`. The log refuses batches above the limit of its topic. */
const BATCH_BYTES_MAX = 64 * 1024 * 1024
/** Memory that is kept between batches. Larger batches are rare, so their memory is freed. */
const KEPT_BYTES_MAX = 64 * 1024

interface BatchOptions {
  readonly timestampMs: number
  readonly codec: Codec
  readonly transaction: StepTransaction | null
}

export class ReusableBatchBuilder {
  #builder: BatchBuilder | null = null
  #codec: Codec = 'none'

  /** One batch of all records. The buffer is valid until the next call. Null if the records do not fit into a batch. */
  build(records: readonly CoordinatorRecord[], { timestampMs, codec, transaction }: BatchOptions): Buffer | null {
    const builder = this.#empty(codec)
    for (const { key, value } of records) if (!builder.append({ timestampMs, key, value })) return this.#tooLarge()
    const batch =
      transaction === null
        ? builder.build()
        : builder.build({
            producerId: transaction.producerId,
            producerEpoch: transaction.epoch,
            transactional: true,
          })
    if (builder.sizeBytes > KEPT_BYTES_MAX) this.#builder = null
    return batch
  }

  #empty(codec: Codec): BatchBuilder {
    if (this.#builder === null || this.#codec !== codec) {
      this.#builder = new BatchBuilder({ bytesMax: BATCH_BYTES_MAX, codec })
      this.#codec = codec
    }
    this.#builder.reset()
    return this.#builder
  }

  #tooLarge(): null {
    this.#builder = null
    return null
  }
}
