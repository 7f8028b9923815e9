/**
 * A consume-transform-produce application: it consumes as a group member and produces a copy of each record, in
 * transactions that also commit the group's offsets. This is the loop from docs/develop/transactions.md. The
 * application restarts the loop after any error, until it leaves the group or crashes, or until its producer is fenced.
 */
import type { Random } from '@ottla/base'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { GroupConsumer } from '@ottla/client/consumer'
import { DeliveryTimeoutError, ProducerFencedError } from '@ottla/client/errors'
import { Producer } from '@ottla/client/producer'
import type { Events } from '../checkers/events.ts'
import type { ClientHosts } from '../client-hosts.ts'
import { loseResponses, type RequestFaultOptions } from './stale-request.ts'
import { TRANSACTION_TIMEOUT_MS } from './transaction-requests.ts'

export interface CopierOptions extends Pick<RequestFaultOptions, 'network' | 'brokers'> {
  readonly time: FakeTime
  readonly random: Random
  /** Aborts when all faults have healed. The application then injects no more faults. */
  readonly calm: AbortSignal
  readonly clients: ClientHosts
  readonly events: Events
  readonly log: (line: string) => void
  readonly protocol: 'classic' | 'consumer'
  readonly group: string
  readonly transactionalId: string
  /** The producer's delivery timeout. Broker outages often last longer than this. */
  readonly deliveryTimeoutMs: number
  readonly from: string
  /** The output topic, with the same number of partitions. */
  readonly to: string
}

export const COPY = 'copy of '
const SESSION_TIMEOUT_MS = 6_000
const HEARTBEAT_INTERVAL_MS = 1_000
const REBALANCE_TIMEOUT_MS = 5_000
const REQUEST_TIMEOUT_MS_MAX = 2_000
const RETRY_MS = 100
const UNHEARD_ONE_IN = 10

export class Copier {
  readonly #options: CopierOptions
  readonly #host: string
  readonly #opening: ReturnType<ClientHosts['open']>['client']
  readonly #stop = new AbortController()
  #consumer: GroupConsumer | null = null
  #producer: Producer | null = null
  #isEnded = false

  constructor(options: CopierOptions) {
    this.#options = options
    const { host, client } = options.clients.open({ signal: this.#stop.signal })
    this.#host = host
    this.#opening = client
    this.#run().catch((error: Error) => this.#failed(error))
  }

  get isEnded(): boolean {
    return this.#isEnded
  }

  /** Leaves the group gracefully, or crashes if it has not joined yet. */
  async leave(): Promise<void> {
    if (this.#isEnded || this.#consumer === null) return this.crash()
    this.#stop.abort(new Error('The copier leaves'))
    await this.#consumer.leave()
    await this.#producer?.[Symbol.asyncDispose]()
    await (await this.#opening)[Symbol.asyncDispose]()
    this.crash()
  }

  /** Exits without notifying the group. */
  crash(): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#options.clients.crash(this.#host)
  }

  async #run(): Promise<void> {
    const { protocol, group, transactionalId, from, deliveryTimeoutMs } = this.#options
    const client = await this.#opening
    this.#producer = new Producer(client, {
      transactionalId,
      transactionTimeoutMs: TRANSACTION_TIMEOUT_MS,
      deliveryTimeoutMs,
      requestTimeoutMs: Math.min(REQUEST_TIMEOUT_MS_MAX, deliveryTimeoutMs / 2),
    })
    const options = {
      group,
      topics: [from],
      protocol,
      isolation: 'read_committed',
      from: 'beginning',
      autoCommit: false,
      sessionTimeoutMs: SESSION_TIMEOUT_MS,
      heartbeatIntervalMs: HEARTBEAT_INTERVAL_MS,
      rebalanceTimeoutMs: REBALANCE_TIMEOUT_MS,
    } as const
    this.#consumer = await GroupConsumer.join(client, options, { signal: this.#stop.signal })
    for (let before: unknown = null; ;) {
      try {
        return await this.#copy(this.#consumer, this.#producer)
      } catch (error) {
        // Stop retrying if the error repeats, because a closed consumer rejects with the same error each time.
        if (error === before || error instanceof ProducerFencedError || this.#stop.signal.aborted) throw error
        before = error
        if (error instanceof DeliveryTimeoutError) this.#options.events.count('commit without an answer')
        this.#options.log(`${this.#host} retries a failed copy: ${(error as Error).message}`)
        await this.#options.time.sleep(RETRY_MS)
      }
    }
  }

  async #copy(consumer: GroupConsumer, producer: Producer): Promise<void> {
    const { to, events } = this.#options
    await consumer.forEachBatch(
      async (batch) => {
        await producer.transaction(async (transaction) => {
          const sent = batch.records().map(async ({ value, partition }) => {
            await transaction.send(to, { partition, value: `${COPY}${value}` })
          })
          await Promise.all([...sent, transaction.sendOffsets(consumer, batch)])
          this.#mayMissTheOutcome()
        })
        events.count('copied')
      },
      { signal: this.#stop.signal },
    )
  }

  /**
   * Called right before the commit. May drop the responses to the commit and its retries until the application times
   * out.
   */
  #mayMissTheOutcome(): void {
    const { random, calm, time, deliveryTimeoutMs } = this.#options
    if (calm.aborted || random.below(UNHEARD_ONE_IN) > 0) return
    void loseResponses(deliveryTimeoutMs + REQUEST_TIMEOUT_MS_MAX, {
      ...this.#options,
      host: this.#host,
      timers: time,
      signal: calm,
    })
  }

  #failed(error: Error): void {
    if (this.#isEnded || this.#stop.signal.aborted) return
    this.#options.events.count(error instanceof ProducerFencedError ? 'copier fenced' : 'copier failed')
    this.#options.log(`${this.#host} stops copying: ${error.message}`)
    this.crash()
  }
}
