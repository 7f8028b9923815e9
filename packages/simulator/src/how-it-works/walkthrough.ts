/**
 * Writes the transcript of a scenario for a page of docs/how-it-works/: its narration, and the state of the cluster
 * after each step. The transcript must not depend on the seed, so a scenario waits for the state that it describes, and
 * prints no times or generated IDs.
 */
import { errorMessageOf } from '@ottla/base'
import type { Partition } from '@ottla/broker/testing/internals.ts'
import type { Client } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { AssignedConsumer, type FetchOptions } from '@ottla/client/consumer'
import { batchAttributes, batchesIn, isControl, readControlRecord, readRecords } from '@ottla/protocol/records'
import { SimulatedCluster } from '../cluster.ts'
import { paceOf } from '../pace.ts'

/** Long enough for all messages and fsyncs in flight, and shorter than any timeout that changes the cluster's state. */
const QUIET_MS = 1500
const SETTINGS = { 'offsets.topic.num.partitions': '1', 'transaction.state.log.num.partitions': '1' }

/** A client process on its own host. */
export interface Application {
  readonly host: string
  readonly client: Client
}

/** The outcome of a call that the scenario does not wait for. */
export interface Outcome {
  isPending: boolean
  text: string
}

export class Walkthrough implements Disposable {
  readonly cluster: SimulatedCluster
  readonly #lines: string[] = []

  private constructor(cluster: SimulatedCluster) {
    this.cluster = cluster
  }

  /** The seed decides the latencies of the network and the disks, and what a power failure leaves of unsynced data. */
  static async start({ seed, brokers }: { seed: number; brokers: number }): Promise<Walkthrough> {
    const pace = paceOf(seed, null)
    return new Walkthrough(
      await SimulatedCluster.start({ seed, brokers, pace, settings: SETTINGS, hasJournal: () => true }),
    )
  }

  get transcript(): string {
    return `${this.#lines.join('\n').trimStart()}\n`
  }

  /** Begins a step. */
  narrate(...lines: readonly string[]): void {
    this.#lines.push('', ...lines.map((line) => `# ${line}`))
  }

  print(subject: string, fact: string): void {
    this.#lines.push(`${`${subject}:`.padEnd(19)}${fact}`)
  }

  /** Waits for the condition, and then until the cluster is idle. */
  async waitFor(isReached: () => boolean): Promise<void> {
    await this.cluster.time.untilTrue(isReached)
    await this.cluster.time.run(QUIET_MS)
  }

  async application(): Promise<Application> {
    const { host, client } = this.cluster.clients.open()
    return { host, client: await this.cluster.time.until(client) }
  }

  /** Creates a topic with a replica on each broker. Broker 1 is the leader. */
  async createTopic({ client }: Application, name: string, { partitions = 1 } = {}): Promise<void> {
    const { ids, time } = this.cluster
    const assignments = Array.from({ length: partitions }, () => ids)
    await time.until(createTopics(client, [{ name, assignments, configs: { 'min.insync.replicas': '2' } }]))
    await time.run(QUIET_MS)
  }

  /** Starts a consumer of partition 0, and returns the list to which it appends each value that it receives. */
  async consume(topic: string, options: FetchOptions = {}): Promise<readonly string[]> {
    const { client } = await this.application()
    const assignments = [{ topic, partition: 0, from: 'beginning' }] as const
    const consumer = await this.cluster.time.until(AssignedConsumer.open(client, { assignments, ...options }))
    const values: string[] = []
    const consuming = consumer.forEach(({ value }) => void values.push(String(value)))
    consuming.catch((error) => values.push(errorMessageOf(error)))
    return values
  }

  /** The broker's replica of partition 0. */
  replica(id: number, topic: string): Partition {
    return [...this.cluster.broker(id).partitions()].find(({ topicName }) => topicName === topic)!
  }

  /** Lists the records and markers in a replica's log, each after its offset. */
  async logOf({ log }: Partition): Promise<string> {
    const entries: string[] = []
    while (entries.length < log.logEndOffset) {
      const request = { offset: entries.length, maxOffset: log.logEndOffset, maxBytes: 1 << 20, minOneBatch: true }
      const lease = await this.cluster.time.until(Promise.resolve(log.read(request)))
      entries.push(...Array.from(batchesIn(Buffer.concat(lease.parts))).flatMap(entriesOf))
      lease.release()
    }
    return `[${entries.join(' ')}]`
  }

  /** Kills all processes, so that a scenario need not close its clients. */
  [Symbol.dispose](): void {
    const { cluster } = this
    for (const host of cluster.clients.hosts) cluster.clients.crash(host)
    for (const id of cluster.ids) if (cluster.isRunning(id)) cluster.crashBroker(id, { power: false })
  }
}

export function outcomeOf(sending: Promise<{ readonly offset: number }>): Outcome {
  const outcome = { isPending: true, text: 'not acknowledged yet' }
  sending.then(
    ({ offset }) => Object.assign(outcome, { isPending: false, text: `acknowledged at offset ${offset}` }),
    (error) => Object.assign(outcome, { isPending: false, text: `failed: ${errorMessageOf(error)}` }),
  )
  return outcome
}

export function received(values: readonly string[]): string {
  return `has received ${values.join(' ') || 'nothing'}`
}

function entriesOf(batch: Buffer): string[] {
  if (!isControl(batchAttributes(batch, 0))) return readRecords(batch).map(({ offset, value }) => `${offset}:${value}`)
  const marker = readControlRecord(batch)
  return [`${marker.offset}:${marker.kind === 'end-transaction' && marker.commit ? 'COMMIT' : 'ABORT'}`]
}
