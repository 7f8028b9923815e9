/**
 * What the brokers have acknowledged for one partition, and the comparison of that with what they return at the end.
 */
import { BatchBuilder, batchesIn, recordsOf } from '@ottla/protocol/records'

export interface Audit {
  /** The number of acknowledged records. */
  readonly acknowledged: number
  /** Acknowledged records that the partition does not have. */
  readonly lost: number
  /** Records that the partition has again, or after a later one. */
  readonly repeated: number
  /** Partitions whose committed offset is below one that was acknowledged. */
  readonly lostCommits: number
}

export const VALUE_BYTES = 200

const builder = new BatchBuilder({ bytesMax: Number.POSITIVE_INFINITY })
const numberedValue = Buffer.alloc(VALUE_BYTES)

/** Returns a batch of an idempotent producer. Each value begins with the record's sequence number. */
export function numberedBatch(
  fields: { readonly producerId: number; readonly producerEpoch: number; readonly baseSequence: number },
  { count, timestampMs }: { readonly count: number; readonly timestampMs: number },
): Buffer {
  builder.reset()
  for (let index = 0; index < count; index++) {
    numberedValue.writeUInt32BE(fields.baseSequence + index)
    builder.append({ timestampMs, key: null, value: numberedValue })
  }
  return Buffer.from(builder.build(fields))
}

export class Ledger {
  /** The records with a lower sequence number than this are acknowledged. */
  acknowledged = 0
  /** The highest offset whose commit was acknowledged. */
  committed = -1
  /** The offset at which the final read continues. */
  readOffset = 0
  #nextSequence = 0
  #found = 0
  #repeated = 0

  /** Takes the next batches of the final read, which starts at offset 0. */
  read(batches: Buffer): void {
    for (const batch of batchesIn(batches)) {
      for (const { offset, value } of recordsOf(batch)) {
        const sequence = value!.readUInt32BE()
        if (sequence < this.#nextSequence) this.#repeated++
        else if (sequence < this.acknowledged) this.#found++
        this.#nextSequence = Math.max(this.#nextSequence, sequence + 1)
        this.readOffset = offset + 1
      }
    }
  }

  /** Call this after the final read, with the offset that the coordinator returns. */
  audit(committedOffset: number): Audit {
    return {
      acknowledged: this.acknowledged,
      lost: this.acknowledged - this.#found,
      repeated: this.#repeated,
      lostCommits: committedOffset < this.committed ? 1 : 0,
    }
  }
}

export function sumOfAudits(audits: readonly Audit[]): Audit {
  const sum = (name: keyof Audit): number => audits.reduce((total, audit) => total + audit[name], 0)
  return {
    acknowledged: sum('acknowledged'),
    lost: sum('lost'),
    repeated: sum('repeated'),
    lostCommits: sum('lostCommits'),
  }
}
