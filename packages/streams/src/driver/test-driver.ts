/** The test driver, which runs an application's real tasks and operators against in-memory topics and stores. */
import type { TypedRecord, TypedTopic } from '@ottla/client'
import type { RecordHeader } from '@ottla/protocol/records'
import { checkedTopic, checkOptions } from '../dsl/options.ts'
import { type Duration, durationMs } from '../duration.ts'
import type { Queryable, TaskEvent, Topology } from '../topology.ts'
import { MemoryCluster } from './memory-cluster.ts'

const PARTITIONS_MAX = 1000

export interface TestOptions {
  /** The partition count of all topics, or of some topics by name. Default: 1. */
  readonly partitions?: number | Readonly<Record<string, number>>
  /**
   * The initial time of the clock, in ms since the Unix epoch. It is the timestamp of records that have none. Default:
   * 0, and no event time counts as far in the future.
   */
  readonly nowMs?: number
}

/** A record that the application has written. */
export interface OutputRecord<K, V> {
  readonly key: K | null
  readonly value: V | null
  readonly timestampMs: number
  readonly partition: number
  readonly headers: readonly RecordHeader[]
}

/**
 * Runs an application without a broker. Each method resolves when all resulting records have been processed, and
 * rejects if a handler fails.
 */
export class TestDriver {
  readonly #topology: Topology
  readonly #cluster: MemoryCluster
  readonly #readCounts = new Map<string, number>()
  /** Calls run sequentially. After a failure, later calls fail too, because the state is no longer consistent. */
  #last: Promise<unknown> = Promise.resolve()

  /** @internal */
  constructor(topology: Topology, options: TestOptions) {
    checkOptions('test()', options, ['partitions', 'nowMs'])
    const { partitions = 1, nowMs = 0 } = options
    const counts = new Map(typeof partitions === 'object' ? Object.entries(partitions) : [])
    const otherCount = typeof partitions === 'object' ? 1 : partitions
    if (
      ![otherCount, ...counts.values()].every(
        (count) => Number.isInteger(count) && count >= 1 && count <= PARTITIONS_MAX,
      )
    ) {
      throw new RangeError(`The "partitions" option of test() must contain integers from 1 to ${PARTITIONS_MAX}`)
    }
    const used = [...topology.sourceTopics, ...topology.sinkTopics, ...topology.globalTables.map(({ topic }) => topic)]
    const unused = [...counts.keys()].find((topic) => !used.includes(topic))
    if (unused !== undefined)
      throw new TypeError(`"partitions" of test() names "${unused}", which is not an input or a sink`)
    this.#topology = topology
    this.#cluster = new MemoryCluster(topology, (topic) => counts.get(topic) ?? otherCount)
    this.#cluster.hasArbitraryClock = options.nowMs === undefined
    this.#cluster.nowMs = durationMs(nowMs, 'The "nowMs" option of test()')
  }

  /** The records that were late, undecodable, skipped, failed or far in the future. */
  get events(): readonly TaskEvent[] {
    return this.#cluster.events
  }

  /**
   * Appends records to an input topic, and processes them. To send invalid bytes, use a topic of the same name with
   * `formats.bytes`.
   */
  async send<VIn, VOut, KIn, KOut>(
    topic: TypedTopic<VIn, VOut, KIn, KOut>,
    records: TypedRecord<NoInfer<KIn>, NoInfer<VIn>> | readonly TypedRecord<NoInfer<KIn>, NoInfer<VIn>>[],
  ): Promise<void> {
    const typed = checkedTopic(topic, 'send()')
    const { sourceTopics, globalTables } = this.#topology
    if (!sourceTopics.includes(typed.name) && !globalTables.some((table) => table.topic === typed.name))
      throw new Error(`The application does not read from topic "${typed.name}"`)
    await this.#run(async () => {
      for (const record of [records].flat())
        this.#cluster.append(typed.name, await typed.encode(record as TypedRecord<unknown, unknown>))
    })
  }

  /** Returns the records that the application has written to a topic since the last call. */
  async read<VIn, VOut, KIn, KOut>(
    topic: TypedTopic<VIn, VOut, KIn, KOut>,
  ): Promise<OutputRecord<Awaited<KOut>, Awaited<VOut>>[]> {
    const typed = checkedTopic(topic, 'read()')
    if (!this.#topology.sinkTopics.includes(typed.name))
      throw new Error(`The application does not write to topic "${typed.name}"`)
    await this.#last
    const all = this.#cluster.records(typed.name)
    const unread = all.slice(this.#readCounts.get(typed.name) ?? 0)
    this.#readCounts.set(typed.name, all.length)
    return (await Promise.all(unread.map((record) => typed.decode(record)))).map((decoded) => {
      if (decoded.error !== null) throw decoded.error
      const { key, value, timestampMs, partition, headers } = decoded
      return { key, value, timestampMs, partition, headers } as OutputRecord<Awaited<KOut>, Awaited<VOut>>
    })
  }

  /**
   * Advances the wall clock, so that partitions without records become idle. It advances event time only if the
   * application sets `advanceByClockAndDropLateAfter`.
   */
  async advance(duration: Duration): Promise<void> {
    const ms = durationMs(duration, 'The argument of advance()')
    await this.#run(async () => {
      await this.#cluster.settle()
      this.#cluster.nowMs += ms
    })
  }

  /**
   * Ends the input as `run({ until: 'end' })` does: all windows close, and pending timers fire. More input starts a new
   * run.
   */
  async end(): Promise<void> {
    await this.#run(() => {
      this.#cluster.isBounded = true
    })
    await this.restart()
  }

  /** Discards all in-memory state, and continues from the stored state, as after a restart. */
  async restart(): Promise<void> {
    await this.#run(() => {
      this.#cluster.isBounded = false
      for (const task of this.#cluster.tasks) this.#cluster.close(task)
    })
  }

  /** Returns a reader for a table, a windowed aggregation, or the state of `process`. */
  query<Reader>(state: Queryable<Reader>): Reader {
    return state.readerOn(this.#cluster)
  }

  #run(change: () => void | Promise<void>): Promise<unknown> {
    this.#last = this.#last.then(change).then(() => this.#cluster.settle())
    return this.#last
  }
}
