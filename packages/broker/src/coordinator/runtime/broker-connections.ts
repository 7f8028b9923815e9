/**
 * Connections to other brokers for short questions: one to each broker for each API, opened by the first question and given up
 * with the first failure. A broker answers the requests of one connection in their order, so questions of one API would
 * otherwise wait for the slowest replica that another API waits for. Owns neither retries nor what is asked.
 */

import type { Network } from '@ottla/base/network'
import type { Clock, Timers } from '@ottla/base/time'
import { BrokerConnection } from '@ottla/client/connection'
import { type AnyApi, errorCode, type RequestInputOf, type ResponseOf } from '@ottla/protocol'
import { MARKER_TIMEOUT_MS } from '../../partition/partition-transactions.ts'

export interface BrokerLinesOptions {
  readonly network: Network
  readonly clock: Clock
  readonly timers: Timers
  readonly clientId: string
  /** Undefined while the broker's address is not known. */
  readonly addressOf: (brokerId: number) => Place | undefined
}

interface Place {
  readonly host: string
  readonly port: number
  /** Of the process that listens there. Each wants a proof of its own that this side is a broker (peer-network.ts). */
  readonly incarnation: string
}

/**
 * A leader answers after `MARKER_TIMEOUT_MS` at the latest, and a coordinator after the same time. The answer has to come in
 * before the timeout: a request that times out closes the connection, and all other requests of it lose their answers.
 */
const REQUEST_TIMEOUT_MS = MARKER_TIMEOUT_MS + 5_000

interface Line {
  readonly address: string
  readonly opened: Promise<BrokerConnection>
  readonly end: AbortController
}

export class BrokerLines implements AsyncDisposable {
  readonly #options: BrokerLinesOptions
  /** By `lineKey`. */
  readonly #lines = new Map<string, Line>()
  #isDisposed = false

  constructor(options: BrokerLinesOptions) {
    this.#options = options
  }

  /** Rejects if there is no answer in time. The broker may have carried out the request. */
  async ask<A extends AnyApi>(brokerId: number, api: A, request: RequestInputOf<A>): Promise<ResponseOf<A>> {
    const key = lineKey(brokerId, api)
    const line = this.#lineTo(brokerId, key)
    try {
      const connection = await line.opened
      const answer = await connection.request(api, request, { timeoutMs: REQUEST_TIMEOUT_MS })
      if (isTakenForClient(answer)) throw new Error(`Broker ${brokerId} takes this broker for a client`)
      return answer
    } catch (error) {
      await this.#drop(key, line)
      throw error
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isDisposed = true
    await Promise.all([...this.#lines].map(([key, line]) => this.#drop(key, line)))
  }

  #lineTo(brokerId: number, key: string): Line {
    const { addressOf, network, clock, timers, clientId } = this.#options
    const place = addressOf(brokerId)
    if (place === undefined || this.#isDisposed) throw new Error(`Broker ${brokerId} cannot be reached now`)
    const address = `${place.host}:${place.port} ${place.incarnation}`
    const known = this.#lines.get(key)
    if (known?.address === address) return known
    if (known !== undefined) void this.#drop(key, known)
    const end = new AbortController()
    const opened = BrokerConnection.open({
      host: place.host,
      port: place.port,
      network,
      clock,
      timers,
      clientId,
      signal: end.signal,
      // Up to transaction version 1 a marker that arrives late would end the next transaction of its producer.
      resetsOnClose: true,
    })
    const line = { address, opened, end }
    this.#lines.set(key, line)
    const drop = (): Promise<void> => this.#drop(key, line)
    opened.then(({ closed }) => closed).then(drop, drop)
    return line
  }

  async #drop(key: string, line: Line): Promise<void> {
    if (this.#lines.get(key) === line) this.#lines.delete(key)
    line.end.abort()
    const connection = await line.opened.catch(() => null)
    await connection?.[Symbol.asyncDispose]()
  }
}

/**
 * The connection began before this broker knew that the other one controls access, so it brought no proof (peer-network.ts). A
 * producer that got this answer would give up its transaction.
 */
function isTakenForClient(answer: object): boolean {
  return 'errorCode' in answer && answer.errorCode === errorCode('CLUSTER_AUTHORIZATION_FAILED')
}

function lineKey(brokerId: number, { name }: AnyApi): string {
  return `${brokerId} ${name}`
}
