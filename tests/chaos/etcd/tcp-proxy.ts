/** A proxy to a local port. A test can break its connections, or stall them while they stay open. */
import { connect, createServer, type Server, type Socket } from 'node:net'
import { deferred } from '@ottla/base'

export class TcpProxy implements AsyncDisposable {
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  #port: number
  #mode: 'open' | 'stalled' | 'cut' = 'open'
  #isMuted = false
  #wording: readonly [said: string, instead: string] = ['', '']
  /** The total size of all forwarded requests. */
  requestBytes = 0

  private constructor(port: number) {
    this.#port = port
    this.#server = createServer((from) => this.#join(from))
  }

  static async to(port: number): Promise<TcpProxy> {
    const proxy = new TcpProxy(port)
    const listening = deferred<void>()
    proxy.#server.listen(0, '127.0.0.1', () => listening.resolve())
    await listening.promise
    return proxy
  }

  /** The proxy's address, as `HOST:PORT`. */
  get address(): string {
    return `127.0.0.1:${this.port}`
  }

  get port(): number {
    return (this.#server.address() as { port: number }).port
  }

  /** The number of open connections. */
  get connections(): number {
    return this.#sockets.size / 2
  }

  /** Forwards requests, but leaves the responses on open connections unread, as a paused client does. */
  stopReadingResponses(): void {
    for (const socket of this.#sockets) if (socket.remotePort === this.#port) socket.pause()
  }

  /** Stops forwarding in both directions. Connections stay open, and new connections are accepted. */
  stall(): void {
    this.#mode = 'stalled'
    for (const socket of this.#sockets) socket.pause()
  }

  /** Closes all connections, and closes new connections immediately. */
  disconnect(): void {
    this.#mode = 'cut'
    for (const socket of this.#sockets) socket.destroy()
  }

  /** Closes all connections, and forwards new connections to another port. */
  redirect(port: number): void {
    this.#port = port
    for (const socket of this.#sockets) socket.destroy()
  }

  /**
   * Forwards new connections to another port, and keeps the open ones, as happens when a name moves to another server.
   */
  redirectNew(port: number): void {
    this.#port = port
  }

  /** Resumes forwarding, including the stalled bytes. */
  heal(): void {
    this.#mode = 'open'
    this.#isMuted = false
    for (const socket of this.#sockets) socket.resume()
  }

  /** Forwards requests but drops responses, until `heal`. */
  mute(): void {
    this.#isMuted = true
  }

  /** Replaces a string in responses with another of the same length, to imitate another etcd version. */
  reword(original: string, instead: string): void {
    this.#wording = [original, instead]
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const closed = deferred<void>()
    this.#server.close(() => closed.resolve())
    for (const socket of this.#sockets) socket.destroy()
    await closed.promise
  }

  #join(from: Socket): void {
    if (this.#mode === 'cut') return void from.destroy()
    const to = connect(this.#port, '127.0.0.1')
    from.on('data', (chunk) => {
      this.requestBytes += chunk.length
    })
    this.#pass(from, to, (chunk) => to.write(chunk))
    this.#pass(to, from, (chunk) => this.#isMuted || from.write(this.#reworded(chunk)))
    if (this.#mode === 'stalled') for (const socket of [from, to]) socket.pause()
  }

  #reworded(chunk: Buffer): Buffer {
    const [original, instead] = this.#wording
    return original === '' ? chunk : Buffer.from(chunk.toString('latin1').replaceAll(original, instead), 'latin1')
  }

  #pass(from: Socket, to: Socket, onData: (chunk: Buffer) => void): void {
    this.#sockets.add(from)
    from.on('data', (chunk) => onData(chunk as Buffer))
    from.on('error', () => {})
    from.on('close', () => {
      this.#sockets.delete(from)
      to.destroy()
    })
  }
}
