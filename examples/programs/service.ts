/** A component of a larger application, with startup and shutdown. It may start before the brokers, and recovers from errors. */
import { setTimeout as sleep } from 'node:timers/promises'
import { type ConsumerRecord, type GroupConsumer, Kafka } from 'ottla'

export class Orders {
  readonly #kafka = new Kafka({ brokers: process.env['BROKERS'] ?? '127.0.0.1:9092', waitForBrokersMs: 60_000 })
  readonly #stop = new AbortController()
  #reading = Promise.resolve()

  async start(): Promise<void> {
    const consumer = await this.#kafka.consumer({ group: 'orders', topics: ['orders'], from: 'beginning' })
    this.#reading = this.#read(consumer)
  }

  /** Stops the service after the record in progress has been handled. */
  async end(): Promise<void> {
    this.#stop.abort()
    await this.#reading
    await this.#kafka.close()
  }

  async #read(consumer: GroupConsumer): Promise<void> {
    const { signal } = this.#stop
    while (!signal.aborted) {
      try {
        await consumer.forEach(this.#handle, { signal })
      } catch (error) {
        if (signal.aborted) return
        console.error(error)
        await sleep(1000)
      }
    }
  }

  readonly #handle = ({ value }: ConsumerRecord): void => {
    console.log('got', String(value))
  }
}

const orders = new Orders()
process.once('SIGTERM', () => void orders.end())
await orders.start()
