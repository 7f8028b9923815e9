import { pause } from '@ottla/base/time/repeat.ts'
import type { Client } from '@ottla/client/client.ts'
import { Producer } from '@ottla/client/producer/producer.ts'
import { PARTITIONS } from './consumer-setup.ts'
import type { ApplicationOptions } from './handler.ts'
import { Member } from './member.ts'

const BROKER = 'broker-1'
const RESTART_MS = 100

export class Application {
  readonly #options: ApplicationOptions
  readonly #running: Promise<void>
  #member: Member | null = null
  #isStopped = false

  constructor(options: ApplicationOptions) {
    this.#options = options
    this.#running = this.#run()
  }

  /** The records that its member has yet to process. */
  unprocessed(): string[] {
    return this.#member?.unprocessed() ?? []
  }

  /** Requests arrive meanwhile. */
  async loseResponses(forMs: number): Promise<void> {
    const { network, host, time, calm, trial } = this.#options
    trial.log(`${host} receives no responses for ${forMs} ms`)
    network.cutOneWay(BROKER, host)
    await pause(forMs, { timers: time, signal: calm })
    network.reset(BROKER, host)
    network.heal(BROKER, host)
  }

  /** Another producer takes over one of its transactional ids. */
  async fence(client: Client): Promise<void> {
    const { host, random, trial } = this.#options
    const transactionalId = `${host} ${random.below(PARTITIONS)}`
    trial.log(`${transactionalId} is fenced`)
    await using producer = new Producer(client, { transactionalId })
    // The application may restart and fence this one in turn.
    await producer.transaction(() => {}).catch(() => {})
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#member?.leave()
    await this.#running
    await this.#options.client[Symbol.asyncDispose]()
  }

  async #run(): Promise<void> {
    const { time, trial, host } = this.#options
    while (!this.#isStopped) {
      this.#member = await Member.join(this.#options).catch((error: Error) => {
        trial.log(`${host} cannot join: ${error.message}`)
        return null
      })
      if (this.#isStopped) void this.#member?.leave()
      await this.#member?.run()
      await time.sleep(RESTART_MS)
    }
  }
}
