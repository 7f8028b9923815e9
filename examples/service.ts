/**
 * An example service that consumes all product changes. It has its own consumer group, so other services neither slow it down nor
 * take records from it. After a restart, it resumes from the group's committed offsets.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client } from '@ottla/client'
import { listGroupOffsets } from '@ottla/client/admin'
import { type ConsumerRecord, GroupConsumer } from '@ottla/client/consumer'
import { fromValue, type ProductChange, TOPIC } from './product-changes.ts'

export interface ServiceOptions {
  readonly group: string
  /** The simulated processing time per product change, in ms. */
  readonly workMs: number
}

const COMMIT_MS = 100

export class Service implements AsyncDisposable {
  readonly #client: Client
  readonly #options: ServiceOptions
  readonly #ending = new AbortController()
  /** The changes that the service has handled, in order. */
  readonly handled: ProductChange[] = []
  #running: Promise<void> = Promise.resolve()

  static start(client: Client, options: ServiceOptions): Service {
    const service = new Service(client, options)
    service.#running = service.#run()
    return service
  }

  private constructor(client: Client, options: ServiceOptions) {
    this.#client = client
    this.#options = options
  }

  get name(): string {
    return this.#options.group
  }

  /** Returns the consumer lag: the number of records after the group's committed offsets. */
  async lag(): Promise<number> {
    const offsets = await listGroupOffsets(this.#client, this.#options.group)
    return offsets.reduce((sum, { lag }) => sum + Math.max(0, lag), 0)
  }

  /** Commits the offsets and leaves the group. Throws the error that stopped the service, if any. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#ending.abort()
    await this.#running
  }

  async #run(): Promise<void> {
    const { group, workMs } = this.#options
    const { signal } = this.#ending
    const options = { group, topics: [TOPIC], from: 'beginning', autoCommit: { everyMs: COMMIT_MS } } as const
    try {
      await using consumer = await GroupConsumer.join(this.#client, options, { signal })
      const work = async ({ value }: ConsumerRecord): Promise<void> => {
        await sleep(workMs)
        this.handled.push(fromValue(value))
      }
      await consumer.forEach(work, { signal })
    } catch (error) {
      if (!signal.aborted) throw error
    }
  }
}
