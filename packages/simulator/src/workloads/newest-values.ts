/**
 * A compacted topic used as a table: entities are created, updated and permanently deleted, some in transactions. Slow
 * readers repeatedly build a map from the whole log. A reader that reaches the end within `delete.retention.ms` has no
 * deleted or aborted entity in its map, and receives no record that compaction removed before it started.
 *
 * Each replica compacts independently, by its own clock. So a read is checked only if the same broker process was the
 * leader throughout, its clock did not jump, and the reader's metadata named this leader, because a deposed leader may
 * keep serving. At the end, all replicas must yield the same map.
 */
import { type Random, seededRandom } from '@ottla/base'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { Client } from '@ottla/client'
import { AssignedConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import type { CommittedLog } from '../checkers/committed-records.ts'
import type { Events } from '../checkers/events.ts'
import { TRANSACTION_TIMEOUT_MS } from './transaction-requests.ts'
import { nameOf, OWN_HEADER, type Seen, type TopicPartition, type Workload } from './workload.ts'

/** The placeholder for the value of a tombstone. */
export const DELETED = 'deleted'

export interface NewestValuesOptions {
  readonly time: FakeTime
  readonly seed: number | string
  readonly events: Events
  readonly topicPartition: TopicPartition
  readonly writer: Client
  readonly reader: Client
  /** Returns the leader's id, or −1 if there is no leader. */
  readonly leaderId: () => number
  /** Identifies the leader, its incarnation and its clock. A read is checked only while this value is unchanged. */
  readonly leadership: () => string
  /** Returns the offsets that are currently in the leader's files. */
  readonly stored: () => ReadonlySet<number>
  /** Returns the log of each replica, by broker id, after all brokers have stopped. */
  readonly replicas: () => ReadonlyMap<number, CommittedLog>
}

/** The topic's `delete.retention.ms`. */
export const DELETE_RETENTION_MS = 3_000

const WRITE_PAUSE_MS_MAX = 300
const ENTITIES_MAX = 4
const TRANSACTION_PAUSE_MS_MAX = 2_000
const TRANSACTION_MS_MAX = 1_500
const ABORTED_ONE_IN = 2
/** The fetch size is small, so that a reader needs several fetches. */
const FETCH_BYTES_MAX = 400
/** The pauses usually add up to less than `DELETE_RETENTION_MS`. */
const READ_PAUSE_MS_MAX = 150
const OPEN_PAUSE_MS = 300
const TIMEOUTS = { deliveryTimeoutMs: 10_000, requestTimeoutMs: 3_000 }
/** The maximum number of reported anomalies per kind. */
const REPORTED_MAX = 3

export class NewestValues implements Workload {
  readonly #options: NewestValuesOptions
  readonly #random: Random
  readonly #writes: Write[] = []
  readonly #abortedKeys = new Set<string>()
  readonly #anomalies: string[] = []
  readonly #calm = new AbortController()
  readonly #stop = new AbortController()
  readonly #running: Promise<void>[]
  /** The number of running writer loops. */
  #writers = 2

  constructor(options: NewestValuesOptions) {
    this.#options = options
    this.#random = seededRandom(`newest values of ${options.seed}`)
    const ended = (): void => void this.#writers--
    const writing = [this.#keepWriting(), this.#keepTransacting()].map((one) => one.finally(ended))
    this.#running = [...writing, this.#keepReading()]
  }

  quiesce(): void {
    this.#calm.abort()
  }

  /**
   * The workload is not quiescent while a writer runs, because a transaction that begins late would still be open when
   * the brokers stop.
   */
  unrest(): string | null {
    return this.#writers === 0 ? null : 'a compacted topic is still receiving writes'
  }

  check(): string[] {
    const written = { writes: this.#writes, abortedKeys: this.#abortedKeys }
    const left = Array.from(this.#options.replicas(), ([id, log]) => checkReplica(log, id, written)).flat()
    return [...this.#anomalies.slice(0, REPORTED_MAX), ...left.slice(0, REPORTED_MAX)]
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#calm.abort()
    this.#stop.abort(new Error('The run has ended'))
    await Promise.all(this.#running)
  }

  async #keepWriting(): Promise<void> {
    const { writer, time, topicPartition } = this.#options
    const producer = new Producer(writer, TIMEOUTS)
    const living = new Map<number, string>()
    for (let number = 0; !this.#calm.signal.aborted; number++) {
      const at = this.#random.below(ENTITIES_MAX)
      const isDeletion = living.has(at) && this.#random.below(2) === 0
      const key = living.get(at) ?? `entity ${number}`
      if (isDeletion) living.delete(at)
      else living.set(at, key)
      const write: Write = { key, isDeletion, offset: null }
      this.#writes.push(write)
      const record = isDeletion
        ? { value: null, headers: [{ key: OWN_HEADER, value: DELETED }] }
        : { value: `${number}` }
      producer.send(topicPartition.topic, { partition: topicPartition.partition, key, ...record }).then(
        ({ offset }) => {
          write.offset = offset
        },
        () => undefined,
      )
      await pause(time, 1 + this.#random.below(WRITE_PAUSE_MS_MAX), this.#calm.signal)
    }
    await producer[Symbol.asyncDispose]()
  }

  /** Runs transactions in a loop. Each transaction stays open for a while, and then commits or fails. */
  async #keepTransacting(): Promise<void> {
    const { writer, time, topicPartition, events } = this.#options
    const { signal } = this.#calm
    const ids = { transactionalId: 'newest', transactionTimeoutMs: TRANSACTION_TIMEOUT_MS }
    const producer = new Producer(writer, { ...TIMEOUTS, ...ids })
    for (let number = 0; !signal.aborted; number++) {
      await pause(time, this.#random.below(TRANSACTION_PAUSE_MS_MAX), signal)
      const isAborted = this.#random.below(ABORTED_ONE_IN) === 0
      const key = isAborted ? `aborted ${number}` : 'committed'
      if (isAborted) this.#abortedKeys.add(key)
      const transacting = producer.transaction(async (transaction) => {
        await transaction.send(topicPartition.topic, { partition: topicPartition.partition, key, value: `${number}` })
        await pause(time, this.#random.below(TRANSACTION_MS_MAX), signal)
        if (isAborted) throw new Error('The application has failed')
        events.count('map written')
      })
      await transacting.catch(() => undefined)
    }
    await producer[Symbol.asyncDispose]()
  }

  async #keepReading(): Promise<void> {
    const { signal } = this.#stop
    while (!signal.aborted) {
      await this.#read().catch(() => undefined)
      await pause(this.#options.time, OPEN_PAUSE_MS, signal)
    }
  }

  async #read(): Promise<void> {
    const { time, reader, topicPartition, leadership, stored, events } = this.#options
    const { signal } = this.#stop
    const [beganMs, led, storedBefore] = [time.monotonicMs(), leadership(), stored()]
    const assignments = [{ ...topicPartition, from: 'beginning', until: 'end' } as const]
    const isolation = 'read_committed' as const
    const small = { fetchBytesMax: FETCH_BYTES_MAX, partitionBytesMax: FETCH_BYTES_MAX, bufferBytesMax: 1 }
    await using consumer = await AssignedConsumer.open(reader, { assignments, isolation, ...small }, { signal })
    const isKnown = (): boolean =>
      reader.metadata.leader(topicPartition.topic, topicPartition.partition)?.leaderId === this.#options.leaderId()
    if (!isKnown()) return
    const reading: NewestReading = { records: [], storedBefore }
    for await (const batch of consumer.batches({ signal })) {
      for (const { offset, key, value } of batch.records()) {
        reading.records.push({ offset, key: String(key), isDeletion: value === null })
      }
      await pause(time, this.#random.below(READ_PAUSE_MS_MAX), signal)
    }
    if (time.monotonicMs() - beganMs >= DELETE_RETENTION_MS || leadership() !== led || !isKnown()) return
    events.count('map read')
    this.#anomalies.push(...checkNewest(reading, { writes: this.#writes, abortedKeys: this.#abortedKeys }))
  }
}

async function pause(time: FakeTime, delayMs: number, signal: AbortSignal): Promise<void> {
  await time.sleep(delayMs, { signal }).catch(() => undefined)
}

export interface Write {
  readonly key: string
  readonly isDeletion: boolean
  /** The offset of the record, or null if it was not acknowledged. */
  offset: number | null
}

interface Written {
  readonly writes: readonly Write[]
  /** Keys that were only written in transactions that were aborted. */
  readonly abortedKeys: ReadonlySet<string>
}

interface NewestReading {
  /**
   * The committed records from the log start to the log end at the time of the read, in the order in which they were
   * read.
   */
  readonly records: { readonly offset: number; readonly key: string; readonly isDeletion: boolean }[]
  /** The offsets that the leader had stored when the reader began. */
  readonly storedBefore: ReadonlySet<number>
}

/** Compares the key-value map that a reader built from a compacted topic with the records that were written. Pure. */
export function checkNewest({ records, storedBefore }: NewestReading, written: Written): string[] {
  const endOffset = (records.at(-1)?.offset ?? -1) + 1
  const wrong = undead({ records, endOffset }, written).map((anomaly) => `${anomaly} by a reader`)
  const storedEnd = Math.max(-1, ...storedBefore)
  const gone = records.find(({ offset }) => offset <= storedEnd && !storedBefore.has(offset))
  return gone === undefined
    ? wrong
    : [...wrong, `superseded: a reader received offset ${gone.offset}, which compaction had removed`]
}

/** Checks one replica at the end of a run. Every replica is checked, because any of them may become the next leader. */
export function checkReplica(
  { records, open, ...topicPartition }: CommittedLog,
  brokerId: number,
  written: Written,
): string[] {
  const read = records.map(({ offset, key, value }: Seen) => ({
    offset,
    key: key ?? '',
    isDeletion: value === DELETED,
  }))
  const wrong = undead({ records: read, endOffset: Number.POSITIVE_INFINITY }, written)
  const hanging = open.slice(0, 1).map(({ offset }) => `hanging: the transaction at offset ${offset} has no marker`)
  return [...wrong, ...hanging].map((anomaly) => `${anomaly} in ${nameOf(topicPartition)} on ${brokerId}`)
}

/** Returns the keys that are present even though they were deleted before `endOffset` or were never committed. */
function undead(
  { records, endOffset }: Pick<NewestReading, 'records'> & { endOffset: number },
  { writes, abortedKeys }: Written,
): string[] {
  const map = new Map<string, number>()
  for (const { key, offset, isDeletion } of records) {
    if (isDeletion) map.delete(key)
    else map.set(key, offset)
  }
  const deleted = writes.flatMap(({ key, isDeletion, offset }) => {
    const at = map.get(key)
    if (!isDeletion || offset === null || at === undefined || offset < at || offset >= endOffset) return []
    return [`deleted key: "${key}" at offset ${at} is visible despite its tombstone at ${offset}`]
  })
  const aborted = [...map].filter(([key]) => abortedKeys.has(key))
  return [
    ...deleted,
    ...aborted.map(([key, at]) => `aborted read: "${key}" at offset ${at} is visible although it was aborted`),
  ]
}
