/**
 * Topics grow, are created and are recreated, while groups run or are stopped and their coordinators crash.
 *
 * Invariant: a group receives every record that is sent after it has subscribed to the topic, and none from before.
 * Two groups start as Java's consumer does, at the end of each partition without an offset, so only the coordinator can
 * protect them. The others use Ottla's client as it is, with a list of topics or a pattern.
 */
import type { Random } from '@ottla/base'
import { type Client, Coordinator, retryRequest } from '@ottla/client'
import { createPartitions, createTopics, deleteTopics } from '@ottla/client/admin'
import { fetchOnce, GroupConsumer, type GroupPartition, partitionKey } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { SimulatedCluster } from '../cluster.ts'
import type { Scenario } from '../search/scenario.ts'
import type { Trial } from '../search/trial.ts'
import { SETTINGS } from '../topics.ts'

const STEP_MS_MAX = 1500
const SETTLE_MS_MAX = 120_000
const RETRY_MS = 250
const PARTITIONS_MAX = 6
/** `first` and `archive` exist from the start. The groups add `archive` at their last start. */
const [FIRST, SECOND, ARCHIVE] = ['orders-1', 'orders-2', 'archive']

export const GROWTH_SCENARIO: Scenario = {
  name: 'growth',
  summary: 'topics grow and are recreated under groups that start at the end, while their coordinators crash',
  faultsMs: 15_000,
  expected: ['topic grown', 'topic created', 'topic recreated', 'broker crashed'],
  knownFaults: [],
  run: async (trial) => {
    const cluster = await SimulatedCluster.start({ seed: trial.seed, trial, settings: SETTINGS })
    const anomalies = await new GrowthRun(trial, cluster).run()
    if (anomalies.length === 0) await cluster[Symbol.asyncDispose]()
    return anomalies
  },
}

interface Group {
  readonly name: string
  readonly kind: 'foreign' | 'list' | 'pattern'
  readonly protocol: 'classic' | 'consumer'
  readonly received: Set<string>
  member: { readonly client: Client; readonly consumer: GroupConsumer } | null
}

class GrowthRun {
  readonly #trial: Trial
  readonly #cluster: SimulatedCluster
  readonly #random: Random
  readonly #groups: Group[]
  /** The acknowledged records of the topics that exist, by topic. Only these must arrive. */
  readonly #due = new Map<string, string[]>()
  #sentCount = 0

  constructor(trial: Trial, cluster: SimulatedCluster) {
    this.#trial = trial
    this.#cluster = cluster
    this.#random = trial.random('growth')
    const protocols = ['classic', 'consumer'] as const
    const own = {
      kind: trial.pick('subscription', ['list', 'pattern'] as const),
      protocol: trial.pick('protocol', protocols),
    }
    const kinds = [...protocols.map((protocol) => ({ kind: 'foreign' as const, protocol })), own]
    this.#groups = kinds.map((one) => ({
      ...one,
      name: `${one.kind}-${one.protocol}`,
      received: new Set(),
      member: null,
    }))
  }

  async run(): Promise<string[]> {
    const { time } = this.#cluster
    for (const topic of [FIRST, ARCHIVE]) {
      await this.#setCount(topic, 2)
      await this.#send(topic, 'history')
    }
    for (const group of this.#groups) await this.#start(group)
    await this.#untilStarted(FIRST)
    for (const endMs = time.monotonicMs() + this.#trial.faultsMs; time.monotonicMs() < endMs;) await this.#step()
    this.#trial.log('no more faults')
    for (const id of this.#cluster.ids) if (!this.#cluster.isRunning(id)) await this.#cluster.startBroker(id)
    await this.#setCount(ARCHIVE, 3)
    await this.#send(ARCHIVE, 'history')
    for (const group of this.#groups) await this.#stop(group)
    for (const group of this.#groups) await this.#start(group, [ARCHIVE])
    await this.#untilStarted(ARCHIVE)
    await this.#send(ARCHIVE, 'due')
    const lost = ({ received }: Group): string[] => [...this.#due.values()].flat().filter((one) => !received.has(one))
    await this.#settle(() => this.#groups.every((group) => lost(group).length === 0))
    for (const group of this.#groups) await this.#stop(group)
    return this.#groups.flatMap((group) => [
      ...lost(group).map((value) => `skipped record: ${group.name} never gets "${value}"`),
      ...[...group.received]
        .filter((value) => value.startsWith('history'))
        .map((value) => `old record: ${group.name} gets "${value}"`),
    ])
  }

  async #step(): Promise<void> {
    const random = this.#random
    const topic = random.below(3) === 0 ? SECOND : FIRST
    const group = this.#groups[random.below(this.#groups.length)]!
    const count = this.#countOf(topic)
    const action = random.below(8)
    if (action < 3 && count < PARTITIONS_MAX) await this.#setCount(topic, count + 1)
    else if (action < 5) await (group.member === null ? this.#start(group) : this.#stop(group))
    else if (action < 7 && this.#trial.has('crashes')) await this.#crashOrRestart()
    else if (count > 0 && this.#trial.has('recreations')) await this.#recreate(topic)
    await this.#send(topic, 'due')
    await this.#cluster.time.run(random.below(STEP_MS_MAX))
  }

  async #crashOrRestart(): Promise<void> {
    const cluster = this.#cluster
    const down = cluster.ids.find((id) => !cluster.isRunning(id))
    if (down !== undefined) return await cluster.startBroker(down)
    const id = cluster.ids[this.#random.below(cluster.ids.length)]!
    this.#note('broker crashed', `${id}`)
    cluster.crashBroker(id, { power: this.#random.below(2) === 0 })
  }

  /** Java's consumer keeps its position in a topic that is recreated under it, so the foreign groups stop first. */
  async #recreate(topic: string): Promise<void> {
    for (const group of this.#groups) if (group.kind === 'foreign') await this.#stop(group)
    this.#note('topic recreated', topic)
    this.#due.delete(topic)
    await this.#until(
      () => this.#countOf(topic) === 0,
      (client) => deleteTopics(client, [topic]),
    )
    await this.#setCount(topic, 1 + this.#random.below(2))
  }

  async #setCount(name: string, total: number): Promise<void> {
    const exists = this.#countOf(name) > 0
    this.#note(exists ? 'topic grown' : 'topic created', `${name} has ${total} partitions`)
    const change = (client: Client) =>
      exists
        ? createPartitions(client, [{ name, total }])
        : createTopics(client, [{ name, partitions: total, replicationFactor: 3 }])
    await this.#until(() => this.#countOf(name) === total, change)
  }

  /** Sends a record to each partition. */
  async #send(topic: string, kind: 'history' | 'due'): Promise<void> {
    const records = Array.from({ length: this.#countOf(topic) }, (_, partition) => {
      return { partition, value: `${kind} ${++this.#sentCount} in ${topic}-${partition}` }
    })
    let isStored = records.length === 0
    const send = async (client: Client): Promise<void> => {
      await using producer = new Producer(client, { autoCreateTopics: false })
      await producer.sendBatch(topic, records)
      isStored = true
    }
    await this.#until(() => isStored, send)
    if (kind === 'due') this.#due.set(topic, [...(this.#due.get(topic) ?? []), ...records.map(({ value }) => value)])
  }

  async #start(group: Group, added: readonly string[] = []): Promise<void> {
    const { name, kind, protocol, received } = group
    this.#trial.log(`${name} starts`)
    const client = await this.#cluster.client()
    const topics = [FIRST, SECOND, ...added]
    const subscription = kind === 'pattern' ? { pattern: ['orders-.*', ...added].join('|') } : { topics }
    const onAssigned = (partitions: readonly GroupPartition[]) => startAtEnd(client, consumer, { name, partitions })
    const start = kind === 'foreign' ? { from: 'beginning' as const, onAssigned } : {}
    const options = { group: name, protocol, ...subscription, ...start, autoCommit: { everyMs: 500 } }
    const consumer: GroupConsumer = await this.#cluster.time.until(GroupConsumer.join(client, options))
    group.member = { client, consumer }
    // A failure shows as skipped records.
    void consumer
      .forEach(({ value }) => void received.add(`${value}`))
      .catch((error: Error) => this.#trial.log(`${name}: ${error}`))
  }

  async #stop(group: Group): Promise<void> {
    if (group.member === null) return
    const { client, consumer } = group.member
    this.#trial.log(`${group.name} stops`)
    group.member = null
    await this.#cluster.time.until(consumer.close())
    await this.#cluster.time.until(client[Symbol.asyncDispose]())
  }

  /** Waits until each group has stored its start in the topic. Before that, a foreign group is promised nothing. */
  async #untilStarted(topic: string): Promise<void> {
    for (const { name } of this.#groups) {
      let count = 0
      const read = async (client: Client): Promise<void> => {
        const rows = await fetchOnce(new Coordinator(client, name), { partitions: null, identity: null })
        count = rows.filter((row) => row.topic === topic).length
      }
      await this.#until(() => count === this.#countOf(topic), read)
    }
  }

  /** Repeats the action with a new client until the condition holds. */
  async #until(holds: () => boolean, act: (client: Client) => Promise<unknown>): Promise<void> {
    const { time } = this.#cluster
    for (const endMs = time.monotonicMs() + SETTLE_MS_MAX; !holds(); await time.run(RETRY_MS)) {
      if (time.monotonicMs() > endMs) throw new Error(`No progress within ${SETTLE_MS_MAX} ms: ${act}`)
      const client = await this.#cluster.client()
      await time.until(act(client).catch((error: Error) => this.#trial.log(`retrying after: ${error.message}`)))
      await time.until(client[Symbol.asyncDispose]())
    }
  }

  async #settle(holds: () => boolean): Promise<void> {
    for (let waitedMs = 0; !holds() && waitedMs < SETTLE_MS_MAX; waitedMs += RETRY_MS)
      await this.#cluster.time.run(RETRY_MS)
  }

  #countOf(topic: string): number {
    return this.#cluster.image.topicsByName.get(topic)?.partitions.length ?? 0
  }

  #note(event: string, detail: string): void {
    this.#trial.count(event)
    this.#trial.log(`${event}: ${detail}`)
  }
}

/** Does what `auto.offset.reset=latest` does. */
async function startAtEnd(
  client: Client,
  consumer: GroupConsumer,
  { name, partitions }: { name: string; partitions: readonly GroupPartition[] },
): Promise<void> {
  const fetch = () => fetchOnce(new Coordinator(client, name), { partitions, identity: null })
  const known = new Set((await retryRequest(client, fetch, { timeoutMs: SETTLE_MS_MAX })).map(partitionKey))
  const unknown = partitions.filter((one) => !known.has(partitionKey(one)))
  if (unknown.length > 0) await consumer.seek('end', unknown)
}
