/** The tests that every implementation of Network must pass. */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { deferred } from '../deferred.ts'
import type { Connection, Network, NetworkError } from '../network/network.ts'

/** A generous connect timeout, so that a test fails instead of hanging if its connection never opens. */
const CONNECT_TIMEOUT_MS = 10_000

/** One end of a connection. It collects the bytes that it reads, and lets a test wait for them. */
class Peer {
  readonly connection: Connection
  receivedBytes = 0
  readonly #pieces: Buffer[] = []
  closedWith: Error | null | undefined
  closes = 0
  #wanted: { isMet: () => boolean; met: () => void }[] = []

  constructor(connection: Connection) {
    this.connection = connection
    connection.handlers = {
      onData: (bytes) => {
        this.#pieces.push(Buffer.from(bytes))
        this.receivedBytes += bytes.length
        this.#check()
      },
      onClose: (error) => {
        this.closes++
        this.closedWith = error
        this.#check()
      },
    }
  }

  get received(): Buffer {
    return Buffer.concat(this.#pieces)
  }

  reads(bytes: number): Promise<void> {
    return this.#until(() => this.receivedBytes >= bytes)
  }

  closed(): Promise<void> {
    return this.#until(() => this.closes > 0)
  }

  write(...texts: (string | Buffer)[]): Promise<void> {
    const { promise, resolve } = deferred<void>()
    const parts = texts.map((text) => Buffer.from(text as string))
    this.connection.write(parts, () => resolve())
    return promise
  }

  #until(isMet: () => boolean): Promise<void> {
    const { promise, resolve } = deferred<void>()
    this.#wanted.push({ isMet, met: resolve })
    this.#check()
    return promise
  }

  #check(): void {
    for (const { isMet, met } of this.#wanted) if (isMet()) met()
    this.#wanted = this.#wanted.filter(({ isMet }) => !isMet())
  }
}

interface Joined {
  readonly client: Peer
  readonly server: Peer
}

async function joined(network: Network, run: (ends: Joined) => Promise<void>): Promise<void> {
  const accepted = deferred<Peer>()
  const accept = (connection: Connection) => accepted.resolve(new Peer(connection))
  const listening = await network.listen({ host: '127.0.0.1', port: 0, accept })
  const client = new Peer(
    await network.connect({ host: '127.0.0.1', port: listening.port, timeoutMs: CONNECT_TIMEOUT_MS }),
  )
  const server = await accepted.promise
  try {
    await run({ client, server })
  } finally {
    await listening.stop()
    client.connection.destroy()
    server.connection.destroy()
    await Promise.all([client.closed(), server.closed()])
  }
}

export function networkContract(name: string, makeNetwork: () => Network): void {
  describe(name, () => {
    connecting(makeNetwork)
    sending(makeNetwork)
    backPressure(makeNetwork)
    closing(makeNetwork)
  })
}

function connecting(makeNetwork: () => Network): void {
  test('both ends of a connection report the peer’s address', () =>
    joined(makeNetwork(), async ({ client, server }) => {
      assert.notEqual(client.connection.remoteAddress, '')
      assert.notEqual(server.connection.remoteAddress, '')
      assert.ok(client.connection.remotePort > 0)
      assert.ok(server.connection.remotePort > 0)
    }))

  test('listening on a port that is in use fails', async () => {
    const network = makeNetwork()
    const accept = (connection: Connection) => connection.destroy()
    const first = await network.listen({ host: '127.0.0.1', port: 0, accept })
    await assert.rejects(network.listen({ host: '127.0.0.1', port: first.port, accept }), isError('EADDRINUSE'))
    await first.stop()
  })

  test('connecting to a port without a listener is refused, including a port whose listener has stopped', async () => {
    const network = makeNetwork()
    const listening = await network.listen({ host: '127.0.0.1', port: 0, accept: (connection) => connection.destroy() })
    await listening.stop()
    const options = { host: '127.0.0.1', port: listening.port, timeoutMs: CONNECT_TIMEOUT_MS }
    await assert.rejects(network.connect(options), isError('ECONNREFUSED'))
  })

  test('an aborted connection attempt rejects with the abort reason', async () => {
    const network = makeNetwork()
    const reason = new Error('no longer wanted')
    const options = { host: '127.0.0.1', port: 1, timeoutMs: CONNECT_TIMEOUT_MS }
    await assert.rejects(network.connect({ ...options, signal: AbortSignal.abort(reason) }), reason)
    const controller = new AbortController()
    const connecting = network.connect({ ...options, signal: controller.signal })
    controller.abort(reason)
    await assert.rejects(connecting, reason)
  })

  test('established connections stay open after the listener closes', async () => {
    const network = makeNetwork()
    const accepted = deferred<Peer>()
    const accept = (connection: Connection) => accepted.resolve(new Peer(connection))
    const listening = await network.listen({ host: '127.0.0.1', port: 0, accept })
    const client = new Peer(
      await network.connect({ host: '127.0.0.1', port: listening.port, timeoutMs: CONNECT_TIMEOUT_MS }),
    )
    const server = await accepted.promise
    await listening.stop()
    void client.write('still here')
    await server.reads(10)
    client.connection.destroy()
    await server.closed()
  })
}

function sending(makeNetwork: () => Network): void {
  test('delivers all written buffers exactly once and in order, regardless of their number and size', () =>
    joined(makeNetwork(), async ({ client, server }) => {
      const big = Buffer.alloc(3_000_000, 'abcdefghij')
      await Promise.all([
        client.write('one'),
        client.write('two', '', 'three', big),
        client.write(big),
        client.write('end'),
      ])
      const expected = Buffer.concat([Buffer.from('onetwothree'), big, big, Buffer.from('end')])
      await server.reads(expected.length)
      assert.ok(server.received.equals(expected))
    }))

  test('each read is delivered entirely in the caller-provided buffer or entirely outside it', () =>
    joined(makeNetwork(), async ({ client, server }) => {
      const big = Buffer.alloc(3_000_000, 'mnopq')
      const memory = Buffer.alloc(big.length)
      const { handlers } = client.connection
      const { onData } = handlers
      let have = 0
      let offered = 0
      handlers.readInto = () => {
        offered = have
        // The reader expects little data at first.
        return have === 0 || have === big.length ? null : memory.subarray(have)
      }
      handlers.onData = (bytes) => {
        if (bytes.buffer === memory.buffer) assert.equal(bytes.byteOffset, memory.byteOffset + offered)
        else bytes.copy(memory, have)
        have += bytes.length
        onData(bytes)
      }
      void server.write(big)
      await client.reads(big.length)
      assert.ok(memory.equals(big) && client.received.equals(big))
    }))

  test('transfers bytes in both directions at the same time', () =>
    joined(makeNetwork(), async ({ client, server }) => {
      const big = Buffer.alloc(1_000_000, 'klmnopqrs')
      void client.write(big)
      void server.write(big)
      await Promise.all([client.reads(big.length), server.reads(big.length)])
      assert.ok(client.received.equals(big) && server.received.equals(big))
    }))

  test('reports the completion of a write exactly once, and never synchronously', () =>
    joined(makeNetwork(), async ({ client, server }) => {
      let reports = 0
      client.connection.write([Buffer.from('x'), Buffer.from('y')], () => reports++)
      assert.equal(reports, 0)
      await server.reads(2)
      await client.write('z')
      assert.equal(reports, 1)
    }))
}

function backPressure(makeNetwork: () => Network): void {
  test('a paused connection receives nothing, and receives all bytes after it resumes', () =>
    joined(makeNetwork(), async ({ client, server }) => {
      server.connection.pause()
      const big = Buffer.alloc(24_000_000, 'tuvwxyz')
      const written = client.write(big)
      await roundTrips(server, client)
      assert.equal(server.receivedBytes, 0)
      assert.ok(client.connection.bufferedBytes > 0, 'bufferedBytes includes the unsent bytes')
      const { takenBytes } = client.connection
      assert.ok(
        takenBytes > 0 && takenBytes < big.length,
        'takenBytes includes only the bytes that the network has accepted',
      )
      server.connection.resume()
      await Promise.all([written, server.reads(big.length)])
      assert.ok(server.received.equals(big))
      assert.equal(client.connection.bufferedBytes, 0)
      assert.ok(client.connection.takenBytes >= big.length)
    }))

  test('a reader that pauses inside its data callback is not called again until it resumes', () =>
    joined(makeNetwork(), async ({ client, server }) => {
      const big = Buffer.alloc(1_000_000, 'abc')
      const { onData } = server.connection.handlers
      let calls = 0
      server.connection.handlers.onData = (bytes) => {
        calls++
        server.connection.pause()
        onData(bytes)
      }
      void client.write(big)
      while (server.receivedBytes < big.length) {
        const before = calls
        await server.reads(server.receivedBytes + 1)
        await roundTrips(server, client)
        assert.equal(calls, before + 1)
        server.connection.resume()
      }
      assert.ok(server.received.equals(big))
    }))
}

function closing(makeNetwork: () => Network): void {
  test('a paused connection reports the peer’s close only after resuming, even if all bytes were read', () =>
    joined(makeNetwork(), async ({ client, server }) => {
      const { onData } = server.connection.handlers
      server.connection.handlers.onData = (bytes) => {
        server.connection.pause()
        onData(bytes)
      }
      void client.write('r')
      client.connection.end()
      await server.reads(1)
      // Another connection opens and closes meanwhile.
      await joined(makeNetwork(), async (others) => {
        others.client.connection.end()
        await others.server.closed()
      })
      assert.equal(server.closes, 0)
      server.connection.resume()
      await server.closed()
    }))

  test('end() flushes the written bytes, and both ends then close exactly once without an error', () =>
    joined(makeNetwork(), async ({ client, server }) => {
      const big = Buffer.alloc(2_000_000, 'd')
      void client.write(big)
      client.connection.end()
      client.connection.end()
      await Promise.all([client.closed(), server.closed()])
      assert.ok(server.received.equals(big))
      assert.deepEqual([client.closedWith, server.closedWith], [null, null])
      assert.deepEqual([client.closes, server.closes], [1, 1])
    }))

  for (const readsAfterEnd of [true, false]) {
    test(`after end(), the bytes that the peer has sent are ${readsAfterEnd ? 'read on request' : 'discarded'}`, (context) =>
      joined(makeNetwork(), async ({ client, server }) => {
        void client.write('r')
        await server.reads(1)
        // A socket lingers for only a second after `end`, which a stall of this process would use up.
        context.mock.timers.enable({ apis: ['setTimeout'] })
        server.connection.handlers.readsAfterEnd = () => readsAfterEnd
        server.connection.end()
        void client.write(Buffer.alloc(300_000))
        await Promise.all([client.closed(), server.closed()])
        assert.equal(server.receivedBytes, readsAfterEnd ? 300_001 : 1)
      }))
  }

  test('still sends a response that was written before the peer half-closed the connection', () =>
    joined(makeNetwork(), async ({ client, server }) => {
      const reply = Buffer.alloc(500_000, 'e')
      server.connection.handlers.onData = () => {
        void server.write(reply)
        server.connection.end()
      }
      void client.write('request')
      await client.closed()
      assert.ok(client.received.equals(reply))
    }))

  test('destroy() closes both ends, releases unsent buffers and is idempotent', () =>
    joined(makeNetwork(), async ({ client, server }) => {
      server.connection.pause()
      const written = client.write(Buffer.alloc(24_000_000))
      client.connection.destroy()
      client.connection.destroy()
      await Promise.all([written, client.closed()])
      server.connection.resume()
      await server.closed()
      assert.deepEqual([client.closes, server.closes], [1, 1])
    }))

  for (const side of ['client', 'server'] as const)
    test(`a reset directly after end() closes both ends (${side})`, () =>
      joined(makeNetwork(), async (ends) => {
        await ends.client.write('request')
        await ends.server.reads(7)
        ends[side].connection.end()
        await Promise.resolve()
        ends[side].connection.reset()
        await Promise.all([ends.client.closed(), ends.server.closed()])
        assert.equal(ends[side].closedWith, null)
      }))

  test('reset closes both ends and is idempotent', () =>
    joined(makeNetwork(), async ({ client, server }) => {
      await client.write('request')
      client.connection.reset()
      client.connection.reset()
      await Promise.all([client.closed(), server.closed()])
      assert.deepEqual([client.closes, server.closes, client.closedWith], [1, 1, null])
    }))

  test('drops a write after end() and releases its buffers', () =>
    joined(makeNetwork(), async ({ client, server }) => {
      client.connection.end()
      await client.write('late')
      await Promise.all([client.closed(), server.closed()])
      await Promise.all([client.write('too'), server.write('late')])
      assert.equal(server.receivedBytes, 0)
    }))

  test('a reader that destroys its connection is not called again', () =>
    joined(makeNetwork(), async ({ client, server }) => {
      let calls = 0
      server.connection.handlers.onData = () => {
        calls++
        server.connection.destroy()
      }
      void client.write(Buffer.alloc(8_000_000))
      await Promise.all([server.closed(), client.closed()])
      assert.equal(calls, 1)
    }))

  test('delivers no more bytes to the reader after end()', () =>
    joined(makeNetwork(), async ({ client, server }) => {
      server.connection.end()
      void client.write('late')
      await Promise.all([server.closed(), client.closed()])
      assert.equal(server.receivedBytes, 0)
    }))
}

/** Waits long enough for bytes in the other direction to arrive, by performing round trips instead of sleeping. */
async function roundTrips(from: Peer, to: Peer): Promise<void> {
  for (let count = 0; count < 5; count++) {
    void from.write('.')
    await to.reads(to.receivedBytes + 1)
  }
}

function isError(code: string): (error: NetworkError) => boolean {
  return (error) => error.name === 'NetworkError' && error.code === code
}

/**
 * The tests for a network that allocates no memory for reads. They fail if Node changes the internals that buffer reuse
 * depends on.
 */
export function reusedMemoryContract(name: string, makeNetwork: () => Network): void {
  const big = Buffer.alloc(2_000_000, 'abcdefg')

  test(`${name}: inbound and outbound connections share one read buffer`, () =>
    joined(makeNetwork(), async ({ client, server }) => {
      const memories = new Set<ArrayBufferLike>()
      for (const peer of [client, server]) {
        const { onData } = peer.connection.handlers
        peer.connection.handlers.onData = (bytes) => {
          memories.add(bytes.buffer)
          onData(bytes)
        }
        void peer.write(big)
      }
      await Promise.all([client.reads(big.length), server.reads(big.length)])
      assert.ok(client.received.equals(big) && server.received.equals(big))
      assert.equal(memories.size, 1)
    }))

  test(`${name}: received bytes stay intact while the reader uses another connection`, () =>
    joined(makeNetwork(), async ({ client, server }) => {
      const { onData } = client.connection.handlers
      client.connection.handlers.onData = (bytes) => {
        server.connection.resume()
        server.connection.write([Buffer.from('!')])
        onData(bytes)
      }
      const { onData: onServerData } = server.connection.handlers
      server.connection.handlers.onData = (bytes) => {
        onServerData(bytes)
        if (client.receivedBytes < big.length) server.connection.pause()
      }
      void client.write(Buffer.alloc(big.length, 'other'))
      void server.write(big)
      await client.reads(big.length)
      assert.ok(client.received.subarray(0, big.length).equals(big))
    }))

  test(`${name}: reads into a caller-provided buffer preserve byte order across pauses, and some are zero-copy`, () =>
    joined(makeNetwork(), async ({ client, server }) => {
      const memory = Buffer.alloc(big.length)
      const { connection } = client
      const { onData } = connection.handlers
      let [have, reads, inPlace] = [0, 0, 0]
      let isPaused = false
      connection.handlers.readInto = () => (have === big.length ? null : memory.subarray(have, have + 10_000))
      connection.handlers.onData = (bytes) => {
        assert.equal(isPaused, false)
        if (bytes.buffer === memory.buffer) inPlace++
        else bytes.copy(memory, have)
        have += bytes.length
        onData(bytes)
        if (++reads % 11 !== 0) return
        isPaused = true
        connection.pause()
        setImmediate(() => {
          isPaused = false
          connection.resume()
        })
      }
      void server.write(big)
      await client.reads(big.length)
      assert.ok(memory.equals(big))
      assert.ok(inPlace > 0)
    }))

  test(`${name}: a reader that pauses right after each resume leaves unread bytes in the socket buffer`, () =>
    joined(makeNetwork(), async ({ client, server }) => {
      const [writes, backlog, small] = [1_000, 100, big.subarray(0, 1_000)]
      const write = async (count: number): Promise<void> => {
        for (let written = 0; written < count; written++) await client.write(small)
      }
      const nextTurn = () => new Promise((resolve) => setImmediate(resolve))
      await Promise.all([write(1), server.reads(1)])
      const { connection } = server
      const { onData } = connection.handlers
      const bytesIn = new Map<ArrayBufferLike, number>()
      connection.handlers.onData = (bytes) => {
        if (bytesIn.size === 0) connection.pause()
        bytesIn.set(bytes.buffer, (bytesIn.get(bytes.buffer) ?? 0) + bytes.length)
        onData(bytes)
      }
      // With a backlog, one read contains several TLS records. Those that are decrypted after the pause fill the
      // socket's stream.
      connection.pause()
      await write(backlog)
      connection.resume()
      for (let turn = 0; turn < backlog; turn++) await nextTurn()
      const writing = write(writes - backlog - 1)
      for (let turn = 0; turn < writes; turn++) {
        connection.resume()
        connection.pause()
        await nextTurn()
      }
      connection.resume()
      await Promise.all([writing, server.reads(writes * small.length)])
      // The bytes that stayed in the kernel arrive in the shared buffer, and the rest in small allocated buffers.
      const heldBytes = writes * small.length - Math.max(...bytesIn.values())
      assert.ok(heldBytes < 256 * 1024, `the paused connection held ${heldBytes} bytes`)
    }))
}
