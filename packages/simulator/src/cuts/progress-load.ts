/**
 * Producers, transactions, a group and a share group with default options, and the times at which each has made
 * progress. Each broker leads a partition of every topic, so each link carries every kind of traffic.
 */
import { getOrInsert } from '@ottla/base'
import type { Client } from '@ottla/client'
import { createTopics, incrementalAlterConfigs } from '@ottla/client/admin'
import { GroupConsumer, ShareConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import type { SimulatedCluster } from '../cluster.ts'
import { committedLog } from '../final-checks.ts'
import { nameOf, type TopicPartition } from '../workloads/workload.ts'

const INTERVAL_MS = 1_000
/** This topic has two replicas and needs both, so it cannot survive every cut. */
export const STRICT = 'strict'
/** This topic has one replica. */
export const SINGLE = 'single'
export const DEAD_LETTERS = 'dlq.workers'
const [ORDERS, PAYMENTS, JOBS] = ['orders', 'payments', 'jobs']

export class ProgressLoad {
  readonly #cluster: SimulatedCluster
  /** The time of the last progress of each actor. */
  readonly #progressMs = new Map<string, number>()
  #longestPausesMs = new Map<string, number>()
  /** The acknowledged values, by the name of their partition. */
  readonly #acknowledged = new Map<string, string[]>()
  readonly #written: TopicPartition[] = []
  readonly #stop = new AbortController()
  readonly #running: Promise<unknown>[] = []
  readonly #log: (line: string) => void

  constructor(cluster: SimulatedCluster, log: (line: string) => void) {
    this.#cluster = cluster
    this.#log = log
  }

  /** Returns when every actor has made progress. */
  async start(): Promise<void> {
    const { time, ids } = this.#cluster
    const open = () => this.#cluster.client({ isSteady: true })
    const client = await open()
    await time.until(this.#createTopics(client))
    for (const topic of [ORDERS, 'pairs', STRICT, SINGLE, JOBS])
      for (const partition of ids.keys()) this.#produce(new Producer(await open()), { topic, partition })
    // Consecutive ids hash to consecutive partitions, so that every broker is a coordinator.
    for (const id of ids) this.#transact(new Producer(await open(), { transactionalId: `payer-${id}` }), `payer-${id}`)
    this.#written.push(...this.#partitionsOf(PAYMENTS))
    for (const id of ids) await this.#consume(await open(), { group: `billing-${id}`, topic: ORDERS })
    this.#rejectJobs(await open())
    await this.#consume(await open(), { group: 'support', topic: DEAD_LETTERS })
    await time.untilTrue(() => this.#progressMs.values().every(Number.isFinite))
    this.takePauses()
  }

  /** Returns the longest time without progress of each actor since the last call, beyond the usual interval. */
  takePauses(): ReadonlyMap<string, number> {
    for (const actor of this.#progressMs.keys()) this.#progress(actor)
    const pauses = this.#longestPausesMs
    this.#longestPausesMs = new Map()
    return pauses
  }

  /** Returns the acknowledged records that their leaders do not have exactly once. */
  async stop(): Promise<string[]> {
    const cluster = this.#cluster
    this.#stop.abort()
    await cluster.time.until(Promise.all(this.#running))
    await cluster.time.run(INTERVAL_MS)
    return this.#written.flatMap((one) => {
      const { leader } = cluster.image.topicsByName.get(one.topic)!.partitions[one.partition]!
      const stored = Map.groupBy(committedLog(cluster, one, leader).records, ({ value }) => value)
      const wrong = this.#acknowledged.get(nameOf(one))!.filter((value) => stored.get(value)?.length !== 1)
      return wrong.length === 0 ? [] : [`lost or doubled: [${wrong}] in ${nameOf(one)}`]
    })
  }

  async #createTopics(client: Client): Promise<void> {
    const { ids } = this.#cluster
    const topic = (name: string, replicas: number, minimum: number, configs = {}) => ({
      name,
      assignments: ids.map((_, first) => [...ids.slice(first), ...ids.slice(0, first)].slice(0, replicas)),
      configs: { 'min.insync.replicas': `${minimum}`, ...configs },
    })
    const usual = Math.min(2, ids.length - 1)
    const letters = topic(DEAD_LETTERS, 3, usual, { 'errors.deadletterqueue.group.enable': 'true' })
    await createTopics(client, [
      ...[ORDERS, PAYMENTS, JOBS].map((name) => topic(name, 3, usual)),
      topic('pairs', 2, 1),
      topic(STRICT, 2, 2),
      topic(SINGLE, 1, 1),
      // Each dead letter is written to another broker than its job.
      { ...letters, assignments: [...letters.assignments.slice(1), letters.assignments[0]!] },
    ])
    const settings = {
      'errors.deadletterqueue.topic.name': DEAD_LETTERS,
      'errors.deadletterqueue.copy.record.enable': 'true',
      'share.auto.offset.reset': 'earliest',
    }
    const changes = Object.entries(settings).map(([name, value]) => ({ name, operation: 'set', value }) as const)
    await incrementalAlterConfigs(client, [{ resource: { type: 'group', name: 'workers' }, changes }])
  }

  #produce(producer: Producer, to: TopicPartition): void {
    this.#written.push(to)
    this.#repeat(`the producer of ${nameOf(to)}`, async (count) => {
      const value = `${to.partition} ${count}`
      await producer.send(to.topic, { partition: to.partition, value })
      getOrInsert(this.#acknowledged, nameOf(to), () => []).push(value)
    })
  }

  #transact(producer: Producer, id: string): void {
    const partitions = this.#partitionsOf(PAYMENTS)
    this.#repeat(`the transaction ${id}`, async (count) => {
      const value = `${id} ${count}`
      await producer.transaction(async (open) => {
        await Promise.all(partitions.map(({ topic, partition }) => open.send(topic, { partition, value })))
        await open.sendOffsets({ group: id, offsets: [{ topic: ORDERS, partition: 0, offset: count }] })
      })
      for (const one of partitions) getOrInsert(this.#acknowledged, nameOf(one), () => []).push(value)
    })
  }

  /** A value begins with the partition to which it was first written. */
  async #consume(client: Client, { group, topic }: { group: string; topic: string }): Promise<void> {
    const actorOf = (source: string): string => `the group ${group}, with the records from partition ${source}`
    for (const partition of this.#cluster.ids.keys()) this.#progressMs.set(actorOf(`${partition}`), Infinity)
    const options = { group, topics: [topic], from: 'beginning', autoCommit: false } as const
    const consumer = await this.#cluster.time.until(GroupConsumer.join(client, options))
    const consuming = consumer.forEach(
      ({ value }, context) => {
        // Waiting for each commit would build a backlog on a slow link.
        void context.commit().then(
          () => this.#progress(actorOf(String(value).split(' ')[0]!)),
          (error) => this.#log(`the group ${group} cannot commit: ${error}`),
        )
      },
      { signal: this.#stop.signal },
    )
    this.#running.push(this.#ended(`the group ${group}`, consuming).then(() => consumer.leave()))
  }

  /** A dead letter shows that the share partition has reached its coordinator and the leader of that topic. */
  #rejectJobs(client: Client): void {
    const consumer = ShareConsumer.join(client, { group: 'workers', topics: [JOBS] })
    const working = consumer.forEach((job) => void job.reject(), { signal: this.#stop.signal })
    this.#running.push(this.#ended('the share group', working).then(() => consumer.leave()))
  }

  #repeat(actor: string, act: (count: number) => Promise<void>): void {
    const loop = async (): Promise<void> => {
      for (let count = 0; !this.#stop.signal.aborted; count++) {
        const acting = act(count).then(() => this.#progress(actor))
        await Promise.all([this.#ended(actor, acting), this.#cluster.time.sleep(INTERVAL_MS)])
      }
    }
    this.#progressMs.set(actor, Infinity)
    this.#running.push(loop())
  }

  async #ended(actor: string, work: Promise<unknown>): Promise<void> {
    await work.catch((error) => this.#stop.signal.aborted || this.#log(`${actor} fails: ${error}`))
  }

  #progress(actor: string): void {
    const nowMs = this.#cluster.time.monotonicMs()
    const pauseMs = nowMs - this.#progressMs.get(actor)! - INTERVAL_MS
    this.#longestPausesMs.set(actor, Math.max(pauseMs, this.#longestPausesMs.get(actor) ?? 0))
    this.#progressMs.set(actor, nowMs)
  }

  #partitionsOf(topic: string): TopicPartition[] {
    return this.#cluster.ids.map((_, partition) => ({ topic, partition }))
  }
}
