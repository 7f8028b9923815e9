/** A simulated cluster with continuous balancers, each in a client process that can be killed, and their checker. */
import type { BalancerSettings, BalancerStatus, ReasonedMove } from '@ottla/balance'
import { assert } from '@ottla/base'
import type { Client } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { isReassigned, type PartitionImage } from '@ottla/metadata'
import { SimulatedCluster } from '../cluster.ts'
import { Balancers } from './balancers.ts'
import { BalancerChecker } from './checker.ts'

export const TOPIC = 'orders'
const INSPECT_MS = 250
const NOTICE_MS = 15_000
const WAIT_MS_MAX = 600_000
const RECORD_BYTES = 4_000

interface Layout {
  readonly seed: string | number
  readonly brokers: number
  /** The topic's replicas are on the first brokers only. The others are stopped. Default: all. */
  readonly used?: number
  /** A letter for the rack of each broker. Default: no racks. */
  readonly racks?: string
  readonly partitions: number
  /** The replication factor. Default: 3. */
  readonly factor?: number
  /** The number of records in each partition. Default: 2. */
  readonly records?: number
  readonly settings?: Partial<BalancerSettings>
}

export class BalancerFixture implements AsyncDisposable {
  readonly cluster: SimulatedCluster
  readonly client: Client
  readonly checker: BalancerChecker
  settings: BalancerSettings
  readonly #balancers: Balancers

  static async start({
    seed,
    brokers,
    used = brokers,
    racks = '',
    partitions,
    factor = 3,
    records = 2,
    settings,
  }: Layout): Promise<BalancerFixture> {
    // A follower gets one batch with each fetch, so that a throttle slows a move down.
    const cluster = await SimulatedCluster.start({
      seed,
      brokers,
      brokerSettings: Array.from(racks, (rack) => ({ 'broker.rack': rack })),
      settings: { 'replica.fetch.max.bytes': '1024' },
    })
    for (const id of cluster.ids.slice(used)) await cluster.stopBroker(id)
    const client = await cluster.client({ isSteady: true })
    const assignments = Array.from({ length: partitions }, (_, i) =>
      Array.from({ length: factor }, (_, step) => ((i + step) % used) + 1),
    )
    await cluster.time.until(createTopics(client, [{ name: TOPIC, assignments }]))
    const producer = new Producer(client)
    for (let i = 0; i < records; i++) {
      const sends = assignments.map((_, partition) =>
        producer.send(TOPIC, { partition, value: Buffer.alloc(RECORD_BYTES) }),
      )
      await cluster.time.until(Promise.all(sends))
    }
    await cluster.time.until(producer[Symbol.asyncDispose]())
    return new BalancerFixture(cluster, client, settings)
  }

  private constructor(cluster: SimulatedCluster, client: Client, settings: Layout['settings']) {
    this.cluster = cluster
    this.client = client
    this.checker = new BalancerChecker(cluster, { noticeMs: NOTICE_MS, steadyTopics: [TOPIC] })
    this.#balancers = new Balancers(cluster, { checker: this.checker, settings: () => this.settings })
    const defaults = { isEnabled: true, brokerFailureMs: 60_000, bytesPerSecond: 1e6 }
    this.settings = { ...defaults, excludedTopics: [], excludedBrokers: [], ...settings }
  }

  get status(): BalancerStatus | null {
    return this.#balancers.last?.status ?? null
  }

  get started(): readonly ReasonedMove[] {
    return this.#balancers.started
  }

  get partitions(): readonly PartitionImage[] {
    return this.cluster.image.topicsByName.get(TOPIC)!.partitions
  }

  /** The number of the topic's replicas on each broker. */
  get counts(): number[] {
    return this.cluster.ids.map((id) => this.partitions.filter(({ replicas }) => replicas.includes(id)).length)
  }

  /** The started moves that copy a replica. */
  get copies(): ReasonedMove[] {
    return this.started.filter(({ from, to }) => to.some((id) => !from.includes(id)))
  }

  /** Starts a balancer, and returns the function that kills it. */
  startBalancer(): () => void {
    return this.#balancers.start()
  }

  async run(durationMs: number): Promise<void> {
    for (let leftMs = durationMs; leftMs > 0; leftMs -= INSPECT_MS) {
      await this.cluster.time.run(Math.min(leftMs, INSPECT_MS))
      this.checker.inspect()
    }
  }

  async until(what: string, holds: () => boolean): Promise<void> {
    for (let waitedMs = 0; !holds(); waitedMs += INSPECT_MS) {
      assert(
        waitedMs < WAIT_MS_MAX,
        `Timed out waiting for ${what}. ${this.status?.message} ${this.checker.violations}`,
      )
      await this.run(INSPECT_MS)
    }
  }

  /** Waits until the balancer has nothing left to do, and returns the violations of the whole run. */
  async finish(): Promise<readonly string[]> {
    await this.run(30_000)
    await this.until(
      'the balancer to come to rest',
      () => this.status?.state === 'idle' && !this.partitions.some(isReassigned),
    )
    const { length } = this.started
    await this.run(45_000)
    this.checker.atRest(this.started.length - length)
    return this.checker.violations
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#balancers[Symbol.dispose]()
    await this.cluster[Symbol.asyncDispose]()
  }
}
