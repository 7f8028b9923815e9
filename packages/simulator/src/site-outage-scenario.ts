/**
 * All hosts of a site lose power under load, usually with their metadata store. Any subset of them boots again, in any
 * order, and the others follow much later. The sessions of the dead brokers outlive them, because etcd renews all
 * leases when it starts, and PostgreSQL ends none until a broker is connected.
 *
 * Invariant: each partition that has a replica on a booted host gets a leader after `unclean.recovery.timeout.ms`, and
 * that leader has every acknowledged record and offset. That needs the ELR: without it, only the last member of the ISR
 * can lead, as in Kafka.
 */
import { getOrInsert, type Random } from '@ottla/base'
import type { Client } from '@ottla/client'
import { alterGroupOffsets, createTopics, listGroupOffsets } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { NO_LEADER, type PartitionImage } from '@ottla/metadata'
import { RECOVERY_MS_MAX } from './checkers/liveness.ts'
import { SimulatedCluster } from './cluster.ts'
import { committedLog } from './final-checks.ts'
import type { Scenario } from './search/scenario.ts'
import type { Trial } from './search/trial.ts'
import type { LeaseExpiry } from './session-store.ts'
import { nameOf, type TopicPartition } from './workloads/workload.ts'

const ROUNDS = 2
const SESSION_MS = 3_000
const ELECTION_MS = 2_000
/** etcd extends each lease by its election timeout when it starts. */
const ETCD_EXTENSION_MS = 1_000
const SEND_INTERVAL_MS = 40
const GROUP = 'billing'
const TOPICS = [
  { name: 'one-replica', replicas: 1, minInSync: 1 },
  { name: 'two-replicas', replicas: 2, minInSync: 1 },
  { name: 'three-replicas', replicas: 3, minInSync: 1 },
  { name: 'minimum-of-two', replicas: 3, minInSync: 2 },
]
const COMMITTED = { topic: 'three-replicas', partition: 0 }
const SETTINGS = {
  'broker.session.timeout.ms': `${SESSION_MS}`,
  'unclean.recovery.timeout.ms': `${ELECTION_MS}`,
  'offsets.topic.num.partitions': '1',
}

export const SITE_OUTAGE_SCENARIO: Scenario = {
  name: 'site-outage',
  summary: 'all hosts lose power with their metadata store, and any subset returns in any order',
  faultsMs: 0,
  expected: [],
  knownFaults: [],
  run: async (trial) => {
    const brokers = trial.pick('brokers', [3, 3, 4, 5])
    const storeDelayMs = trial.pick('slow-store', [1, 20])
    const hasJournal = trial.has('journal')
    const cluster = await SimulatedCluster.start({
      seed: trial.seed,
      trial,
      brokers,
      settings: SETTINGS,
      hasJournal: () => hasJournal,
      leaseExpiry: leaseExpiryOf(trial, { brokers, requestMs: 2 * storeDelayMs }),
    })
    cluster.slowStore(storeDelayMs)
    const anomalies = await new Site(trial, cluster).run()
    if (anomalies.length === 0) await cluster[Symbol.asyncDispose]()
    return anomalies
  },
}

/** etcd revokes expired leases concurrently. On PostgreSQL, a broker ends them with one request after another. */
function leaseExpiryOf(trial: Trial, { brokers, requestMs }: { brokers: number; requestMs: number }): LeaseExpiry {
  const random = trial.random('lease expiry')
  if (trial.has('postgresql')) return { needsBroker: true, lateMs: () => random.below((brokers + 1) * requestMs) }
  return { needsBroker: false, lateMs: () => ETCD_EXTENSION_MS + random.below(requestMs) }
}

class Site {
  readonly #trial: Trial
  readonly #cluster: SimulatedCluster
  readonly #random: Random
  /** The acknowledged values of each partition, keyed by its name. */
  readonly #acknowledged = new Map<string, string[]>()
  #committedOffset = 0
  #storeStarted = Promise.resolve()

  constructor(trial: Trial, cluster: SimulatedCluster) {
    this.#trial = trial
    this.#cluster = cluster
    this.#random = trial.random('site')
  }

  async run(): Promise<string[]> {
    const { ids } = this.#cluster
    await this.#withClient((client) => this.#prepare(client))
    for (let round = 0; round < ROUNDS; round++) {
      await this.#losePowerUnderLoad(round)
      const order = this.#shuffled(ids)
      const first = order.slice(0, 1 + this.#random.below(ids.length))
      await this.#boot(first)
      const anomalies = await this.#check(first)
      if (anomalies.length > 0) return anomalies
      await this.#boot(order.slice(first.length))
      anomalies.push(...(await this.#check(ids)))
      if (anomalies.length > 0) return anomalies
    }
    return []
  }

  async #prepare(client: Client): Promise<void> {
    const { ids } = this.#cluster
    const topics = TOPICS.map(({ name, replicas, minInSync }) => ({
      name,
      assignments: ids.map(() => this.#shuffled(ids).slice(0, replicas)),
      configs: { 'min.insync.replicas': `${minInSync}` },
    }))
    await createTopics(client, topics)
    await this.#commit(client)
  }

  async #commit(client: Client): Promise<void> {
    const offset = this.#committedOffset + 1
    const [outcome] = await alterGroupOffsets(client, GROUP, { offsets: [{ ...COMMITTED, offset }] })
    if (outcome!.error === null) this.#committedOffset = offset
  }

  /** The application runs at the same site, so it stops too. */
  async #losePowerUnderLoad(round: number): Promise<void> {
    const cluster = this.#cluster
    const { time } = cluster
    const { host, client: opening } = cluster.clients.open()
    const client = await time.until(opening)
    await time.until(this.#commit(client))
    const producer = new Producer(client)
    const send = async (to: TopicPartition, value: string): Promise<void> => {
      await producer.send(to.topic, { partition: to.partition, value })
      getOrInsert(this.#acknowledged, nameOf(to), () => []).push(value)
    }
    await time.until(Promise.all(this.#userPartitions().map((to) => send(to, `first of ${round}`))))
    for (let left = 1 + this.#random.below(4); left > 0; left--) {
      for (const to of this.#userPartitions()) send(to, `${left} left of ${round}`).catch(() => undefined)
      await time.run(this.#random.below(SEND_INTERVAL_MS))
    }
    const isStoreOnSite = this.#random.below(4) > 0
    this.#trial.log(`the site loses its power, ${isStoreOnSite ? 'with' : 'but not'} the metadata store`)
    this.#trial.count('power loss', cluster.ids.length)
    cluster.clients.crash(host)
    cluster.storeIsDown(isStoreOnSite)
    for (const id of cluster.ids) cluster.powerOff(id)
    await time.run(this.#random.below(2 * SESSION_MS))
    this.#storeStarted = time.sleep(this.#random.below(SESSION_MS)).then(() => {
      if (isStoreOnSite) this.#trial.log('the metadata store starts')
      cluster.storeIsDown(false)
    })
  }

  /** Resolves when the brokers serve. They start before, while and after the old sessions expire. */
  async #boot(ids: readonly number[]): Promise<void> {
    const cluster = this.#cluster
    const spreadMs = SESSION_MS * (1 + this.#random.below(3))
    const boot = async (id: number): Promise<void> => {
      await cluster.time.sleep(this.#random.below(spreadMs))
      const hasNewAddress = this.#trial.has('new-addresses') && this.#random.below(2) === 0
      this.#trial.log(`host ${id} boots${hasNewAddress ? ' with a new address' : ''}`)
      cluster.powerOn(id, { hasNewAddress })
      // A real broker retries until it can open the store.
      await this.#storeStarted
      await cluster.launchBroker(id)
      this.#trial.log(`broker ${id} serves`)
    }
    await cluster.time.until(Promise.all(ids.map(boot)))
  }

  /** Waits until the partitions have healed as far as the booted hosts allow, and compares their leaders' logs. */
  async #check(booted: readonly number[]): Promise<string[]> {
    const { time, ids } = this.#cluster
    const isWhole = booted.length === ids.length
    const unhealed = (): TopicPartition[] =>
      this.#partitions().filter((one) => {
        const { replicas, isr, leader } = this.#stateOf(one)
        if (isWhole) return leader === NO_LEADER || isr.length < replicas.length
        return replicas.some((id) => booted.includes(id)) && !booted.includes(leader)
      })
    const deadlineMs = time.monotonicMs() + ELECTION_MS + RECOVERY_MS_MAX
    await time.untilTrue(() => unhealed().length === 0 || time.monotonicMs() > deadlineMs)
    const stuck = unhealed().map(
      (one) => `no recovery: ${nameOf(one)} with the brokers ${booted} is ${JSON.stringify(this.#stateOf(one))}`,
    )
    if (stuck.length > 0) return stuck
    const lost = this.#userPartitions().flatMap((one) => this.#lostRecords(one, booted))
    return isWhole ? [...lost, ...(await this.#withClient((client) => this.#lostOffset(client)))] : lost
  }

  #lostRecords(topicPartition: TopicPartition, booted: readonly number[]): string[] {
    const { leader } = this.#stateOf(topicPartition)
    if (!booted.includes(leader)) return []
    const stored = new Set(committedLog(this.#cluster, topicPartition, leader).records.map(({ value }) => value))
    const name = nameOf(topicPartition)
    const lost = this.#acknowledged.get(name)!.filter((value) => !stored.has(value))
    return lost.length === 0 ? [] : [`lost: ${name} on its leader ${leader} lacks [${lost}]`]
  }

  async #lostOffset(client: Client): Promise<string[]> {
    const [found] = await listGroupOffsets(client, GROUP)
    const isKept = found?.offset === this.#committedOffset
    return isKept ? [] : [`lost: the group has the offset ${found?.offset}, but committed ${this.#committedOffset}`]
  }

  async #withClient<Result>(use: (client: Client) => Promise<Result>): Promise<Result> {
    const { time } = this.#cluster
    const client = await this.#cluster.client()
    const result = await time.until(use(client))
    await time.until(client[Symbol.asyncDispose]())
    return result
  }

  #partitions(): TopicPartition[] {
    return [...this.#cluster.image.topicsByName].flatMap(([topic, { partitions }]) =>
      partitions.map(({ index }) => ({ topic, partition: index })),
    )
  }

  #userPartitions(): TopicPartition[] {
    return this.#partitions().filter(({ topic }) => TOPICS.some(({ name }) => name === topic))
  }

  #stateOf({ topic, partition }: TopicPartition): PartitionImage {
    return this.#cluster.image.topicsByName.get(topic)!.partitions[partition]!
  }

  #shuffled(ids: readonly number[]): number[] {
    const ranks = new Map(ids.map((id) => [id, this.#random.float()]))
    return ids.toSorted((a, b) => ranks.get(a)! - ranks.get(b)!)
  }
}
