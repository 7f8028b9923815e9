/**
 * A broker, a network and both libraries in simulated time. A test in it has the same outcome on any machine, however
 * that stalls.
 */
import { type Random, seededRandom } from '@ottla/base'
import { MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { StallingProcess } from '@ottla/base/testing/stalling-process.ts'
import { BrokerFixture, type Settings } from '@ottla/broker/testing/broker-fixture.ts'
import type * as Api from '../../../types/index.js'
import * as adapter from '../index.ts'
import { PORTS } from '../ports.ts'
import { simulatedKafkajs, socketFactoryOf } from './simulated-kafkajs.ts'

export type Library = typeof Api
export type LibraryName = 'kafkajs' | 'adapter'

export const BROKER_HOST = 'broker'
export const BROKER_PORT = 9092

/** The limits of one wait and of a whole program, in simulated ms. */
const WAIT_MS_MAX = 120_000
const PROGRAM_MS_MAX = 3_600_000
const POLL_MS = 10

export class World {
  readonly time = new FakeTime({ isAlone: true })
  /** Every round trip takes time, so that a loop of requests cannot stop the clock. */
  readonly network = new MemoryNetwork({ timers: this.time, distanceMs: () => 1 })
  readonly #random: Random = seededRandom(1)
  #kafkajs: Library | null = null

  static async start(settings: Settings = {}): Promise<World> {
    const world = new World()
    await world.addBroker(BROKER_HOST, settings)
    return world
  }

  /** Starts a cluster of one broker. It advances the time itself, so it must be called outside `run`. */
  addBroker(host: string, settings: Settings = {}): Promise<BrokerFixture> {
    const own = { listeners: `PLAINTEXT://${host}:${BROKER_PORT}`, 'group.initial.rebalance.delay.ms': '0' }
    return BrokerFixture.start({ time: this.time, network: this.network, host, settings: { ...own, ...settings } })
  }

  /** Advances the time until the program has ended. */
  run<Result>(program: () => Promise<Result>): Promise<Result> {
    return this.time.until(program(), { withinMs: PROGRAM_MS_MAX })
  }

  library(name: LibraryName): Library {
    if (name === 'adapter') return adapter as unknown as Library
    this.#kafkajs ??= simulatedKafkajs(this.time, this.#random)
    return this.#kafkajs
  }

  /** Starts a process that a test can stall. It has its own instance of kafkajs, on its own timers. */
  stalling(name: LibraryName, host: string): { process: StallingProcess; library: Library } {
    const process = new StallingProcess(this.time, this.network.join(host))
    return { process, library: name === 'adapter' ? this.library(name) : simulatedKafkajs(process, this.#random) }
  }

  /** Returns the options of `Kafka` that place a client of the library on this host. */
  configOf(name: LibraryName, host: string, process?: StallingProcess): Api.KafkaConfig {
    const network = process?.network ?? this.network.join(host)
    const time = process ?? this.time
    const ports = { clock: time, timers: time, random: this.#random, network }
    const own = name === 'adapter' ? { [PORTS]: ports } : { socketFactory: socketFactoryOf(network) }
    return { brokers: [`${BROKER_HOST}:${BROKER_PORT}`], clientId: 'shop', logLevel: 0, ...own }
  }

  async until(isDone: () => unknown): Promise<void> {
    const deadlineMs = this.time.monotonicMs() + WAIT_MS_MAX
    while (!(await isDone())) {
      if (this.time.monotonicMs() > deadlineMs) throw new Error(`Timed out while waiting for ${isDone}`)
      await this.time.sleep(POLL_MS)
    }
  }
}
