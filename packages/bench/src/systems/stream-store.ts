/** What the rows `rivals:` need of Ottla, NATS JetStream and Redis Streams: one ordered, durable sequence of records. */
import type { Durability } from './system.ts'

/** A client in load/race/, and its way to send a batch. */
export type StreamClient = 'ottla' | 'nats' | 'nats-atomic' | 'nats-fast-ingest' | 'node-redis' | 'ioredis'

export interface StoreOptions {
  /** The number of servers, each of which has a replica of every stream. */
  readonly replicas: 1 | 3
  readonly durability: Exclude<Durability, 'default'>
}

export interface StreamStore {
  readonly name: string
  /** The clients that run each load, and those that also run the batches. The fastest counts. */
  readonly clients: readonly StreamClient[]
  readonly batchClients?: readonly StreamClient[]
  /** Resolves with the directory of the project that has the clients' packages. */
  install(): Promise<string>
  /** The servers last as long as the stack. */
  start(stack: AsyncDisposableStack, options: StoreOptions): Promise<StoreServers>
}

export interface StoreServers {
  readonly pids: readonly number[]
  /** Creates a stream, or a topic with one partition. Disposing it deletes its records. */
  create(name: string): Promise<Stream>
}

export interface Stream extends AsyncDisposable {
  /** HOST:PORT of the servers, or of the stream's leader if the client would not find it. */
  readonly address: string
  /** Resolves with the number of stored records. */
  count(): Promise<number>
}
