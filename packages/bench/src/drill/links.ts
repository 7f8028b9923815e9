/** The drill's connections to the brokers. They are opened on first use, and again after they were lost. */
import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { createSecureContext } from 'node:tls'
import { getOrInsert } from '@ottla/base'
import { NodeNetwork } from '@ottla/base/network'
import { exponentialBackoffMs, retry, systemClock, systemTimers } from '@ottla/base/time'
import { clientTls, securedNetwork } from '@ottla/base/tls'
import { BrokerConnection } from '@ottla/client/connection'
import type { KafkaOptions } from '@ottla/client/kafka'
import { errorName } from '@ottla/protocol'
import { ScramClient, saltedPassword } from '@ottla/protocol/sasl'
import { DialQueue, type QueuedSpan } from './dial-queue.ts'
import { HOST, MECHANISM, type Nodes, USER } from './nodes.ts'

export type Dial = (brokerId: number, onAdmitted: (queued: QueuedSpan) => void) => Promise<BrokerConnection>

export interface Retrying {
  /** Ends all retries. */
  readonly signal: AbortSignal
  /** Called with each error. */
  readonly onError: (error: unknown) => void
}

/** The longest connection timeout and the request timeout of Kafka's Java clients. */
const TIMEOUTS = { connectTimeoutMs: 30_000, requestTimeoutMs: 30_000 }
/** `retry.backoff.ms` and `retry.backoff.max.ms` of Kafka's Java clients. */
const BACKOFF = { firstMs: 100, maxMs: 1000 }
const COMMON = { host: HOST, clientId: 'drill', clock: systemClock, timers: systemTimers, ...TIMEOUTS }

export function plaintextDial(ports: Nodes['ports']): Dial {
  const network = new NodeNetwork()
  return (id) => BrokerConnection.open({ ...COMMON, network, port: ports.get(id)!.plaintext })
}

/** The options with which Ottla's client uses the listener with TLS and SCRAM. */
export function securedOptions(ports: Nodes['ports']): KafkaOptions {
  return {
    brokers: Array.from(ports.values(), ({ secured }) => `${HOST}:${secured}`),
    ssl: { nodeOptions: { rejectUnauthorized: false } },
    sasl: { mechanism: 'scram-sha-256', ...USER },
  }
}

/**
 * Each connection has a full TLS handshake and a SCRAM exchange. All share the TLS context and the salted password, and
 * none verifies the drill's own certificate, which saves only the client's time. The key exchange is X25519, which Java
 * 25 chooses too.
 */
export function securedDial(ports: Nodes['ports']): Dial {
  const secureContext = createSecureContext({ ca: [], ecdhCurve: 'X25519' })
  const nodeOptions = { secureContext, rejectUnauthorized: false }
  const tls = { ...clientTls({ setting: () => null, readFile: readFileSync }), nodeOptions }
  const network = securedNetwork(new NodeNetwork(), tls)
  const saltedBySalt = new Map<string, Buffer>()
  const salt: typeof saltedPassword = (mechanism, parts) =>
    getOrInsert(saltedBySalt, parts.salt.toString('hex'), () => saltedPassword(mechanism, parts))
  const authenticate = async ({ send }: { send: (token: Uint8Array) => Promise<Buffer> }): Promise<void> => {
    const scram = new ScramClient(MECHANISM, { ...USER, nonce: randomUUID() }, salt)
    const challenge = await send(Buffer.from(scram.first()))
    scram.verify(`${await send(Buffer.from(scram.final(`${challenge}`)))}`)
  }
  const sasl = { mechanism: MECHANISM, authenticate }
  const queue = new DialQueue(systemClock, systemTimers)
  return async (id, onAdmitted) => {
    onAdmitted(await queue.admit())
    return await BrokerConnection.open({ ...COMMON, network, sasl, port: ports.get(id)!.secured })
  }
}

/** One client's connection to one broker. */
export class Link {
  readonly brokerId: number
  /** When the latest attempt to connect waited for the clients' thread. */
  queued: QueuedSpan = { fromMs: 0, toMs: 0 }
  readonly #dial: Dial
  #isDropped = false
  #connection: BrokerConnection | null = null
  #opening: Promise<BrokerConnection> | null = null

  constructor(brokerId: number, dial: Dial) {
    this.brokerId = brokerId
    this.#dial = dial
  }

  get isOpen(): boolean {
    return this.#connection?.isClosed === false
  }

  get isOpenOrOpening(): boolean {
    return this.isOpen || this.#opening !== null
  }

  get isIdle(): boolean {
    return this.#connection?.inFlightCount === 0
  }

  readonly request: BrokerConnection['request'] = async (api, value, options) =>
    await (this.isOpen ? this.#connection! : await this.open()).request(api, value, options)

  async open(): Promise<BrokerConnection> {
    if (this.isOpen) return this.#connection!
    const onAdmitted = (queued: QueuedSpan): void => {
      this.queued = queued
    }
    this.#opening ??= this.#dial(this.brokerId, onAdmitted).finally(() => {
      this.#opening = null
    })
    this.#connection = await this.#opening
    if (this.#isDropped) this.close()
    return this.#connection
  }

  /** Fails the requests in flight. The next request reconnects. */
  close(): void {
    this.#connection?.giveUp('the drill closed it')
  }

  /** Also closes the connections that are opened from now on. */
  drop(): void {
    this.#isDropped = true
    this.close()
  }
}

/** Retries after any error, with the backoff of Kafka's Java clients, until the signal is aborted. */
export async function retryAsClient<T>(attempt: () => Promise<T>, { signal, onError }: Retrying): Promise<T> {
  const canRetry = (error: unknown): boolean => {
    onError(error)
    return !signal.aborted
  }
  return await retry(attempt, { timers: { sleep: idle }, canRetry, backoffMs })
}

export function backoffMs(failures: number): number {
  return exponentialBackoffMs(failures, BACKOFF)
}

/** Unlike `sleep`, this does not keep the process alive after the drill. */
export function idle(delayMs: number): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>()
  systemTimers.after(delayMs, resolve)
  return promise
}

/** Throws an error whose message is the name of the code, unless that is NONE. */
export function checkCode(code: number): void {
  if (code !== 0) throw new Error(errorName(code))
}
