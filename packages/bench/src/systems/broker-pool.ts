/**
 * Manages the processes of the brokers under test. Each process is started on first use, warmed up, and reused until the benchmark ends,
 * because a cold JVM would only measure its interpreter. Only one runs at a time. The others are suspended with SIGSTOP, so that they use
 * no CPU time.
 */

import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import type { BenchPorts, LiveBroker, SystemName, SystemUnderTest } from './system-under-test.ts'

export interface BrokerPoolOptions {
  readonly ports: BenchPorts
  /** The parent of the brokers' data directories. */
  readonly directory: string
  /** Runs the warm-up load on a new process. */
  readonly warmUp: (system: SystemUnderTest, broker: LiveBroker) => Promise<void>
}

interface PooledBroker {
  readonly broker: LiveBroker
  isStopped: boolean
}

const ALIVE_TOPIC = 'bench-alive'
/** The number of records produced to a resumed broker before it is measured, so that its overdue timers fire first. */
const ALIVE_RECORDS = 100

export class BrokerPool implements AsyncDisposable {
  readonly #options: BrokerPoolOptions
  readonly #places = new Map<SystemName, PooledBroker>()
  #starts = 0

  constructor(options: BrokerPoolOptions) {
    this.#options = options
  }

  /** Suspends all other brokers, and resolves when the given broker is running, warmed up and serving requests. */
  async turnOf(system: SystemUnderTest): Promise<LiveBroker> {
    this.stopAll(system.name)
    const place = this.#places.get(system.name)
    if (place === undefined) return await this.#enter(system)
    if (place.isStopped) await this.#wake(place)
    return place.broker
  }

  /** Suspends all brokers except the given one. */
  stopAll(butNot?: SystemName): void {
    for (const [name, place] of this.#places) {
      if (name === butNot || place.isStopped) continue
      place.broker.signal('SIGSTOP')
      place.isStopped = true
    }
  }

  /**
   * Stops a broker process, whose state is unknown after a failed workload. If the process had already exited, returns a description of
   * its exit.
   */
  async dismiss(name: SystemName): Promise<string | null> {
    const place = this.#places.get(name)
    const obituary = place?.broker.obituary ?? null
    this.#places.delete(name)
    await place?.broker[Symbol.asyncDispose]()
    return obituary
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const name of [...this.#places.keys()]) await this.dismiss(name)
  }

  async #enter(system: SystemUnderTest): Promise<LiveBroker> {
    const { ports, directory, warmUp } = this.#options
    const dataDirectory = `${directory}/${system.name}-${++this.#starts}`
    const broker = await system.start({ ...ports, dataDirectory })
    this.#places.set(system.name, { broker, isStopped: false })
    await makeAliveTopic(broker)
    await warmUp(system, broker)
    return broker
  }

  async #wake(place: PooledBroker): Promise<void> {
    place.broker.signal('SIGCONT')
    place.isStopped = false
    await proveAlive(place.broker)
  }
}

async function makeAliveTopic({ bootstrap }: LiveBroker): Promise<void> {
  await using client = await openClient({ bootstrap })
  const topic = { name: ALIVE_TOPIC, partitions: 1, replicationFactor: 1 }
  for (const { error } of await createTopics(client, [topic])) if (error !== null) throw error
}

/** Checks that the broker is alive by producing records one at a time on a new connection. The producer waits until there is a leader. */
async function proveAlive({ bootstrap }: LiveBroker): Promise<void> {
  await using client = await openClient({ bootstrap })
  await using producer = new Producer(client, { acks: 'all', lingerMs: 0 })
  for (let i = 0; i < ALIVE_RECORDS; i++) await producer.send(ALIVE_TOPIC, { value: Buffer.from('alive') })
}
