/**
 * Notices that a broker's process has ended, by a connection that was opened beforehand. The metadata cannot show that:
 * a restart may be over between two readings, and a command may return before the broker has begun to stop.
 */
import { type Client, isRetriable, type Lane } from '@ottla/client'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'

type Connection = Awaited<ReturnType<Client['connections']['to']>>

export class ProcessWatch implements Disposable {
  readonly #client: Client
  readonly #lane: Lane
  readonly #connections = new Map<number, Connection>()

  constructor(client: Client) {
    this.#client = client
    this.#lane = client.connections.newLane('reader')
  }

  /** Rejects if the broker cannot be reached. */
  async add(nodeId: number, signal: AbortSignal): Promise<void> {
    this.#connections.set(nodeId, await this.#client.connections.to(nodeId, this.#lane, { signal }))
  }

  /**
   * Returns the brokers whose process still responds. The request also keeps a broker from closing the connection as
   * idle.
   */
  async running(signal: AbortSignal): Promise<number[]> {
    for (const connection of this.#connections.values()) {
      await connection.request(Metadata, { topics: [] }, { signal }).catch((error) => {
        if (!isRetriable(error)) throw error
      })
    }
    return [...this.#connections].flatMap(([nodeId, { isClosed }]) => (isClosed ? [] : [nodeId]))
  }

  [Symbol.dispose](): void {
    this.#client.connections.closeLane(this.#lane)
  }
}
