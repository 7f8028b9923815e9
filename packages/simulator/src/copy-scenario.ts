/**
 * A new replica copies a compacted partition with transactions and tombstones. Replication is interrupted at a random
 * offset for longer than the leader retains tombstones, while keys are updated and deleted and the other replicas
 * restart. Finally, all replicas must have the same keys and no open transaction.
 */
import type { Random } from '@ottla/base'
import { DAY_MS } from '@ottla/base/time'
import type { Client } from '@ottla/client'
import { alterPartitionReassignments, createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { mistakeIn } from './checkers/log-lines.ts'
import { SimulatedCluster } from './cluster.ts'
import { committedLog } from './final-checks.ts'
import type { Scenario } from './search/scenario.ts'
import type { Trial } from './search/trial.ts'

const TOPIC_PARTITION = { topic: 'copied', partition: 0 }
const COPIER = 3
const KEYS = 4
const CONFIGS = {
  'cleanup.policy': 'compact',
  'min.cleanable.dirty.ratio': '0.01',
  'min.insync.replicas': '1',
  'segment.ms': '300',
  'delete.retention.ms': '1000',
}
const SETTINGS = {
  'log.cleaner.backoff.ms': '200',
  // Compaction retains the last batch of a producer until the producer id expires.
  'producer.id.expiration.ms': '60000',
  'log.initial.task.delay.ms': '500',
  'log.retention.check.interval.ms': '500',
  'transaction.state.log.num.partitions': '1',
  // This limits each fetch response to one batch.
  'replica.fetch.max.bytes': '100',
}
/** The duration of the outage, which exceeds the time for which tombstones are retained for an offline replica. */
const ABSENCE_MS = 5 * DAY_MS
const COMPACTION_MS = 700

export const COPY_SCENARIO: Scenario = {
  name: 'interrupted-copy',
  summary: 'a new replica of a compacted topic that goes offline while it is catching up',
  faultsMs: 0,
  expected: [],
  knownFaults: [],
  run: async (trial) => {
    const cluster = await SimulatedCluster.start({ seed: trial.seed, trial, settings: SETTINGS })
    return await new CopyRun(trial, cluster, await cluster.client({ isSteady: true })).run()
  },
}

class CopyRun {
  readonly #trial: Trial
  readonly #cluster: SimulatedCluster
  readonly #client: Client
  readonly #random: Random
  readonly #producer: Producer
  readonly #sources: readonly number[]
  /** The committed value of each key that is not deleted. */
  readonly #values = new Map<string, string>()
  #writes = 0

  constructor(trial: Trial, cluster: SimulatedCluster, client: Client) {
    this.#trial = trial
    this.#cluster = cluster
    this.#client = client
    this.#random = trial.random('copy')
    this.#producer = new Producer(client)
    this.#sources = trial.pick('two-sources', [[1], [1, 2]])
  }

  async run(): Promise<string[]> {
    const cluster = this.#cluster
    const { time } = this.#cluster
    const replicas = [...this.#sources, COPIER]
    await time.until(
      createTopics(this.#client, [{ name: TOPIC_PARTITION.topic, assignments: [this.#sources], configs: CONFIGS }]),
    )
    for (let count = 1 + this.#random.below(4); count > 0; count--) await time.until(this.#write())
    if (this.#trial.has('source-crash')) await this.#restart(1, { isCrash: true })
    else await this.#compact(2)
    await this.#interruptCopy(replicas)
    for (let key = 0; key < KEYS; key++) if (this.#random.below(4) > 0) await time.until(this.#change(`key ${key}`))
    await this.#compact(4)
    time.jumpWall(ABSENCE_MS)
    await this.#compact(3)
    time.jumpWall(ABSENCE_MS)
    await this.#compact(2)
    if (this.#trial.has('leader-restart'))
      await this.#restart(this.#state.leader, { isCrash: this.#random.below(2) === 0 })
    await cluster.startBroker(COPIER)
    await time.untilTrue(() => this.#state.isr.length === replicas.length)
    for (const client of [this.#producer, this.#client])
      await time.until(client[Symbol.asyncDispose]() as Promise<void>)
    await cluster[Symbol.asyncDispose]()
    return replicas.flatMap((id) => this.#check(id))
  }

  get #state() {
    return this.#cluster.image.topicsByName.get(TOPIC_PARTITION.topic)!.partitions[0]!
  }

  async #interruptCopy(replicas: readonly number[]): Promise<void> {
    const cluster = this.#cluster
    const endOf = (id: number): number =>
      [...cluster.broker(id).partitions()].find(({ topicName }) => topicName === TOPIC_PARTITION.topic)?.logEndOffset ??
      0
    const offset = this.#random.below(Math.ceil(endOf(this.#state.leader) / 2))
    cluster.slowSyncs(COPIER, 30)
    await cluster.time.until(alterPartitionReassignments(this.#client, [{ ...TOPIC_PARTITION, replicas }]))
    await cluster.time.untilTrue(() => endOf(COPIER) > offset)
    this.#trial.log(`broker ${COPIER} stops with its log ending at ${endOf(COPIER)}`)
    if (this.#trial.has('copier-crash', 3)) cluster.crashBroker(COPIER, { power: this.#random.below(2) === 0 })
    else await cluster.stopBroker(COPIER)
  }

  async #restart(id: number, { isCrash }: { isCrash: boolean }): Promise<void> {
    const cluster = this.#cluster
    this.#trial.log(`broker ${id} ${isCrash ? 'is killed' : 'shuts down'}, and starts again`)
    if (isCrash) cluster.crashBroker(id, { power: false })
    else await cluster.stopBroker(id)
    await cluster.startBroker(id)
    await cluster.time.untilTrue(() => this.#state.leader >= 0 && this.#state.isr.includes(id))
  }

  /** Writes a record, then some unrelated records, and then the first record's tombstone or transaction marker. */
  async #write(): Promise<void> {
    const key = `key ${this.#random.below(KEYS)}`
    const value = `value ${++this.#writes}`
    const fill = async (): Promise<void> => {
      for (let count = this.#random.below(8); count > 0; count--) await this.#put(`filler ${++this.#writes}`, 'filler')
    }
    if (this.#random.below(3) === 0) {
      await this.#put(`key of ${value}`, value)
      await fill()
      return await this.#put(`key of ${value}`, null)
    }
    const isAborted = this.#random.below(4) === 0
    await using producer = new Producer(this.#client, { transactionalId: value })
    const abort = new Error('The application aborts the transaction')
    const transacting = producer.transaction(async (transaction) => {
      await transaction.send(TOPIC_PARTITION.topic, { key, value })
      await fill()
      if (isAborted) throw abort
      this.#values.set(key, value)
    })
    await transacting.catch((error: unknown) => {
      if (error !== abort) throw error
    })
    // Wait for the marker, which the coordinator writes after it has responded.
    await this.#cluster.time.sleep(50)
  }

  #change(key: string): Promise<void> {
    return this.#put(
      key,
      this.#trial.has('late-tombstones', 3) && this.#random.below(2) === 0 ? null : `value ${++this.#writes}`,
    )
  }

  async #put(key: string, value: string | null): Promise<void> {
    await this.#producer.send(TOPIC_PARTITION.topic, { key, value })
    if (value === null) this.#values.delete(key)
    else this.#values.set(key, value)
  }

  /**
   * Triggers compactions by producing records, each of which rolls a segment and makes the log eligible for cleaning.
   */
  async #compact(times: number): Promise<void> {
    const { time } = this.#cluster
    for (let count = 0; count < times; count++) {
      await time.run(COMPACTION_MS)
      await time.until(this.#put('other', `value ${++this.#writes}`))
    }
    await time.run(COMPACTION_MS)
  }

  #check(id: number): string[] {
    const { records, open } = committedLog(this.#cluster, TOPIC_PARTITION, id)
    // In this map, a tombstone has the value "null".
    const values = new Map(records.map(({ key, value }) => [key!, value]))
    const keys = new Set([...values.keys(), ...this.#values.keys()])
    const wrong = [...keys].filter((key) => (values.get(key) ?? 'null') !== (this.#values.get(key) ?? 'null'))
    const mistakes = this.#cluster.logger(id).lines.flatMap((line) => mistakeIn(line) ?? [])
    return [
      ...open.map(({ offset }) => `hanging: broker ${id} has no marker for the record at ${offset}`),
      ...wrong.map(
        (key) => `wrong value: broker ${id} has ${values.get(key)} for ${key}, not ${this.#values.get(key)}`,
      ),
      ...mistakes.map((mistake) => `mistake: broker ${id}: ${mistake}`),
    ]
  }
}
