/**
 * Routes interactive queries to the instance that runs the partition's task. Requests and responses travel through an
 * internal topic that all instances read. So an instance opens no port, and the cluster's authentication, ACLs and TLS
 * apply to queries.
 *
 * A request has the key `request`. A response has the id of the requesting instance as its key. The values are JSON.
 */

import { type Deferred, deferred, randomUuid } from '@ottla/base'
import { withTimeout } from '@ottla/base/time'
import { AssignedConsumer, type ConsumerRecord } from '@ottla/client/consumer'
import { DisposedError } from '@ottla/client/errors'
import { Producer } from '@ottla/client/producer'
import type { InstanceContext } from './context.ts'
import { asError, StreamsError } from './errors.ts'
import { queriesTopic } from './layout.ts'

const REQUEST_KEY = 'request'
/** A request is retried after this time, in ms, because its task may have been moving. */
const RESEND_MS = 500
/** A response must fit into one record. */
const RESPONSE_BYTES_MAX = 900_000
const PENDING_QUERIES_MAX = 10_000

export interface Query {
  readonly store: string
  readonly partition: number
  readonly request: string
}

interface Request extends Query {
  readonly from: string
  readonly id: number
}

interface Response {
  readonly id: number
  readonly result?: string
  readonly error?: string
}

export interface QueriesHost {
  commitInFlight(): Promise<void> | null
  prepare(query: Query): Promise<void>
  /** Returns null unless this instance runs the partition's task and is certain to own it. */
  serve(query: Query): string | null
  fail(error: unknown): void
}

export class Queries {
  readonly #context: InstanceContext
  readonly #host: QueriesHost
  readonly #topic: string
  readonly #id: string
  readonly #consumer: AssignedConsumer
  readonly #producer: Producer
  readonly #pending = new Map<number, Deferred<Response | null>>()
  #nextId = 0
  #isDisposed = false

  static async open(context: InstanceContext, host: QueriesHost, signal: AbortSignal): Promise<Queries> {
    const assignments = [{ topic: queriesTopic(context.topology.applicationId), partition: 0, from: 'end' as const }]
    const open = () => AssignedConsumer.open(context.client, { assignments, onOutOfRange: 'end' }, { signal })
    return new Queries(context, host, await context.retry('read the query topic', open, { signal }))
  }

  private constructor(context: InstanceContext, host: QueriesHost, consumer: AssignedConsumer) {
    const { client, topology } = context
    this.#context = context
    this.#host = host
    this.#topic = queriesTopic(topology.applicationId)
    this.#id = randomUuid(client.ports.random)
    this.#consumer = consumer
    this.#producer = new Producer(client, {
      acks: 1,
      autoCreateTopics: false,
      isRelay: true,
      deliveryTimeoutMs: 10 * RESEND_MS,
    })
    consumer.forEach(this.#receive.bind(this)).catch((error: unknown) => this.#isDisposed || host.fail(error))
  }

  /** Rejects with StreamsError, or with DisposedError if the instance stops. */
  async read(query: Query): Promise<string> {
    const { client, settings } = this.#context
    const deadlineMs = client.activeTime.monotonicMs() + settings.queryTimeoutMs
    const request = { ...query, from: this.#id, id: this.#nextId++ }
    do {
      if (this.#isDisposed) throw new DisposedError('application')
      const local = await this.#serve(query)
      if (local !== null) return local
      const response = await this.#request(request)
      if (response?.result !== undefined) return response.result
      if (response !== null) throw queryError(query, String(response.error))
    } while (client.activeTime.monotonicMs() < deadlineMs)
    throw queryError(query, `no instance responded within ${settings.queryTimeoutMs} ms. Its task may be restoring`)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isDisposed = true
    for (const { resolve } of this.#pending.values()) resolve(null)
    await this.#consumer[Symbol.asyncDispose]()
    await this.#producer.discard()
  }

  /** Waits for the commit in flight, because consumers may see its output before this instance receives its outcome. */
  async #serve(query: Query): Promise<string | null> {
    const commit = this.#host.commitInFlight()
    if (commit !== null) {
      const limit = { timers: this.#context.client.activeTime, timeoutMs: RESEND_MS, onTimeout: () => false }
      if (!(await withTimeout(() => commit.then(() => true), limit))) return null
    }
    if (!this.#isDisposed) await this.#host.prepare(query)
    return this.#isDisposed ? null : this.#host.serve(query)
  }

  /** Resolves with null if there is no response in time. */
  async #request(request: Request): Promise<Response | null> {
    if (this.#pending.size >= PENDING_QUERIES_MAX)
      throw queryError(request, `${PENDING_QUERIES_MAX} queries are pending`)
    const response = deferred<Response | null>()
    const timer = this.#context.client.activeTime.after(RESEND_MS, () => response.resolve(null))
    this.#pending.set(request.id, response)
    this.#send(REQUEST_KEY, JSON.stringify(request))
    try {
      return await response.promise
    } finally {
      timer.cancel()
      this.#pending.delete(request.id)
    }
  }

  #receive({ key, value }: ConsumerRecord): void {
    const addressee = String(key)
    if (addressee !== REQUEST_KEY && addressee !== this.#id) return
    const message = parseMessage(value)
    if (message === null) return
    if (addressee === this.#id) return this.#pending.get(message.id)?.resolve(message)
    void this.#respond(message).then((response) => response === null || this.#send(String(message.from), response))
  }

  async #respond(request: Request): Promise<string | null> {
    const { id } = request
    try {
      const result = await this.#serve(request)
      if (result === null) return null
      const response = JSON.stringify({ id, result })
      if (Buffer.byteLength(response) <= RESPONSE_BYTES_MAX) return response
      return JSON.stringify({ id, error: `the result exceeds ${RESPONSE_BYTES_MAX} bytes. Query a smaller range` })
    } catch (error) {
      return JSON.stringify({ id, error: asError(error).message })
    }
  }

  /** The requester retries, so a lost record needs no handling. */
  #send(key: string, value: string): void {
    this.#producer.send(this.#topic, { partition: 0, key, value }).catch(() => {})
  }
}

/** Returns null if the record was not written by an instance of the application. */
function parseMessage(value: Buffer | null): (Request & Response) | null {
  try {
    const message = JSON.parse(String(value))
    return typeof message.id === 'number' ? message : null
  } catch {
    return null
  }
}

function queryError({ store, partition }: Query, reason: string): StreamsError {
  return new StreamsError('query-failed', `Cannot query partition ${partition} of state store "${store}": ${reason}`)
}
