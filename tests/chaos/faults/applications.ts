/**
 * The applications under test: a producer and the members of a group, each with its own client and unreliable network.
 */

import type { Random } from '@ottla/base'
import { systemTimers } from '@ottla/base/time'
import { type Client, openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { type ForEachOptions, GroupConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { readTopic } from '@ottla/client/testing/whole-topic.ts'
import type { FaultyCluster } from './clusters.ts'
import type { Ledger } from './ledger.ts'
import { UnsteadyNetwork } from './unsteady-network.ts'

export const TOPIC = 'faults'
export const PARTITIONS = 6
const KEYS = 50
const SEND_MS = 20
const RECORDS_A_TURN = 20
const FAILS_ONE_IN = 2000
const AGAIN_MS = 200
const MEMBERS = 2
/** Handlers finish before a handover. An aborted one would be repeated, with the later records of other keys. */
const DRAIN_MS = 30_000

interface Options {
  readonly cluster: FaultyCluster
  readonly random: Random
  readonly ledger: Ledger
  readonly print: (text: string) => void
}

interface Member {
  readonly name: string
  readonly client: Client
  readonly consumer: GroupConsumer
  readonly stop: AbortController
  readonly reading: Promise<void>
}

export class Workload {
  readonly #options: Options
  readonly #members: Member[] = []
  readonly #sending = new AbortController()
  readonly #numbers = new Array<number>(KEYS).fill(0)
  #memberCount = 0
  #feeding: Promise<void> = Promise.resolve()
  /** A client for admin requests. No faults are injected into its network. */
  readonly client: Client
  readonly networks: UnsteadyNetwork[] = []

  static async begin(options: Options): Promise<Workload> {
    const client = await openClient({ bootstrap: options.cluster.bootstrap, waitForBrokersMs: 30_000 })
    const configs = { 'min.insync.replicas': '2' }
    const [made] = await createTopics(client, [{ name: TOPIC, partitions: PARTITIONS, replicationFactor: 3, configs }])
    if (made?.error) throw made.error
    const workload = new Workload(options, client)
    workload.#feeding = workload.#feed()
    for (let i = 0; i < MEMBERS; i++) await workload.join()
    return workload
  }

  private constructor(options: Options, client: Client) {
    this.#options = options
    this.client = client
  }

  get size(): number {
    return this.#members.length
  }

  async join(): Promise<void> {
    const { ledger, print } = this.#options
    const name = `member ${++this.#memberCount}`
    const client = await this.#open(name)
    const consumer = await GroupConsumer.join(client, {
      group: TOPIC,
      topics: [TOPIC],
      from: 'beginning',
      autoCommit: { everyMs: 1000 },
      drainTimeoutMs: DRAIN_MS,
      onLost: () => ledger.excuse(name),
    })
    const stop = new AbortController()
    const reading = this.#read({ name, consumer, signal: stop.signal })
    this.#members.push({ name, client, consumer, stop, reading })
    print(`${name} has joined`)
  }

  /** Removes the oldest member. */
  async leave(): Promise<void> {
    const member = this.#members.shift()
    if (member === undefined) return
    await this.#end(member)
    this.#options.print(`${member.name} has left`)
  }

  async #end({ client, consumer, stop, reading }: Member): Promise<void> {
    stop.abort(new Error('The member leaves'))
    await reading
    await consumer.leave()
    await client[Symbol.asyncDispose]()
  }

  /** Resolves when every sent record has been acknowledged or has failed. */
  async finishSending(): Promise<void> {
    for (const network of this.networks) network.heal()
    this.#sending.abort()
    await this.#feeding
  }

  /** Stops all clients, and compares the log with the acknowledged records. */
  async end(): Promise<void> {
    for (const member of this.#members.splice(0)) await this.#end(member)
    this.#options.ledger.inLog(await readTopic(this.client, TOPIC))
    await this.client[Symbol.asyncDispose]()
  }

  async #open(clientId: string): Promise<Client> {
    const { cluster, random, ledger } = this.#options
    const network = new UnsteadyNetwork(random)
    this.networks.push(network)
    return await openClient({
      bootstrap: cluster.bootstrap,
      clientId,
      waitForBrokersMs: 60_000,
      ports: { network },
      onEvent: ({ type }) => {
        if (type === 'commit-failed' || type === 'consumer-failed') ledger.excuse(clientId)
      },
    })
  }

  /** Consumes records until the signal aborts. Resumes after an error, as docs/develop/consumers.md describes. */
  async #read({
    name,
    consumer,
    signal,
  }: {
    name: string
    consumer: GroupConsumer
    signal: AbortSignal
  }): Promise<void> {
    const { random, ledger, print } = this.#options
    const concurrency = random.below(2) === 0 ? PARTITIONS : { keys: 10, partitions: PARTITIONS }
    const options: ForEachOptions = { signal, concurrency, attempts: 5, backoff: { firstMs: 100, maxMs: 1000 } }
    while (!signal.aborted) {
      try {
        await consumer.forEach(async (record) => {
          if (random.below(3) === 0) await systemTimers.sleep(random.below(5))
          if (random.below(FAILS_ONE_IN) === 0) throw new Error('The handler fails')
          ledger.handled(name, record)
        }, options)
      } catch (error) {
        if (signal.aborted) return
        print(`${name}: ${(error as Error).name}: ${(error as Error).message}`)
        await systemTimers.sleep(AGAIN_MS)
      }
    }
  }

  async #feed(): Promise<void> {
    const { ledger } = this.#options
    const client = await this.#open('producer')
    const producer = new Producer(client)
    const outcomes = new Set<Promise<void>>()
    for (let sent = 0; !this.#sending.signal.aborted;) {
      await producer.writable()
      for (let i = 0; i < RECORDS_A_TURN; i++) {
        const key = sent++ % KEYS
        const value = `${key}:${this.#numbers[key]!++}`
        const outcome = producer.send(TOPIC, { key: `${key}`, value }).then(
          (place) => ledger.stored(place, value),
          () => void ledger.failedSends++,
        )
        outcomes.add(outcome)
        void outcome.then(() => outcomes.delete(outcome))
      }
      await systemTimers.sleep(SEND_MS)
    }
    await Promise.all(outcomes)
    await producer.close()
    await client[Symbol.asyncDispose]()
  }
}
