/**
 * Handles a call that has thrown, by the rules of `forEachBatch` (group/retries.ts): a backoff until the last attempt,
 * then halves without a backoff, and a dead letter for a record that has used its attempts alone.
 */
import { listed } from '@ottla/base'
import { isLogAppendTime } from '@ottla/protocol/records'
import { blameOf, isUnrecoverable } from '../../blame.ts'
import type { Client } from '../../client.ts'
import { errorText } from '../group/dead-letters.ts'
import { partitionKey } from '../group/membership.ts'
import {
  type Counts,
  checkedRetries,
  finalError,
  offsetsText,
  type RetryOptions,
  retryBackoffMs,
  sendDeadLetter,
} from '../group/retries.ts'
import type { Bulk, Bulks } from './bulks.ts'

type BulkRetriesOptions = RetryOptions & { readonly group: string; readonly bulks: Bulks }

/** The number of partitions that a warning names. */
const NAMED_PARTITIONS_MAX = 100

export class BulkRetries {
  readonly #client: Client
  readonly #options: BulkRetriesOptions
  readonly #counts = new WeakMap<Bulk, Counts>()
  readonly #halves = new WeakSet<Bulk>()
  /** The bulk that has failed last, and the monotonic time at which its backoff ends. */
  #backoff: { readonly bulk: Bulk; readonly untilMs: number } | null = null

  /** Throws RangeError if `attempts` is invalid. */
  constructor(client: Client, options: BulkRetriesOptions) {
    this.#client = client
    this.#options = checkedRetries('BulkConsumer.forEach', options)
  }

  attemptOf(bulk: Bulk): number {
    return 1 + (this.#counts.get(bulk)?.record ?? 0)
  }

  /** The monotonic time at which the bulk's call may begin. */
  dueMsOf(bulk: Bulk): number {
    return this.#backoff?.bulk === bulk ? this.#backoff.untilMs : bulk.dueMs
  }

  /**
   * Returns true if the bulk's only record is now a dead letter, and false if its records come again. Rethrows the
   * error if it ends `forEach`. A failure `isExcused` if other members may own the records.
   */
  async failed(bulk: Bulk, { error, isExcused }: { error: unknown; isExcused: boolean }): Promise<boolean> {
    const { attempts = 1, deadLetters, group, bulks } = this.#options
    const blame = blameOf(error)
    const final = (): unknown => finalError(this.#client, { group, where: placeOf(bulk), error })
    if (blame === 'fatal' || (attempts === 1 && deadLetters === undefined)) throw final()
    if (isExcused) return false
    const counts = this.#counts.get(bulk) ?? { record: 0, transient: 0, environment: 0 }
    this.#counts.set(bulk, counts)
    const count = ++counts[blame]
    const hasAttempts = count < attempts && !isUnrecoverable(error)
    if (blame === 'transient' || (hasAttempts && !(blame === 'record' && this.#halves.has(bulk)))) {
      const describe = (): string =>
        `the handler has failed ${count} times with ${bulk.recordCount} records, at ${placeOf(bulk)}, and all partitions wait until a retry succeeds: ${errorText(error)}`
      const waitMs = retryBackoffMs(this.#client, { ...this.#options, count, describe })
      this.#backoff = { bulk, untilMs: this.#client.ports.clock.monotonicMs() + waitMs }
      return false
    }
    if (blame !== 'record' || deadLetters == null) throw final()
    if (bulk.recordCount > 1) for (const half of bulks.halve()) this.#halves.add(half)
    if (bulk.recordCount > 1 || hasAttempts) return false
    const { batch, records } = bulk.chunks[0]!
    const failure = { error, group, isLogAppendTime: isLogAppendTime(batch.header.attributes) }
    await sendDeadLetter(this.#client, { record: records[0]!, failure, deadLetters })
    return true
  }
}

/** Names the first and the last offset of each partition. */
function placeOf({ chunks }: Bulk): string {
  const places = Array.from(Map.groupBy(chunks, ({ batch }) => partitionKey(batch)).values(), (own) =>
    offsetsText(own[0]!.batch, { first: own[0]!.records[0]!.offset, last: own.at(-1)!.records.at(-1)!.offset }),
  )
  return listed(places, { max: NAMED_PARTITIONS_MAX }) || 'partitions that it has lost'
}
