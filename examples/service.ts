/**
 * An example service that consumes all product changes. It has its own consumer group, so other services neither slow it down nor
 * take records from it. After a restart, it resumes from the group's committed offsets.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { ConsumerRecord } from '@ottla/client/consumer'
import type { Kafka } from '@ottla/client/kafka'
import { fromValue, type ProductChange, TOPIC } from './product-changes.ts'

export interface ServiceOptions {
  readonly group: string
  /** The simulated processing time per product change, in ms. */
  readonly workMs: number
}

const COMMIT_MS = 100

export class Service implements AsyncDisposable {
  readonly #kafka: Kafka
  readonly #options: ServiceOptions
  readonly #ending = new AbortController()
  /** The changes that the service has handled, in order. */
  readonly handled: ProductChange[] = []
  #running: Promise<void> = Promise.resolve()

  static start(kafka: Kafka, options: ServiceOptions): Service {
    const service = new Service(kafka, options)
    service.#running = service.#run()
    return service
  }

  private constructor(kafka: Kafka, options: ServiceOptions) {
    this.#kafka = kafka
    this.#options = options
  }

  get name(): string {
    return this.#options.group
  }

  /** Returns the consumer lag: the number of records after the group's committed offsets. */
  async lag(): Promise<number> {
    const admin = await this.#kafka.admin()
    const offsets = await admin.listGroupOffsets(this.#options.group)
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
      await using consumer = await this.#kafka.consumer(options, { signal })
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
