/** Runs many full brokers in one process against one real etcd or PostgreSQL, with fault injection. See scale.ts. */
import assert from 'node:assert/strict'
import { MemoryDisk } from '@ottla/base/disk'
import { NodeLogger } from '@ottla/base/logging'
import { type Clock, systemClock, systemTimers, type Timers } from '@ottla/base/time'
import { Broker } from '@ottla/broker'
import { openClient } from '@ottla/client'
import { createTopics, type NewTopic } from '@ottla/client/admin'
import {
  imageOf,
  isEligible,
  type MetadataImage,
  type MetadataStore,
  MetadataWatcher,
  NO_LEADER,
  type PartitionImage,
} from '@ottla/metadata'
import { ProcessDisk } from '@ottla/storage/testing/process-disk.ts'
import { ProcessTimers } from '@ottla/storage/testing/process-timers.ts'
import { waitUntil } from '../../support/wait-until.ts'
import type { MeasuredStore } from './measured-store.ts'
import { type CommitSample, WatchedStore } from './watched-store.ts'

const REPLICAS = 3
const PARTITIONS_PER_TOPIC = 100
const TOPICS_PER_REQUEST = 10
const STEP_MS_MAX = 300_000
const POLL_MS = 5

/** The resources of one broker incarnation. */
interface Incarnation {
  readonly timers: ProcessTimers
  readonly disk: ProcessDisk
  store: WatchedStore | null
  broker: Broker | null
}

const REAL_TIME: Timers & Clock = {
  after: (delayMs, callback) => systemTimers.after(delayMs, callback),
  scheduler: systemTimers.scheduler,
  endOfTurn: (callback) => systemTimers.endOfTurn(callback),
  soon: (callback) => systemTimers.soon(callback),
  sleep: (delayMs, options) => systemTimers.sleep(delayMs, options),
  wallMs: () => systemClock.wallMs(),
  monotonicMs: () => systemClock.monotonicMs(),
}

export class ScaleFixture implements AsyncDisposable {
  readonly server: MeasuredStore
  readonly #disks = new Map<number, MemoryDisk>()
  /** The incarnations of the running brokers. */
  readonly #incarnations = new Map<number, Incarnation>()
  readonly #observer: MetadataStore
  readonly #watcher: MetadataWatcher
  readonly #logger = new NodeLogger({ clock: systemClock, level: 'error', format: 'human' })

  /** Takes ownership of the server. No broker runs yet. */
  static async start(brokers: number, server: MeasuredStore): Promise<ScaleFixture> {
    const observer = await server.open()
    const onFailure = (error: unknown): void => void process.stderr.write(`The observer has failed: ${error}\n`)
    const watcher = await MetadataWatcher.open({ store: observer, onImage: () => {}, onFailure })
    return new ScaleFixture(brokers, { server, observer, watcher })
  }

  private constructor(
    brokers: number,
    parts: { server: MeasuredStore; observer: MetadataStore; watcher: MetadataWatcher },
  ) {
    this.server = parts.server
    this.#observer = parts.observer
    this.#watcher = parts.watcher
    for (let id = 1; id <= brokers; id++) this.#disks.set(id, new MemoryDisk())
  }

  /** Returns the metadata commits that were sampled since the last call. */
  takeCommits(): CommitSample[] {
    return Array.from(this.#incarnations.values(), ({ store }) => store?.commits.splice(0) ?? []).flat()
  }

  ledBy(id: number): number {
    return count(this.#watcher.image, ({ leader }) => leader === id)
  }

  async startAll(): Promise<string> {
    await Promise.all([...this.#disks.keys()].map((id) => this.#start(id)))
    return ''
  }

  async rest(ms: number): Promise<string> {
    await systemTimers.sleep(ms)
    return ''
  }

  /** Creates the partitions. One broker leads the given number of partitions, and the controller assigns the rest. */
  async createPartitions(wanted: { partitions: number; heavy: { id: number; partitions: number } }): Promise<string> {
    const { partitions, heavy } = wanted
    const ids = [...this.#disks.keys()]
    const others = ids.filter((id) => id !== heavy.id)
    const assigned = (i: number): number[] => [heavy.id, ...[i, i + 1].map((n) => others[n % others.length]!)]
    const topics: NewTopic[] = []
    for (let i = 0; i < partitions; i += PARTITIONS_PER_TOPIC) {
      const size = Math.min(PARTITIONS_PER_TOPIC, partitions - i)
      const name = `topic-${topics.length}`
      const assignments = Array.from({ length: size }, (_, n) => assigned(i + n))
      topics.push(
        i < heavy.partitions ? { name, assignments } : { name, partitions: size, replicationFactor: REPLICAS },
      )
    }
    await using client = await openClient({ bootstrap: [...this.#incarnations.values()][0]!.broker!.bootstrap })
    for (let i = 0; i < topics.length; i += TOPICS_PER_REQUEST) {
      const created = await createTopics(client, topics.slice(i, i + TOPICS_PER_REQUEST), { timeoutMs: STEP_MS_MAX })
      for (const { error } of created) assert.equal(error, null)
    }
    return await this.#publishedEverywhere()
  }

  /**
   * Stops a broker and ends its session. Measures the time until every partition has a leader, and until all brokers
   * have seen the new leaders.
   */
  async failOver(id: number): Promise<string> {
    const startMs = systemClock.monotonicMs()
    await this.#kill(id)
    await this.#watcher.until((image) => !leadsOrIsInSync(image, id))
    const electedMs = systemClock.monotonicMs() - startMs
    const published = await this.#publishedEverywhere(startMs)
    return `last new leader after ${electedMs.toFixed(0)} ms, ${published}`
  }

  async comeBack(id: number): Promise<string> {
    await this.#start(id)
    await this.#watcher.until((image) => count(image, ({ isr, replicas }) => isr.length < replicas.length) === 0)
    return await this.#publishedEverywhere()
  }

  async failOverController(): Promise<string> {
    const { controllerId, controllerEpoch } = this.#watcher.image
    const startMs = systemClock.monotonicMs()
    await this.#kill(controllerId)
    const isOther = (image: MetadataImage): boolean =>
      image.controllerEpoch !== controllerEpoch && image.controllerEpoch !== 0
    await this.#watcher.until(isOther)
    const electedMs = systemClock.monotonicMs() - startMs
    await this.#watcher.until((image) => !leadsOrIsInSync(image, controllerId))
    const published = await this.#publishedEverywhere(startMs)
    return `elected after ${electedMs.toFixed(0)} ms, ${published}`
  }

  async restartAll(): Promise<string> {
    const startMs = systemClock.monotonicMs()
    await Promise.all([...this.#incarnations.keys()].map(async (id) => await this.#stop(id)))
    const stoppedMs = systemClock.monotonicMs() - startMs
    await this.startAll()
    const startedMs = systemClock.monotonicMs() - startMs - stoppedMs
    await this.#watcher.until((image) => count(image, ({ leader }) => leader === NO_LEADER) === 0)
    const published = await this.#publishedEverywhere(startMs)
    return `stopped in ${stoppedMs.toFixed(0)} ms, served in ${startedMs.toFixed(0)} ms more, ${published}`
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#incarnations.keys()].map(async (id) => await this.#stop(id)))
    await this.#watcher[Symbol.asyncDispose]()
    await this.#observer[Symbol.asyncDispose]()
    await this.server[Symbol.asyncDispose]()
  }

  async #start(id: number): Promise<void> {
    const disk = new ProcessDisk(this.#disks.get(id)!)
    const timers = new ProcessTimers(REAL_TIME)
    const incarnation: Incarnation = { disk, timers, store: null, broker: null }
    this.#incarnations.set(id, incarnation)
    incarnation.broker = await Broker.start({
      storage: 'memory',
      port: 0,
      settings: { 'node.id': String(id) },
      ports: {
        disk,
        timers,
        clock: timers,
        logger: this.#logger,
        openStore: async () => {
          incarnation.store = new WatchedStore(await this.server.open())
          return incarnation.store
        },
      },
    })
  }

  async #stop(id: number): Promise<void> {
    const { broker, disk } = this.#incarnations.get(id)!
    // A broker that has failed to start must not hide its error behind another.
    await broker?.[Symbol.asyncDispose]()
    disk.end()
    this.#incarnations.delete(id)
  }

  /** Simulates a broker crash. To the other brokers, the process appears to have exited. */
  async #kill(id: number): Promise<void> {
    const { store, disk, timers } = this.#incarnations.get(id)!
    this.#incarnations.delete(id)
    timers.end()
    disk.end()
    await store!.die()
  }

  /** Resolves when each broker has published the current revision of the store. */
  async #publishedEverywhere(startMs = systemClock.monotonicMs()): Promise<string> {
    const { revision } = imageOf(await this.#observer.read('controller'))
    const stores = Array.from(this.#incarnations.values(), ({ store }) => store!)
    const isPublished = () => stores.every(({ publishedRevision }) => publishedRevision >= revision)
    await waitUntil('every broker to publish', isPublished, { timeoutMs: STEP_MS_MAX, intervalMs: POLL_MS })
    return `published by all after ${(systemClock.monotonicMs() - startMs).toFixed(0)} ms`
  }
}

function count(image: MetadataImage, isMeant: (partition: PartitionImage) => boolean): number {
  let found = 0
  for (const { partitions } of image.topicsById.values()) for (const one of partitions) if (isMeant(one)) found++
  return found
}

function leadsOrIsInSync(image: MetadataImage, id: number): boolean {
  return isEligible(image, id) || count(image, ({ leader, isr }) => leader === id || isr.includes(id)) > 0
}
