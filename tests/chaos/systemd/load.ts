/**
 * The applications that run during a step: librdkafka without idempotence on `plain`, and Ottla's client with schemas
 * on `orders`.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { systemTimers } from '@ottla/base/time'
import { TypedTopic } from '@ottla/client'
import { Kafka } from '@ottla/client/kafka'
import { Child } from '../../support/child.ts'
import { PYTHON } from '../../support/processes.ts'

const SEND_INTERVAL_MS = 100
/** A new format asks the registry again. */
const RECORDS_PER_FORMAT = 20
const SCHEMA = { type: 'record', name: 'Order', fields: [{ name: 'id', type: 'string' }] }

export type Values = Record<'plain' | 'orders', string[]>

export interface Access {
  readonly brokers: string
  /** Absent for a plaintext listener. */
  readonly credentials?: { readonly ca: string; readonly username: string; readonly password: string }
}

export class Load implements AsyncDisposable {
  readonly #prefix = randomUUID().slice(0, 8)
  readonly #plain: Child
  readonly #kafka: Kafka
  readonly #orders: string[] = []
  readonly #sending: Promise<void>
  #isStopping = false

  constructor({ brokers, credentials }: Access) {
    const secured = credentials && {
      'security.protocol': 'SASL_SSL',
      'ssl.ca.pem': credentials.ca,
      'sasl.mechanism': 'SCRAM-SHA-256',
      'sasl.username': credentials.username,
      'sasl.password': credentials.password,
    }
    const settings = JSON.stringify({ 'bootstrap.servers': brokers, ...secured })
    this.#plain = new Child([PYTHON, `${import.meta.dirname}/plain_producer.py`, settings, this.#prefix], {
      stdin: 'pipe',
    })
    this.#kafka = new Kafka({
      brokers,
      ...(credentials && {
        ssl: { ca: credentials.ca },
        sasl: { mechanism: 'SCRAM-SHA-256', username: credentials.username, password: credentials.password },
      }),
    })
    this.#sending = this.#send()
    // `flows` and `finish` report the failure.
    this.#sending.catch(() => {})
  }

  get acknowledged(): Values {
    return { plain: this.#plain.output.split('\n').slice(0, -1), orders: [...this.#orders] }
  }

  /** Resolves when both have got another acknowledgement. */
  async flows(): Promise<void> {
    const { plain, orders } = this.acknowledged
    const hasGrown = () => this.acknowledged.plain.length > plain.length && this.#orders.length > orders.length
    await Promise.race([this.#sending, this.#plain.until('acknowledgements', hasGrown, { intervalMs: 200 })])
  }

  /** Rejects if any record has failed. */
  async finish(): Promise<Values> {
    this.#isStopping = true
    this.#plain.endInput()
    await this.#sending
    assert.equal((await this.#plain.exited).exitCode, 0, this.#plain.errors)
    return this.acknowledged
  }

  async #send(): Promise<void> {
    while (!this.#isStopping) {
      const topic = new TypedTopic('orders', { value: (await this.#kafka.registry()).avro(SCHEMA) })
      for (let i = 0; i < RECORDS_PER_FORMAT && !this.#isStopping; i++) {
        const value = { id: `${this.#prefix}-${this.#orders.length}` }
        await topic.send(this.#kafka, { key: value.id, value })
        this.#orders.push(JSON.stringify(value))
        await systemTimers.sleep(SEND_INTERVAL_MS)
      }
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopping = true
    await this.#plain.kill()
    await this.#kafka.close()
  }
}
