/**
 * One broker of a test cluster, together with the state that survives a restart: its in-memory disk and its TCP port.
 * Clients reach it through client-connection.ts. The other brokers and the cluster's own client use a second listener
 * on an in-memory network, which is not subject to faults.
 */
import { MemoryDisk } from '@ottla/base/disk'
import { type Connection, type Listening, type ListenOptions, type Network, NodeNetwork } from '@ottla/base/network'
import { Broker } from '@ottla/broker'
import { type MemoryStore, StoreView } from '@ottla/metadata/memory'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import { ClientConnection } from './client-connection.ts'
import { type ConnectionFilter, type Faults, matches } from './faults.ts'
import { SIZE_BYTES } from './frame-splitter.ts'
import type { TestClock } from './test-clock.ts'
import type { TestServices } from './test-services.ts'

const HOST = '127.0.0.1'

/** The components shared by the brokers of a cluster. */
export interface ClusterParts {
  readonly settings: Readonly<Record<string, string>>
  readonly store: MemoryStore
  readonly clock: TestClock
  readonly faults: Faults
  readonly internalNetwork: Network
  readonly services: TestServices
}

export class TestBroker implements AsyncDisposable {
  readonly id: number
  readonly #parts: ClusterParts
  readonly #disk: MemoryDisk
  readonly #connections = new Set<ClientConnection>()
  /** The listening socket. It stays open while the broker is stopped, so that no other process takes the port. */
  #listening!: Listening
  /** Set while the broker listens for clients. */
  #accept: ListenOptions['accept'] | null = null
  #isHolding = false
  #running: Promise<Broker> | null = null
  #stopped: Promise<unknown> = Promise.resolve()

  /** Binds the broker's port. The broker does not run until `start` is called. */
  static async open(id: number, parts: ClusterParts): Promise<TestBroker> {
    const broker = new TestBroker(id, parts)
    const accept = (socket: Connection): void => broker.#accepted(socket)
    broker.#listening = await new NodeNetwork().listen({ host: HOST, port: 0, accept })
    return broker
  }

  private constructor(id: number, parts: ClusterParts) {
    this.id = id
    this.#parts = parts
    this.#disk = new MemoryDisk({ clock: parts.clock })
  }

  get address(): string {
    return `${HOST}:${this.#listening.port}`
  }

  /**
   * The address on the in-memory network. It uses the broker id as the port, because the OS never assigns such a low
   * port.
   */
  get internalAddress(): string {
    return `${HOST}:${this.id}`
  }

  get isRunning(): boolean {
    return this.#running !== null
  }

  /** Starts the broker. Idempotent, like `stop`. */
  async start(): Promise<void> {
    this.#running ??= this.#stopped.then(() => this.#startBroker())
    await this.#running
  }

  async stop(): Promise<void> {
    const running = this.#running?.catch(() => null)
    this.#running = null
    if (running !== undefined) this.#stopped = running.then((broker) => broker?.[Symbol.asyncDispose]())
    await this.#stopped
  }

  cutConnections(filter: ConnectionFilter): void {
    for (const connection of this.#connections) if (matches(filter, connection)) connection.destroy()
  }

  /** Buffers client requests until the returned object is disposed, which also sends any delayed responses. */
  holdClients(): Disposable {
    this.#isHolding = true
    for (const connection of this.#connections) connection.hold()
    const release = (): void => {
      this.#isHolding = false
      for (const connection of this.#connections) connection.release()
    }
    return { [Symbol.dispose]: release }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.cutConnections({})
    try {
      await this.stop()
    } finally {
      // The port is closed last, because it keeps the process alive while the broker waits for its timers.
      await this.#listening.stop()
    }
  }

  #startBroker(): Promise<Broker> {
    const { settings, store, clock, internalNetwork, services } = this.#parts
    const network: Network = {
      listen: (options) => (options.port === this.id ? internalNetwork.listen(options) : this.#listen(options)),
      connect: (options) => internalNetwork.connect(options),
    }
    return Broker.start({
      storage: 'memory',
      services,
      settings: {
        ...settings,
        'node.id': String(this.id),
        listeners: `PLAINTEXT://${this.address},INTERNAL://${this.internalAddress}`,
        'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,INTERNAL:PLAINTEXT',
        'inter.broker.listener.name': 'INTERNAL',
      },
      ports: { clock, timers: clock, disk: this.#disk, network, openStore: async () => new StoreView(store) },
    })
  }

  async #listen({ port, accept }: ListenOptions): Promise<Listening> {
    this.#accept = accept
    const stop = async (): Promise<void> => {
      this.#accept = null
    }
    return { port, stop }
  }

  #accepted(socket: Connection): void {
    const connection = new ClientConnection(socket, {
      broker: this.id,
      faults: this.#parts.faults,
      errorResponse: (request, error) => this.#errorResponse(request, error),
      onClose: () => this.#connections.delete(connection),
    })
    this.#connections.add(connection)
    if (this.#isHolding) connection.hold()
    if (this.#accept === null) connection.destroy()
    else this.#accept(connection)
  }

  /** Builds an error response for the request. Rejects if the broker is stopping. */
  async #errorResponse(request: Buffer, error: ErrorName): Promise<readonly Buffer[]> {
    const broker = await this.#running
    if (broker === null) throw new Error(`Broker ${this.id} is stopping`)
    const frame = { buffer: request, start: SIZE_BYTES, end: request.length }
    const response = await broker.requests.reject(frame, new ProtocolError(error)).reply
    // An error response has no records, and so no range of a file.
    return response!.parts as readonly Buffer[]
  }
}
