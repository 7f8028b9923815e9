/**
 * An operator removes any subset of the files of one replica, or of all replicas but one, while their brokers are
 * stopped, killed or running. A partition has one to three replicas, and a sole replica gets its files back. No reader
 * may miss an acknowledged record or get an aborted one, and each replica must have them all again. Retention and compaction run meanwhile,
 * and must not be taken for a loss.
 */
import { assert } from '@ottla/base'
import type { Client } from '@ottla/client'
import { createTopics, electLeaders } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readTopic } from '@ottla/client/testing/whole-topic.ts'
import { batchBaseOffset, batchLastOffset, batchRecordCount } from '@ottla/protocol/records'
import { fileNamesIn, segmentOffsetsIn } from '@ottla/storage'
import { SEGMENT_MARKER_PREFIX } from '@ottla/storage/testing/internals.ts'
import { readBatches } from '@ottla/storage/testing/log-fixture.ts'
import { RECOVERY_MS_MAX } from '../checkers/liveness.ts'
import { SimulatedCluster } from '../cluster.ts'
import { DATA_DIRECTORY } from '../machine.ts'
import type { Scenario } from '../search/scenario.ts'
import type { Trial } from '../search/trial.ts'

const SMALL = { 'internal.segment.bytes': '600' }
const CONFIGS = {
  plain: SMALL,
  compacted: { ...SMALL, 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0.01' },
  /** Its files are left alone. */
  expiring: { ...SMALL, 'cleanup.policy': 'compact,delete', 'retention.bytes': '1000' },
}
const TOPICS = Object.keys(CONFIGS)
const DAMAGED_TOPICS = ['plain', 'compacted']
const CHECKPOINT_MS = 1000
const ROUNDS = 2
const STEP_MS = 50
const ASIDE = '/aside'
const ABORTED = 'aborted'
const WAIT_MS_MAX = 3 * RECOVERY_MS_MAX

type Stop = 'shuts down' | 'is killed' | 'loses power' | 'keeps running'

export const MISSING_FILES_SCENARIO: Scenario = {
  name: 'missing-files',
  summary: 'an operator removes any files of one replica, or of all but one, with one to three replicas',
  faultsMs: 3_000,
  expected: [],
  knownFaults: [],
  run: async (trial) => {
    const hasJournal = trial.has('journal')
    const checkpointMs = String(trial.pick('checkpoints', [60_000, CHECKPOINT_MS]))
    const settings = {
      'log.initial.task.delay.ms': '300',
      'log.retention.check.interval.ms': '300',
      'log.cleaner.backoff.ms': '300',
      'log.segment.delete.delay.ms': trial.pick('early-removals', ['60000', '0']),
      'log.flush.offset.checkpoint.interval.ms': checkpointMs,
      'log.flush.start.offset.checkpoint.interval.ms': checkpointMs,
      'leader.imbalance.check.interval.seconds': '1',
    }
    await using cluster = await SimulatedCluster.start({
      seed: trial.seed,
      trial,
      settings,
      hasJournal: () => hasJournal,
    })
    const run = new RemovalRun(trial, { cluster, client: await cluster.client({ isSteady: true }) })
    await run.createTopics()
    for (let round = 0; round < ROUNDS && run.anomalies.length === 0; round++) await run.round()
    return run.anomalies
  },
}

class RemovalRun {
  readonly anomalies: string[] = []
  readonly #trial: Trial
  readonly #cluster: SimulatedCluster
  readonly #client: Client
  readonly #producer: Producer
  readonly #random
  readonly #replicas: readonly number[]
  /** By topic, the offset of each acknowledged record that compaction must keep. Its key is also its value. */
  readonly #acknowledged = new Map(TOPICS.map((topic) => [topic, new Map<string, number>()]))
  #sent = 0
  #pending = 0

  constructor(trial: Trial, { cluster, client }: { cluster: SimulatedCluster; client: Client }) {
    this.#trial = trial
    this.#cluster = cluster
    this.#client = client
    this.#producer = new Producer(client)
    this.#random = trial.random('operator')
    this.#replicas = this.#shuffled(cluster.ids).slice(0, 1 + this.#random.below(cluster.ids.length))
  }

  async createTopics(): Promise<void> {
    const minimum = String(1 + this.#random.below(Math.min(2, this.#replicas.length)))
    this.#trial.log(`the replicas are ${this.#replicas}, and ${minimum} must be in sync`)
    const topics = Object.entries(CONFIGS).map(([name, configs]) => ({
      name,
      assignments: [[...this.#replicas]],
      configs: { ...configs, 'min.insync.replicas': minimum },
    }))
    await this.#cluster.time.until(createTopics(this.#client, topics))
  }

  async round(): Promise<void> {
    await this.#produce(this.#trial.faultsMs / 6)
    await this.#await('the transactions', this.#transact())
    await this.#produce(this.#trial.faultsMs / 6)
    const stop = this.#pick<Stop>(['shuts down', 'is killed', 'loses power', 'keeps running'])
    await (this.#replicas.length === 1 ? this.#moveAside(stop) : this.#remove(stop))
    await this.#check()
  }

  async #remove(stop: Stop): Promise<void> {
    const cluster = this.#cluster
    const [intact, ...others] = this.#shuffled(this.#replicas) as [number, ...number[]]
    const damaged = others.slice(0, 1 + this.#random.below(others.length))
    // The intact replica is then no candidate, unless the minimum needs it.
    const stopsFirst = stop !== 'keeps running' && this.#random.below(3) === 0
    if (stopsFirst) await this.#stop([intact], 'shuts down')
    else this.#send()
    const stopsToo = !stopsFirst && this.#random.below(3) === 0
    await this.#stop(stopsToo ? [...damaged, intact] : damaged, stop)
    for (const id of damaged) for (const path of this.#chooseFiles(id)) cluster.disk(id).remove(path)
    // After a crash, a log may lose its end without a trace. Only the intact replica shows that then.
    if (stopsFirst && stop !== 'shuts down') await this.#start([intact])
    await this.#start(this.#shuffled(this.#replicas))
    const readings = DAMAGED_TOPICS.map((topic) => this.#read(topic))
    await this.#produce(this.#trial.faultsMs / 3, { waits: false })
    if (stopsFirst) await this.#electIfAllLost()
    await this.#await('the readers', Promise.all(readings))
  }

  /** An operator decides if the last candidate has no record left. */
  async #electIfAllLost(): Promise<void> {
    const { time } = this.#cluster
    await time.run(RECOVERY_MS_MAX / 2)
    if (DAMAGED_TOPICS.some((topic) => this.#imageOf(topic).leader < 0))
      await time.until(electLeaders(this.#client, 'unclean'))
  }

  async #moveAside(stop: Stop): Promise<void> {
    const [id] = this.#replicas as [number]
    const disk = this.#cluster.disk(id)
    // Only its markers tell a log that has crashed how far it was durable, and a power failure may lose the newest.
    const hasCrashed = stop === 'is killed' || stop === 'loses power'
    await this.#stop([id], hasCrashed ? 'is killed' : stop)
    const paths = this.#chooseFiles(id).filter((path) => !hasCrashed || !path.includes(SEGMENT_MARKER_PREFIX))
    if (!disk.exists(ASIDE)) disk.makeDirectory(ASIDE)
    for (const [at, path] of paths.entries()) disk.rename(path, `${ASIDE}/${at}`)
    await this.#start([id])
    await this.#produce(this.#trial.faultsMs, { waits: false })
    for (const topic of DAMAGED_TOPICS)
      if (this.#partitionOf(id, topic)?.log.isUsable)
        await this.#await('a reader of the rest', this.#readCommitted(topic))
    await this.#stop([id], 'shuts down')
    this.#trial.log('the operator puts the segments back')
    for (const [at, path] of paths.entries()) {
      if (path.endsWith('.log') && !disk.exists(path)) disk.rename(`${ASIDE}/${at}`, path)
      else disk.remove(`${ASIDE}/${at}`)
    }
    await this.#start([id])
  }

  /** Chooses single files, whole segments, or both. */
  #chooseFiles(id: number): string[] {
    const random = this.#random
    return DAMAGED_TOPICS.flatMap((topic) => {
      const directory = `${DATA_DIRECTORY}/${topic}-0`
      const names = fileNamesIn(this.#cluster.disk(id), directory)
      const [ofFiles, ofSegments, ofMarkers] = [
        [0, 0, 0.1, 0.5, 1],
        [0, 0.2, 0.5],
        [0, 1],
      ].map((one) => this.#pick(one))
      const segments = segmentOffsetsIn(names).filter(() => random.float() < ofSegments!)
      const chosen = names.filter(
        (name) =>
          segments.includes(Number.parseInt(name, 10)) ||
          random.float() < Math.max(ofFiles!, name.startsWith('.ottla_') ? ofMarkers! : 0),
      )
      const listed = chosen.map((name) => name.replace(/^0+(?=\d)/, '')).join(' ')
      this.#trial.log(`${topic} has the segments ${segmentOffsetsIn(names)} on broker ${id}, and loses: ${listed}`)
      return chosen.map((name) => `${directory}/${name}`)
    })
  }

  async #stop(ids: readonly number[], stop: Stop): Promise<void> {
    for (const id of ids) {
      this.#trial.log(`broker ${id} ${stop}`)
      if (stop === 'shuts down') await this.#cluster.stopBroker(id)
      else if (stop !== 'keeps running') this.#cluster.crashBroker(id, { power: stop === 'loses power' })
    }
  }

  async #start(ids: readonly number[]): Promise<void> {
    for (const id of ids.filter((one) => !this.#cluster.isRunning(one))) {
      await this.#cluster.startBroker(id)
      this.#trial.log(`broker ${id} has started`)
      await this.#cluster.time.run(this.#pick([0, 2000]))
    }
  }

  #send(): void {
    for (const topic of TOPICS) {
      const value = `record ${this.#sent++}`
      const isKept = this.#random.below(3) === 0 || topic === 'plain'
      this.#pending++
      void this.#producer
        .send(topic, { key: isKept ? value : 'replaced', value })
        .then(({ offset }) => isKept && this.#acknowledged.get(topic)!.set(value, offset), String)
        .finally(() => this.#pending--)
    }
  }

  /** The plain records between its own make a transaction span segments. */
  async #transact(): Promise<void> {
    await using producer = new Producer(this.#client, { transactionalId: 'transfers' })
    for (let count = this.#random.below(4); count > 0; count--) {
      const value = this.#pick([ABORTED, `record ${this.#sent++}`])
      const abort = new Error(ABORTED)
      const sent = new Map<string, number>()
      const ending = producer.transaction(async (transaction) => {
        for (const topic of DAMAGED_TOPICS)
          sent.set(topic, (await transaction.send(topic, { key: value, value })).offset)
        for (let others = this.#random.below(8); others > 0; others--) this.#send()
        await this.#producer.flush()
        if (value === ABORTED) throw abort
      })
      await ending.catch((error) => assert(error === abort, `A transaction must not fail: ${error}`))
      if (value !== ABORTED) for (const [topic, offset] of sent) this.#acknowledged.get(topic)!.set(value, offset)
    }
  }

  async #produce(forMs: number, { waits = true } = {}): Promise<void> {
    for (let ms = 0; ms < forMs; ms += STEP_MS) {
      this.#send()
      await this.#cluster.time.run(STEP_MS)
    }
    if (waits) await this.#until('the producer', () => this.#pending === 0)
  }

  async #read(topic: string): Promise<void> {
    const expected = [...this.#acknowledged.get(topic)!]
    const found = await this.#readCommitted(topic)
    const lost = expected.filter(([value, offset]) => found.get(value) !== offset).map(([, offset]) => offset)
    if (lost.length > 0) this.anomalies.push(`lost: a reader of ${topic} has missed the offsets ${lost}`)
  }

  async #readCommitted(topic: string): Promise<Map<string, number>> {
    const records = await readTopic(this.#client, topic, { isolation: 'read_committed' })
    const found = new Map(records.map(({ value, offset }) => [String(value), offset]))
    if (found.has(ABORTED)) this.anomalies.push(`aborted: a reader of ${topic} has got offset ${found.get(ABORTED)}`)
    return found
  }

  async #check(): Promise<void> {
    const { time } = this.#cluster
    // A running broker needs a moment to notice the removal.
    await time.run(2 * CHECKPOINT_MS)
    await this.#until('the replicas', () => this.#pending === 0 && TOPICS.every((topic) => this.#isWhole(topic)))
    if (this.anomalies.length > 0) return
    for (const topic of DAMAGED_TOPICS) {
      await this.#await('a reader', this.#read(topic))
      for (const id of this.#replicas) await time.until(this.#checkReplica(id, topic))
    }
    const lines = this.#replicas.flatMap((id) => this.#cluster.logger(id).lines)
    if (lines.some(({ fields }) => fields['name'] === 'expiring-0' || fields['subject'] === 'expiring-0'))
      this.anomalies.push('false alarm: retention or compaction was taken for a loss')
  }

  async #checkReplica(id: number, topic: string): Promise<void> {
    const { log } = this.#partitionOf(id, topic)!
    const batches = (await readBatches(log)).filter((batch) => batchRecordCount(batch, 0) > 0)
    const has = (offset: number) =>
      batches.some((one) => batchBaseOffset(one, 0) <= offset && offset <= batchLastOffset(one, 0))
    const lost = [...this.#acknowledged.get(topic)!.values()].filter((offset) => !has(offset))
    if (lost.length > 0) this.anomalies.push(`lost: ${topic} on broker ${id} lacks the offsets ${lost}`)
  }

  #isWhole(topic: string): boolean {
    const partitions = this.#replicas.map((id) => this.#partitionOf(id, topic))
    const endOffset = partitions[0]?.logEndOffset
    return (
      this.#imageOf(topic).isr.length === partitions.length &&
      partitions.every((one) => one?.log.isUsable && one.log.missing.length === 0 && one.highWatermark === endOffset)
    )
  }

  #imageOf(topic: string) {
    return this.#cluster.image.topicsByName.get(topic)!.partitions[0]!
  }

  #partitionOf(id: number, topic: string) {
    const partitions = this.#cluster.serving(id)?.partitions()
    return partitions?.find(({ topicName }) => topicName === topic)
  }

  async #await(what: string, work: Promise<unknown>): Promise<void> {
    let isDone = false
    void work
      .catch((error) => this.anomalies.push(`failed: ${what}: ${error}`))
      .finally(() => {
        isDone = true
      })
    await this.#until(what, () => isDone)
  }

  async #until(what: string, condition: () => boolean): Promise<void> {
    const { time } = this.#cluster
    for (let ms = 0; ms < WAIT_MS_MAX && !condition(); ms += STEP_MS) await time.run(STEP_MS)
    if (!condition()) this.anomalies.push(`stuck: ${what}, after ${WAIT_MS_MAX} ms`)
  }

  #pick<T>(values: readonly T[]): T {
    return values[this.#random.below(values.length)]!
  }

  #shuffled(ids: readonly number[]): number[] {
    const left = [...ids]
    return ids.map(() => left.splice(this.#random.below(left.length), 1)[0]!)
  }
}
