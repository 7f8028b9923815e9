/** Builds the logs of a backup on a disk in memory, for the cases of the functions that read them. */
import { MemoryDisk } from '@ottla/base/disk'
import {
  BatchBuilder,
  batchLastOffset,
  buildEmptyBatch,
  buildEndTransactionBatch,
  type Codec,
  type LogRecord,
} from '@ottla/protocol/records'
import { committedRecords, type StoredLog } from '../restore/stored-log.ts'

export class StoredLogs {
  readonly disk = new MemoryDisk()
  readonly signal = new AbortController().signal
  #count = 0

  /**
   * `|` separates segments, and a space separates batches. A batch is `a@1,k=b@2`, with values, keys and timestamps, or
   * `7:a` in a transaction of the producer 7. `7+@3` commits it, and `7-` aborts it. `_` is an empty batch, and `.` an
   * offset that compaction has removed.
   */
  of(text: string, { startOffset = 0, codec = 'none' as Codec } = {}): StoredLog {
    let offset = 0
    let endOffset = 0
    const segments = text
      .split(' | ')
      .filter(Boolean)
      .map((part) => {
        const baseOffset = endOffset
        const batches = part.split(' ').flatMap((word) => {
          const batch = word === '.' ? null : batchOf(word, { baseOffset: offset, codec })
          offset = batch === null ? offset + 1 : batchLastOffset(batch, 0) + 1
          if (batch !== null) endOffset = offset
          return batch ?? []
        })
        const [path, content] = [`/${this.#count++}.log`, Buffer.concat(batches)]
        this.disk.replaceFile(path, content)
        return { path, baseOffset, endOffset, bytes: content.length, oldestMs: null }
      })
    return { startOffset, endOffset, segments }
  }

  /** Returns the committed records, such as `0:a 2:b`. */
  async text(log: StoredLog): Promise<string> {
    return textOf(await Array.fromAsync(committedRecords(log, this)))
  }
}

export function textOf(records: readonly Pick<LogRecord, 'offset' | 'value'>[]): string {
  return records.map(({ offset, value }) => `${offset}:${value}`).join(' ')
}

function batchOf(word: string, { baseOffset, codec }: { baseOffset: number; codec: Codec }): Buffer {
  if (word === '_') return buildEmptyBatch({ offset: baseOffset, leaderEpoch: 0 })
  const [, producer, kind, rest] = /^(?:(\d+)([:+-]))?(.*)$/.exec(word)!
  const ofProducer = { baseOffset, leaderEpoch: 0, producerId: Number(producer ?? -1), producerEpoch: 0 }
  if (kind === '+' || kind === '-') {
    const marker = { commit: kind === '+', coordinatorEpoch: 0, timestampMs: Number(rest!.slice(1)) }
    return buildEndTransactionBatch({ ...ofProducer, ...marker })
  }
  const builder = new BatchBuilder({ codec })
  for (const record of rest!.split(',')) {
    const [, key = null, value, timestamp = 0] = /^(?:([^=]*)=)?([^@]*)(?:@(\d+))?$/.exec(record)!
    builder.append({ key, value: value || null, timestampMs: Number(timestamp) })
  }
  return builder.build({ ...ofProducer, transactional: kind === ':' })
}
