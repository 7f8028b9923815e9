/**
 * A relay between clients and a broker. It decodes and records, in order, the frames that determine a member's fetch
 * offset: heartbeats, OffsetFetch, OffsetCommit and Fetch. The broker advertises the address of the relay. The relay
 * does not change frames, but it can delay Metadata responses to simulate a slow network.
 */
import { connect, createServer, type Server, type Socket } from 'node:net'
import { deferred } from '@ottla/base'
import { systemClock, systemTimers } from '@ottla/base/time'
import { FrameReader } from '@ottla/client/testing/internals.ts'
import {
  type AnyApi,
  correlationIdOf,
  decodeRequestBody,
  decodeResponse,
  Reader,
  readRequestHeader,
} from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { ConsumerGroupHeartbeat } from '@ottla/protocol/apis/68-consumer-group-heartbeat.ts'
import type { BrokerAddress } from '../../support/requests.ts'

/** A request and its response, decoded. */
export interface Passed {
  readonly atMs: number
  readonly clientId: string
  readonly connection: number
  readonly api: AnyApi
  readonly correlationId: number
  readonly request?: unknown
  readonly response?: unknown
}

const FRAME_BYTES_MAX = 64 * 1024 * 1024
const APIS: readonly AnyApi[] = [Fetch, Metadata, OffsetCommit, OffsetFetch, ConsumerGroupHeartbeat]

export class FrameTap implements AsyncDisposable {
  readonly passed: Passed[] = []
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  readonly #metadataDelayMs: number
  #target: BrokerAddress = { host: '', port: 0 }
  #connections = 0

  static async open(options: { metadataDelayMs: number }): Promise<FrameTap> {
    const tap = new FrameTap(options)
    const listening = deferred<void>()
    tap.#server.listen(0, '127.0.0.1', listening.resolve)
    await listening.promise
    return tap
  }

  private constructor({ metadataDelayMs }: { metadataDelayMs: number }) {
    this.#metadataDelayMs = metadataDelayMs
    this.#server = createServer((socket) => this.#relay(socket))
  }

  get port(): number {
    return (this.#server.address() as { port: number }).port
  }

  /** The relay's address, as `HOST:PORT`. */
  get bootstrap(): string {
    return `127.0.0.1:${this.port}`
  }

  /** Sets the target broker. Must be called before the first client connects. */
  leadTo(target: BrokerAddress): void {
    this.#target = target
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const closed = deferred<void>()
    this.#server.close(() => closed.resolve())
    for (const socket of this.#sockets) socket.destroy()
    await closed.promise
  }

  #relay(client: Socket): void {
    const { host, port } = this.#target
    const broker = connect({ host, port, noDelay: true })
    const connection = new TappedConnection(this.#connections++, this.passed)
    const requests = new FrameReader({ bytesMax: FRAME_BYTES_MAX, onFrame: (frame) => void connection.request(frame) })
    client.setNoDelay(true)
    client.on('data', (bytes: Buffer) => {
      requests.push(bytes)
      broker.write(bytes)
    })
    // Responses stay in order, so a delayed response also delays later ones.
    let last = Promise.resolve()
    const onFrame = (frame: Buffer): void => {
      last = last.then(async () => {
        if (connection.isMetadata(frame)) await systemTimers.sleep(this.#metadataDelayMs)
        connection.response(frame)
        const size = Buffer.alloc(4)
        size.writeInt32BE(frame.length)
        client.write(Buffer.concat([size, frame]))
      })
    }
    const responses = new FrameReader({ bytesMax: FRAME_BYTES_MAX, onFrame })
    broker.on('data', (bytes: Buffer) => responses.push(bytes))
    this.#join(client, broker)
  }

  #join(client: Socket, broker: Socket): void {
    const pair = [client, broker]
    for (const socket of pair) {
      this.#sockets.add(socket)
      socket.on('error', () => {})
      socket.on('close', () => {
        for (const one of pair) one.destroy()
        this.#sockets.delete(socket)
      })
    }
  }
}

interface PendingRequest {
  readonly clientId: string
  readonly api: AnyApi
  readonly apiVersion: number
}

class TappedConnection {
  readonly #index: number
  readonly #passed: Passed[]
  readonly #pending = new Map<number, PendingRequest>()

  constructor(index: number, passed: Passed[]) {
    this.#index = index
    this.#passed = passed
  }

  request(frame: Buffer): void {
    const api = APIS.find(({ key }) => key === frame.readInt16BE(0))
    if (api === undefined) return
    const reader = new Reader(frame)
    const { apiVersion, correlationId, clientId } = readRequestHeader(reader, () => api.flexible)
    this.#pending.set(correlationId, { clientId, api, apiVersion })
    const request = decodeRequestBody(api, apiVersion, reader)
    this.#passed.push({ ...this.#place({ clientId, api, correlationId }), request })
  }

  response(frame: Buffer): void {
    const correlationId = correlationIdOf(frame)
    const pending = this.#pending.get(correlationId)
    if (pending === undefined) return
    this.#pending.delete(correlationId)
    const response = decodeResponse(pending.api, pending.apiVersion, frame)
    this.#passed.push({ ...this.#place({ ...pending, correlationId }), response })
  }

  isMetadata(frame: Buffer): boolean {
    return this.#pending.get(correlationIdOf(frame))?.api === Metadata
  }

  #place({ clientId, api, correlationId }: { clientId: string; api: AnyApi; correlationId: number }) {
    return { atMs: systemClock.monotonicMs(), connection: this.#index, clientId, api, correlationId }
  }
}
