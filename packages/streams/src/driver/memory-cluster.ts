/**
 * Holds a topology's topics, stores and tasks in memory. The caller decides which task runs next, and how much input it
 * gets.
 */
import { type Deferred, deferred, getOrInsert } from '@ottla/base'
import { systemTimers } from '@ottla/base/time'
import type { ConsumerRecord } from '@ottla/client/consumer'
import type { ProducerRecord } from '@ottla/client/producer'
import type { RecordBytes } from '@ottla/protocol/records'
import { concatenated } from '../task/checkpoints.ts'
import { partitionOfBytes } from '../task/key-formats.ts'
import { PackMerger } from '../task/packs.ts'
import type { BacklogEnd, InputPosition, StateAccess, Subtopology, Task, TaskEvent, Topology } from '../topology.ts'
import { MemoryStateStore } from './memory-store.ts'

/** A task, with the state that survives its restart. */
export interface MemoryTask {
  readonly subtopology: Subtopology
  readonly partition: number
  readonly stores: ReadonlyMap<string, MemoryStateStore>
  positions: ReadonlyMap<string, InputPosition>
  woken: Deferred<void>
  wasWoken: boolean
  running: {
    readonly task: Task
    readonly closing: AbortController
    readonly fetched: Map<string, number>
    readonly merger: PackMerger
  } | null
}

export class MemoryCluster implements StateAccess {
  readonly tasks: readonly MemoryTask[]
  readonly events: TaskEvent[] = []
  /** The unmatched records whose row may exist. See `MissType`. */
  missedCount = 0
  nowMs = 0
  /** Whether this is a bounded run, in which each source topic ends after its last record. */
  isBounded = false
  /** Set together with `isBounded` for a run that leaves its windows open. See `TaskContext`. */
  stopsAtMs: number | null = null
  hasArbitraryClock = true
  readonly #topology: Topology
  readonly #counts: Map<string, number>
  readonly #countOf: (topic: string) => number
  /** The records of each topic in append order, both for the whole topic and per partition. */
  readonly #logs = new Map<string, { all: ConsumerRecord[]; partitions: ConsumerRecord[][] }>()
  #appendCount = 0
  readonly #globalStores: ReadonlyMap<string, MemoryStateStore>
  /** The number of records that each global table has applied. */
  readonly #appliedCounts = new Map<string, number>()

  constructor(topology: Topology, countOf: (topic: string) => number) {
    this.#topology = topology
    this.#countOf = countOf
    this.#globalStores = new Map(topology.globalTables.map(({ name, codec }) => [name, new MemoryStateStore(codec)]))
    this.#counts = topology.partitionCounts(new Map(topology.sourceTopics.map((topic) => [topic, countOf(topic)])))
    this.tasks = topology.subtopologies.flatMap((subtopology) => {
      const length = Math.max(...subtopology.inputs.map((topic) => this.#counts.get(topic)!))
      return Array.from({ length }, (_, partition) => {
        const stores = new Map(subtopology.stores.map(({ name, codec }) => [name, new MemoryStateStore(codec)]))
        return {
          subtopology,
          partition,
          stores,
          positions: new Map(),
          woken: deferred(),
          wasWoken: false,
          running: null,
        }
      })
    })
  }

  append(topic: string, record: ProducerRecord): void {
    const { all, partitions } = this.#log(topic)
    const [key, value] = [bytesOf(record.key), bytesOf(record.value)]
    const partition =
      record.partition ?? (key === null ? all.length % partitions.length : partitionOfBytes(key, partitions.length))
    const log = partitions[partition]
    if (log === undefined)
      throw new RangeError(`The topic "${topic}" has no partition ${partition}: set the "partitions" option of test()`)
    const headers = (record.headers ?? []).map((header) => ({ key: header.key, value: bytesOf(header.value) }))
    const appended = {
      topic,
      partition,
      offset: log.length,
      timestampMs: record.timestampMs ?? this.nowMs,
      key,
      value,
      headers,
    }
    log.push(appended)
    all.push(appended)
    this.#appendCount++
  }

  records(topic: string): readonly ConsumerRecord[] {
    return this.#log(topic).all
  }

  /** Runs all tasks until none makes progress. */
  async settle(): Promise<void> {
    for (let isActive = true; isActive;) {
      await this.loadGlobalTables()
      isActive = false
      for (const task of this.tasks) isActive = (await this.step(task)) || isActive
    }
  }

  /**
   * Fetches up to `recordsMax` records of each input, processes them, and commits. Returns whether the task made
   * progress.
   */
  async step(one: MemoryTask, recordsMax = Infinity): Promise<boolean> {
    const appendCount = this.#appendCount
    const count = this.process(one, recordsMax)
    const { task, closing } = one.running!
    task.beginCheckpoint({ isFinal: true })
    this.commit(one)
    while (task.isBusy) {
      await one.woken.promise
      one.woken = deferred()
      closing.signal.throwIfAborted()
      this.commit(one)
    }
    this.commit(one)
    return count > 0 || one.wasWoken || this.#appendCount > appendCount
  }

  /** The first part of `step`, which does not wait for asynchronous calls. Returns the number of processed records. */
  process(one: MemoryTask, recordsMax: number): number {
    one.running ??= this.#open(one)
    const { task, fetched } = one.running
    let count = 0
    for (const [topic, from] of fetched) {
      const log = this.#log(topic).partitions[one.partition]!
      const records = log.slice(from, from + recordsMax)
      const nextOffset = from + records.length
      const isEnded = this.isBounded && this.#topology.sourceTopics.includes(topic)
      task.add(topic, records, {
        nextOffset,
        endOffset: log.length,
        state: nextOffset < log.length ? 'lagging' : isEnded ? 'ended' : 'caught-up',
      })
      fetched.set(topic, nextOffset)
      count += records.length
    }
    one.woken = deferred()
    one.wasWoken = false
    return count + task.process({ nowMs: this.nowMs, recordsMax })
  }

  /** Commits the task's complete checkpoints. */
  commit(one: MemoryTask): void {
    const { task, merger } = one.running!
    const checkpoint = task.takeCheckpoint()
    if (checkpoint === null) return
    const packs = merger.merge(checkpoint.channels, { nowMs: this.nowMs, isUrgent: true })
    for (const [topic, records] of concatenated([checkpoint.outputs, packs]))
      for (const record of records) this.append(topic, record)
    for (const [name, changes] of checkpoint.changes) one.stores.get(name)!.commit(changes)
    one.positions = checkpoint.positions
  }

  /** Closes the task. The next step recreates it from its committed state. */
  close(one: MemoryTask): void {
    one.running?.closing.abort()
    one.running = null
    one.woken.resolve()
    for (const store of one.stores.values()) store.rollBack()
  }

  partitionCount(store: string): number {
    if (this.#globalStores.has(store)) return 1
    return this.tasks.filter(({ stores }) => stores.has(store)).length
  }

  async read(store: string, { partition, request }: { partition: number; request: string }): Promise<string> {
    const table = this.#topology.globalTables.find(({ name }) => name === store)
    if (table !== undefined) return table.serve(this.#globalStores.get(store)!, request)
    const owner = this.tasks.find((one) => one.partition === partition && one.stores.has(store))
    if (owner === undefined) throw new Error(`The application has no state store "${store}"`)
    return this.#topology.stores.find(({ name }) => name === store)!.serve(owner.stores.get(store)!, request)
  }

  async loadGlobalTables(): Promise<void> {
    for (const { name, topic, apply } of this.#topology.globalTables) {
      const store = this.#globalStores.get(name)!
      const records = this.records(topic).slice(this.#appliedCounts.get(name) ?? 0)
      this.#appliedCounts.set(name, this.records(topic).length)
      await apply(records, { store, report: (event) => void this.events.push(event) })
      store.takeChanges()
    }
  }

  #open(one: MemoryTask): NonNullable<MemoryTask['running']> {
    const { subtopology, partition, stores, positions } = one
    const closing = new AbortController()
    const task = subtopology.createTask({
      partition,
      partitionCounts: this.#counts,
      stores,
      positions,
      signal: closing.signal,
      globalStores: this.#globalStores,
      timers: systemTimers,
      skipsBackoff: true,
      hasArbitraryClock: this.hasArbitraryClock,
      isBounded: this.isBounded,
      stopsAtMs: this.stopsAtMs,
      partitionsConfirmedMs: () => Infinity,
      backlogEndOf: (topic) => this.#backlogEnd(topic, partition),
      // `settle` loads the global tables before it runs the tasks.
      globalEndOf: () => ({ offset: 0 }),
      wake: () => {
        one.wasWoken = true
        one.woken.resolve()
      },
      report: (event) => {
        // A test advances the clock in jumps, so a stall is no sign of a problem.
        if ('count' in event) this.missedCount += event.count
        else if (event.type !== 'stalled' && event.type !== 'no-later-records' && event.type !== 'awaits-table')
          this.events.push(event)
      },
    })
    const inputs = subtopology.inputs.filter((topic) => partition < this.#counts.get(topic)!)
    return {
      task,
      closing,
      merger: new PackMerger(),
      fetched: new Map(inputs.map((topic) => [topic, positions.get(topic)?.offset ?? 0])),
    }
  }

  #backlogEnd(topic: string, partition: number): BacklogEnd {
    const endsOf = this.#awaitEnds(topic)
    return {
      get offset() {
        return endsOf()?.[partition] ?? Infinity
      },
    }
  }

  /** The returned function gives the end offsets of a topic, once the tasks have committed the backlog before it. */
  #awaitEnds(topic: string): () => number[] | null {
    const inputs = (this.#topology.repartitionInputs.get(topic) ?? []).map((input) => {
      const endsOf = this.#awaitEnds(input)
      const readers = this.tasks.filter(({ subtopology }) => subtopology.inputs.includes(input))
      return () => endsOf()?.every((end, at) => (readers[at]!.positions.get(input)?.offset ?? 0) >= end)
    })
    const lengths = (): number[] => this.#log(topic).partitions.map(({ length }) => length)
    let ends = inputs.length === 0 ? lengths() : null
    return () => {
      if (inputs.every((isCommitted) => isCommitted())) ends ??= lengths()
      return ends
    }
  }

  #log(topic: string): { all: ConsumerRecord[]; partitions: ConsumerRecord[][] } {
    return getOrInsert(this.#logs, topic, () => {
      return { all: [], partitions: Array.from({ length: this.#counts.get(topic) ?? this.#countOf(topic) }, () => []) }
    })
  }
}

function bytesOf(bytes: RecordBytes | null | undefined): Buffer | null {
  return bytes === null || bytes === undefined ? null : Buffer.from(bytes as Uint8Array)
}
