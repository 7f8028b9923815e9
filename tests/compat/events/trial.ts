/**
 * One run of an event: new clients with their own topics, and the steps that an event can take with all of them at once.
 */
import { openClient } from '@ottla/client'
import { AssignedConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { HANG_MS, outlast } from '../../support/wait-until.ts'
import type { TestedClient } from './clients.ts'
import type { Cluster } from './cluster.ts'
import { type Coordinators, Readers } from './readers.ts'
import { Sender } from './sender.ts'
import { type Layout, Topics, topicFor } from './topics.ts'
import type { Result } from './verdict.ts'

/**
 * The values of one send, which their keys spread over the partitions. A tiny one would fit into the batch of an
 * oversized record, which Java's producer then never delivers or fails before its timeout, on Kafka too.
 */
const SEND: readonly string[] = Array(3).fill('v'.repeat(100))
const BURST_SENDS = 20
export const BURST_RECORDS = BURST_SENDS * SEND.length
const LOAD_INTERVAL_MS = 100
/** The readers get one record in this many intervals, because each costs every copier a transaction. */
const FEED_INTERVALS = 4
/** The load skips a producer that has this many records without a result. */
const PENDING_MAX = 45
/** How long the load continues after a step. librdkafka may take a second to refresh its metadata. */
const AFTERMATH_MS = 1_200
/**
 * A producer is stuck if this many bursts after the event all have a failed record. sarama's circuit breaker stays open
 * for 10 s.
 */
const PROBES_MAX = 5
const PROBE_INTERVAL_MS = 3_000

interface TrialOptions {
  readonly clients: readonly TestedClient[]
  readonly metadataAgeMs: number | undefined
}

export class Trial implements AsyncDisposable {
  readonly cluster: Cluster
  readonly topics: Topics
  readonly #clients: readonly TestedClient[]
  /** In the order of their clients. */
  readonly #senders: readonly Sender[]
  readonly #readers: Readers

  static async start(cluster: Cluster, { clients, metadataAgeMs }: TrialOptions): Promise<Trial> {
    const starts = clients
      .filter(({ role }) => role === 'sender')
      .map((client) =>
        Sender.start(client, { bootstrap: cluster.bootstrap, topic: topicFor(client.name), metadataAgeMs }),
      )
    await using started = new AsyncDisposableStack()
    for (const start of await Promise.allSettled(starts)) if (start.status === 'fulfilled') started.use(start.value)
    const trial = new Trial(cluster, await Promise.all(starts), { clients, metadataAgeMs })
    started.move()
    return trial
  }

  private constructor(cluster: Cluster, senders: readonly Sender[], { clients, metadataAgeMs }: TrialOptions) {
    this.cluster = cluster
    this.#clients = clients
    this.#senders = senders
    this.#readers = new Readers(cluster, { clients: clients.filter(({ role }) => role === 'reader'), metadataAgeMs })
    this.topics = new Topics(cluster.client, [...senders.map(({ topic }) => topic), ...this.#readers.topics])
  }

  /** Creates the topics, and has each client use them. */
  async begin({
    layout,
    group = 1,
    transaction = group,
  }: { layout?: Layout } & Partial<Coordinators> = {}): Promise<void> {
    await this.topics.create(layout)
    await this.topics.untilOpen()
    this.burst()
    await this.flush()
    await this.#readers.start({ group, transaction })
  }

  send(values: readonly string[] = SEND): void {
    for (const sender of this.#senders) sender.send(values)
  }

  /** Starts many concurrent sends in each producer. */
  burst(): void {
    for (const sender of this.#senders) burst(sender)
  }

  async flush(): Promise<void> {
    await Promise.all(this.#senders.map((sender) => sender.flush()))
  }

  /** The producers send during the step and for a moment after it, without waiting for results. */
  async underLoad(step: () => Promise<unknown>, intervalMs = LOAD_INTERVAL_MS): Promise<void> {
    let intervals = 0
    const send = (): void => {
      for (const sender of this.#senders) if (sender.pending < PENDING_MAX) sender.send(SEND)
      if (intervals++ % FEED_INTERVALS === 0) this.#readers.feed()
    }
    using _load = setInterval(send, intervalMs)
    await outlast(2 * intervalMs)
    await step()
    await outlast(AFTERMATH_MS)
  }

  /** Counts what the topics hold, and deletes them. */
  async deleteTopics(): Promise<void> {
    await this.flush()
    await this.#audit()
    await this.topics.delete()
  }

  /** Checks that each client still works, ends it, and returns the results in the order of the clients. */
  async finish(): Promise<Result[]> {
    await Promise.all([...this.#senders.map(probe), this.#readers.finish()])
    const keysIn = await this.#audit()
    // A running producer could create its topic again.
    await this[Symbol.asyncDispose]()
    const senders = [...this.#senders]
    return await Array.fromAsync(
      this.#clients,
      async (client): Promise<Result> =>
        client.role === 'sender'
          ? senders.shift()!
          : await this.#readers.resultOf(client, (topic) => keysIn(topic).flat()),
    )
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#senders, this.#readers].map((one) => one[Symbol.asyncDispose]()))
  }

  /** Returns a function that gives the keys in each partition of a topic. */
  async #audit(): Promise<(topic: string) => number[][]> {
    const partitions = [...(await this.topics.partitionCounts())].flatMap(([topic, length]) =>
      Array.from({ length }, (_, partition) => ({ topic, partition })),
    )
    const records = await readAll(this.cluster.bootstrap, partitions)
    const keysIn = (name: string): number[][] => {
      const own = records.filter(({ topic }) => topic === name)
      return Array.from(Map.groupBy(own, ({ partition }) => partition).values(), (log) => log.map(({ key }) => key))
    }
    for (const sender of this.#senders) sender.audit(keysIn(sender.topic))
    return keysIn
  }
}

function burst(sender: Sender): void {
  for (let send = 0; send < BURST_SENDS; send++) sender.send(SEND)
}

async function probe(sender: Sender): Promise<void> {
  await sender.flush()
  for (let attempt = 0; attempt < PROBES_MAX; attempt++) {
    if (attempt > 0) await outlast(PROBE_INTERVAL_MS)
    const { failed } = sender.outcome
    burst(sender)
    await sender.flush()
    if (sender.outcome.failed === failed) return
  }
  await sender.abandon('Its records still fail after the event')
}

/**
 * Appends a record without a key to each partition, and reads up to it. So the high watermark has passed the records
 * that were acknowledged with acks=1, and each transaction has its marker.
 */
async function readAll(bootstrap: string, partitions: readonly { topic: string; partition: number }[]) {
  if (partitions.length === 0) return []
  await using client = await openClient({ bootstrap })
  await using producer = new Producer(client)
  await Promise.all(partitions.map(({ topic, partition }) => producer.send(topic, { partition, value: 'end' })))
  const assignments = partitions.map((partition) => ({ ...partition, from: 'beginning' }) as const)
  await using consumer = await AssignedConsumer.open(client, { assignments, isolation: 'read_committed' })
  const records: { topic: string; partition: number; key: number }[] = []
  let ends = 0
  for await (const { topic, partition, key } of consumer.records({ signal: AbortSignal.timeout(HANG_MS) })) {
    if (key !== null) records.push({ topic, partition, key: Number(String(key)) })
    else if (++ends === partitions.length) return records
  }
  throw new Error(`Cannot read ${partitions.length - ends} partitions to their end`)
}
