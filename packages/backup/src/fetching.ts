/** Fetches ranges of partitions into their copies, within a rate limit. */
import { withTimeout } from '@ottla/base/time'
import { type Client, isOneOf } from '@ottla/client'
import { type FetchedBatch, Fetcher, PartitionPosition } from '@ottla/client/consumer'
import type { CutOptions } from './cut.ts'
import type { PartitionCopy } from './partition-copy.ts'
import type { SegmentSink } from './segment-sink.ts'

export interface Range {
  readonly copy: PartitionCopy
  readonly topicId: string
  readonly offset: number
  readonly untilOffset: number
}

export interface FetchingOptions {
  readonly signal: AbortSignal
  /** In bytes per second. */
  readonly rateMax?: number | undefined
  readonly onProgress?: ((done: { readonly records: number; readonly bytes: number }) => void) | undefined
}

/** Each partition that is being fetched has an open segment. */
const PARTITIONS_AT_ONCE_MAX = 128
/** The remaining partitions count as damaged if no batch arrives for this long, which is enough for a failover. */
const STALLED_MS_MAX = 60_000
/** How long a topic may be missing before the topics are listed again. */
const MISSING_MS_MAX = 2000
const FETCH_BYTES_MAX = 4 * 1024 * 1024
/** The rate limit does not sleep for less, because timers are too coarse. */
const SLEEP_MS_MIN = 10

const STALLED_TEXT = `No records have arrived for ${STALLED_MS_MAX / 1000} s. Check that it has a leader, and that this machine reaches all brokers`

/** Wakes the reader when its last partition has failed, because no response will do that. */
class NothingLeft extends Error {}
class Stalled extends Error {}

export class Fetching {
  readonly #client: Client
  readonly #options: FetchingOptions & CutOptions
  readonly #done = { records: 0, bytes: 0 }
  /** When the bytes so far are within the rate limit, in monotonic ms. */
  #dueMs = 0

  constructor(client: Client, options: FetchingOptions & CutOptions) {
    this.#client = client
    this.#options = options
  }

  /**
   * Resolves with the copies that are incomplete. Either their log was deleted or truncated meanwhile, or they have been
   * added to `damage`.
   */
  async fetch(ranges: readonly Range[], sink: SegmentSink): Promise<PartitionCopy[]> {
    const open = ranges.filter(({ offset, untilOffset }) => offset < untilOffset)
    const failed: PartitionCopy[] = []
    while (open.length > 0) {
      const counts = open.slice(0, PARTITIONS_AT_ONCE_MAX).map(({ offset, untilOffset }) => untilOffset - offset)
      const some = open.splice(0, sink.beginGroup(counts))
      failed.push(...(await this.#fetchAtOnce(some)))
      const closed = await Promise.allSettled(some.map(({ copy }) => copy.pause()))
      for (const outcome of closed) if (outcome.status === 'rejected') throw outcome.reason
    }
    return failed
  }

  async #fetchAtOnce(ranges: readonly Range[]): Promise<PartitionCopy[]> {
    const copies = new Map(ranges.map((range) => [positionOf(range), range.copy]))
    const failed = new Set<PartitionCopy>()
    // With a rate limit, a response holds at most a second's worth, so that the brokers see no long bursts.
    const fetchBytesMax = Math.min(FETCH_BYTES_MAX, this.#options.rateMax ?? FETCH_BYTES_MAX)
    await using fetcher: Fetcher = new Fetcher(this.#client, {
      isolation: 'read_uncommitted',
      showsControl: true,
      fetchBytesMax,
      bufferBytesMax: fetchBytesMax,
      topicTimeoutMs: MISSING_MS_MAX,
      onPartitionError: (position, error) => {
        if (isOneOf(error, ['TOPIC_AUTHORIZATION_FAILED'])) return fetcher.fail(error)
        const copy = copies.get(position)!
        failed.add(copy)
        if (!isOneOf(error, ['OFFSET_OUT_OF_RANGE', 'UNKNOWN_TOPIC_OR_PARTITION']))
          this.#options.damage.set(copy.name, error.message)
        if (fetcher.positions.every(({ isFinished }) => isFinished)) fetcher.fail(new NothingLeft())
      },
    })
    fetcher.add([...copies.keys()])
    for (;;) {
      const batch = fetcher.isReady ? fetcher.poll() : await this.#next(fetcher)
      if (batch === undefined) break
      const position = batch.position as PartitionPosition
      const copy = copies.get(position)!
      if (!(await copy.take(batch.bytes))) fetcher.moveTo(position, copy.endOffset)
      await this.#count(batch)
      fetcher.release(batch)
      fetcher.memory.free(batch)
    }
    return ranges
      .filter(({ copy, untilOffset }) => failed.has(copy) || copy.endOffset < untilOffset)
      .map(({ copy }) => copy)
  }

  async #next(fetcher: Fetcher): Promise<FetchedBatch | undefined> {
    const { signal, damage } = this.#options
    const onTimeout = (): never => {
      throw new Stalled()
    }
    const next = () => fetcher.next({ ends: true, signal })
    try {
      return await withTimeout(next, { timers: this.#client.activeTime, timeoutMs: STALLED_MS_MAX, onTimeout })
    } catch (error) {
      if (error instanceof NothingLeft) return undefined
      if (!(error instanceof Stalled)) throw error
      const names = fetcher.positions.filter((one) => !one.isFinished).map((one) => `${one.topic}-${one.partition}`)
      // If the whole cluster is unreachable, this fails the run.
      await this.#client.metadata.refresh({ signal })
      for (const name of names) damage.set(name, STALLED_TEXT)
      return undefined
    }
  }

  async #count({ bytes, recordCount }: FetchedBatch): Promise<void> {
    const { rateMax, onProgress, signal } = this.#options
    signal.throwIfAborted()
    this.#done.records += recordCount
    this.#done.bytes += bytes.length
    onProgress?.(this.#done)
    if (rateMax === undefined) return
    const { clock, timers } = this.#client.ports
    const nowMs = clock.monotonicMs()
    this.#dueMs = Math.max(this.#dueMs, nowMs - SLEEP_MS_MIN) + (1000 * bytes.length) / rateMax
    if (this.#dueMs - nowMs >= SLEEP_MS_MIN) await timers.sleep(this.#dueMs - nowMs, { signal })
  }
}

function positionOf({ copy, topicId, offset, untilOffset }: Range): PartitionPosition {
  const position = new PartitionPosition({ topic: copy.topic, partition: copy.partition, offset, untilOffset })
  position.topicId = topicId
  position.lastEpoch = copy.lastEpoch
  return position
}
