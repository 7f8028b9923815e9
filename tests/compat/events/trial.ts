/**
 * One run of an event: new producers, each with its own topic, and the steps that an event can take with all of them at
 * once.
 */
import { randomUUID } from 'node:crypto'
import { openClient } from '@ottla/client'
import { AssignedConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { outlast } from '../../support/wait-until.ts'
import type { Cluster } from './cluster.ts'
import type { TestedProducer } from './producers.ts'
import { Sender } from './sender.ts'
import { type Layout, Topics } from './topics.ts'

/**
 * The values of one send, which their keys spread over the partitions. A tiny one would fit into the batch of an
 * oversized record, which Java's producer then never delivers or fails before its timeout, on Kafka too.
 */
const SEND: readonly string[] = Array(3).fill('v'.repeat(100))
const BURST_SENDS = 20
const LOAD_INTERVAL_MS = 100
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

export class Trial implements AsyncDisposable {
  readonly cluster: Cluster
  readonly topics: Topics
  /** In the order of the producers. */
  readonly senders: readonly Sender[]

  static async start(
    cluster: Cluster,
    { producers, metadataAgeMs }: { producers: readonly TestedProducer[]; metadataAgeMs: number | undefined },
  ): Promise<Trial> {
    const starts = producers.map((producer) => {
      const topic = `${producer.name.replaceAll(/\W/g, '-')}-${randomUUID().slice(0, 8)}`
      return Sender.start(producer, { bootstrap: cluster.bootstrap, topic, metadataAgeMs })
    })
    await using started = new AsyncDisposableStack()
    for (const start of await Promise.allSettled(starts)) if (start.status === 'fulfilled') started.use(start.value)
    const trial = new Trial(cluster, await Promise.all(starts))
    started.move()
    return trial
  }

  private constructor(cluster: Cluster, senders: readonly Sender[]) {
    this.cluster = cluster
    this.senders = senders
    this.topics = new Topics(
      cluster.client,
      senders.map(({ topic }) => topic),
    )
  }

  /** Creates the topics, and has each producer write to them. */
  async begin(layout?: Layout): Promise<void> {
    await this.topics.create(layout)
    await this.topics.untilOpen()
    this.burst()
    await this.flush()
  }

  send(values: readonly string[] = SEND): void {
    for (const sender of this.senders) sender.send(values)
  }

  /** Starts many concurrent sends in each producer. */
  burst(): void {
    for (const sender of this.senders) burst(sender)
  }

  async flush(): Promise<void> {
    await Promise.all(this.senders.map((sender) => sender.flush()))
  }

  /** The producers send during the step and for a moment after it, without waiting for results. */
  async underLoad(step: () => Promise<unknown>): Promise<void> {
    const send = (): void => {
      for (const sender of this.senders) if (sender.pending < PENDING_MAX) sender.send(SEND)
    }
    using _load = setInterval(send, LOAD_INTERVAL_MS)
    await outlast(2 * LOAD_INTERVAL_MS)
    await step()
    await outlast(AFTERMATH_MS)
  }

  /** Counts what the topics hold, and deletes them. */
  async deleteTopics(): Promise<void> {
    await this.flush()
    await this.#audit()
    await this.topics.delete()
  }

  /** Checks that each producer still works, and completes its outcome. */
  async finish(): Promise<void> {
    await Promise.all(this.senders.map(probe))
    await this.#audit()
    // A running producer could create its topic again.
    await this[Symbol.asyncDispose]()
    await this.topics.delete()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.senders.map((sender) => sender[Symbol.asyncDispose]()))
  }

  async #audit(): Promise<void> {
    const partitions = [...(await this.topics.partitionCounts())].flatMap(([topic, length]) =>
      Array.from({ length }, (_, partition) => ({ topic, partition })),
    )
    const records = await readAll(this.cluster.bootstrap, partitions)
    for (const sender of this.senders) {
      const own = records.filter(({ topic, key }) => topic === sender.topic && key !== null)
      const logs = Map.groupBy(own, ({ partition }) => partition).values()
      sender.audit(Array.from(logs, (log) => log.map(({ key }) => Number(String(key)))))
    }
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
 * First appends a record without a key to each partition, which moves the high watermark past those that were
 * acknowledged with acks=1.
 */
async function readAll(bootstrap: string, partitions: readonly { topic: string; partition: number }[]) {
  if (partitions.length === 0) return []
  await using client = await openClient({ bootstrap })
  await using producer = new Producer(client)
  await Promise.all(partitions.map(({ topic, partition }) => producer.send(topic, { partition, value: 'end' })))
  const assignments = partitions.map((partition) => ({ ...partition, from: 'beginning', until: 'end' }) as const)
  await using consumer = await AssignedConsumer.open(client, { assignments })
  return await Array.fromAsync(consumer.records())
}
