import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import net from 'node:net'
import { describe, test } from 'node:test'
import { deferred } from '../deferred.ts'
import { DescriptorBudget } from '../process/descriptor-budget.ts'
import { networkContract, reusedMemoryContract } from '../testing/network-contract.ts'
import { realTime } from '../time/clock.ts'
import { systemTimers } from '../time/node-timers.ts'
import type { Connection, NetworkError } from './network.ts'
import { ConnectionOnSocket } from './node-connection.ts'
import { NodeNetwork } from './node-network.ts'
import { reuseReadBuffers } from './socket-internals.ts'

networkContract('NodeNetwork with a reused read buffer', () => new NodeNetwork())
networkContract('NodeNetwork with a read buffer of 1,000 bytes', () => new NodeNetwork({ readBufferBytes: 1_000 }))
networkContract('NodeNetwork with data events', () => new NodeNetwork({ reuseReadBuffer: false }))
reusedMemoryContract('NodeNetwork', () => new NodeNetwork())

/** Listens, connects a plain Node socket, and passes both ends to the test. */
async function withPlainClient(
  options: { network?: NodeNetwork; host?: string; client?: net.SocketConstructorOpts },
  run: (ends: { connection: Connection; client: net.Socket; closed: Promise<Error | null> }) => Promise<void>,
): Promise<void> {
  const { network = new NodeNetwork(), host = '127.0.0.1' } = options
  const accepted = deferred<Connection>()
  const closed = deferred<Error | null>()
  const accept = (connection: Connection) => {
    connection.handlers = { onData: () => {}, onClose: closed.resolve }
    accepted.resolve(connection)
  }
  const listening = await network.listen({ host, port: 0, accept })
  const client = new net.Socket(options.client).connect(listening.port, '127.0.0.1')
  client.on('error', () => {})
  try {
    await run({ connection: await accepted.promise, client, closed: closed.promise })
  } finally {
    await listening.stop()
    client.destroy()
    await closed.promise
  }
}

describe('NodeNetwork', () => {
  test('leaves a socket unchanged if the required Node internals are missing', () => {
    const socket = new net.Socket()
    reuseReadBuffers(socket, { nextBuffer: () => assert.fail('The buffer is not needed'), onRead: () => true })
    assert.equal(socket.destroyed, false)
    socket.destroy()
  })

  test('reports a reset by the peer to the connection’s owner without crashing the process', () =>
    withPlainClient({}, async ({ client, closed }) => {
      client.resetAndDestroy()
      const error = (await closed) as NodeJS.ErrnoException
      assert.equal(error.name, 'NetworkError')
      assert.equal(error.code, 'ECONNRESET')
    }))

  test('reset() sends a TCP reset to the peer instead of closing gracefully', () =>
    withPlainClient({}, async ({ connection, client, closed }) => {
      const failed = deferred<NodeJS.ErrnoException>()
      client.on('error', failed.resolve)
      connection.write([Buffer.from('late')], () => connection.reset())
      assert.equal((await failed.promise).code, 'ECONNRESET')
      assert.equal(await closed, null)
    }))

  test('reset() closes the socket in the turn in which Node ends it because the peer has closed', async () => {
    const server = net.createServer((socket) => socket.end()).listen(0, '127.0.0.1')
    await once(server, 'listening')
    const socket = net.connect((server.address() as net.AddressInfo).port, '127.0.0.1')
    const connection = new ConnectionOnSocket(socket, { buffers: null })
    const closed = deferred<Error | null>()
    connection.handlers = { onData: () => {}, onClose: closed.resolve }
    socket.on('error', closed.resolve)
    try {
      await once(socket, 'end')
      assert.deepEqual([socket.writableEnded, socket.writableFinished], [true, false])
      connection.reset()
      assert.equal(await closed.promise, null)
    } finally {
      server.close()
    }
  })

  test('closes the connection on a write after the peer has closed', () =>
    withPlainClient({}, async ({ connection, client, closed }) => {
      connection.pause()
      client.resetAndDestroy()
      let isOpen = true
      void closed.then(() => {
        isOpen = false
      })
      const flood = () => connection.write([Buffer.alloc(65_536)], () => isOpen && setImmediate(flood))
      flood()
      assert.match(((await closed) as NodeJS.ErrnoException).code ?? '', /EPIPE|ECONNRESET/)
    }))

  test('after end(), the connection closes even if the peer never closes its side', () =>
    withPlainClient({ client: { allowHalfOpen: true } }, async ({ connection, closed }) => {
      connection.end()
      assert.equal(await closed, null)
    }))

  test('after end(), the connection stays open until a slow peer has read all written bytes', (context) =>
    withPlainClient({}, async ({ connection, client, closed }) => {
      context.mock.timers.enable({ apis: ['setTimeout', 'setInterval'] })
      client.pause()
      const bytes = 32 * 1_048_576
      connection.write([Buffer.alloc(bytes)])
      connection.end()
      context.mock.timers.tick(9_999)
      let received = 0
      client.on('data', (piece) => {
        received += piece.length
      })
      client.resume()
      await once(client, 'end')
      assert.equal(received, bytes)
      client.destroy()
      assert.equal(await closed, null)
    }))

  test('after end(), the connection closes if the peer stops reading', (context) =>
    withPlainClient({}, async ({ connection, client, closed }) => {
      context.mock.timers.enable({ apis: ['setTimeout', 'setInterval'] })
      client.pause()
      connection.write([Buffer.alloc(32 * 1_048_576)])
      connection.end()
      // The kernel accepts some bytes at first, although the peer is not reading.
      for (let i = 0; i < 2; i++) context.mock.timers.tick(10_000)
      assert.equal(await closed, null)
    }))

  test('drops a connection that was reset by the client before being accepted', async () => {
    const addresses: string[] = []
    const accepted = deferred<void>()
    const accept = (connection: Connection) => {
      connection.handlers = { onData: () => {}, onClose: () => {} }
      addresses.push(connection.remoteAddress)
      accepted.resolve()
    }
    const { port, stop } = await new NodeNetwork().listen({ host: '127.0.0.1', port: 0, accept })
    // This process cannot accept the connection while it is blocked on the child process.
    const program = `net.connect(${port}, '127.0.0.1', function () { this.resetAndDestroy() })`
    assert.equal(spawnSync(process.execPath, ['-e', program]).status, 0)
    const client = net.connect(port, '127.0.0.1')
    await accepted.promise
    client.destroy()
    await stop()
    assert.deepEqual(addresses, ['127.0.0.1'])
  })

  test('reads the bytes that a client sends immediately before it closes', async () => {
    const received: Buffer[] = []
    const closed = deferred<Error | null>()
    const accept = (connection: Connection) => {
      connection.handlers = { onData: (bytes) => received.push(Buffer.from(bytes)), onClose: closed.resolve }
    }
    const listening = await new NodeNetwork().listen({ host: '127.0.0.1', port: 0, accept })
    net.connect(listening.port, '127.0.0.1').resume().end('all at once')
    assert.equal(await closed.promise, null)
    assert.equal(Buffer.concat(received).toString(), 'all at once')
    await listening.stop()
  })

  test('reports the IPv4 address of an IPv4 peer on a dual-stack socket', (context) =>
    withPlainClient({ host: '::ffff:127.0.0.1' }, async ({ connection }) => {
      assert.equal(connection.remoteAddress, '127.0.0.1')
    }).catch((error) => {
      if (error.code !== 'EAFNOSUPPORT' && error.code !== 'EADDRNOTAVAIL') throw error
      context.skip('this machine has no IPv6')
    }))

  test('connecting to an unknown host name fails with a NetworkError', async () => {
    const options = { host: 'no-such-host.invalid', port: 1, timeoutMs: 60_000 }
    await assert.rejects(new NodeNetwork().connect(options), { name: 'NetworkError', code: /ENOTFOUND|EAI_AGAIN/ })
  })

  test('connections that share a read buffer each receive only their own bytes', async () => {
    const network = new NodeNetwork()
    const texts = new Map<number, string>()
    const done = deferred<void>()
    const accept = (connection: Connection) => {
      const onData = (bytes: Buffer) => {
        texts.set(connection.remotePort, (texts.get(connection.remotePort) ?? '') + bytes.toString())
        if ([...texts.values()].join('').length === 2_000) done.resolve()
      }
      connection.handlers = { onData, onClose: () => {} }
    }
    const listening = await network.listen({ host: '127.0.0.1', port: 0, accept })
    const clients = ['a', 'b'].map((letter) => net.connect(listening.port, '127.0.0.1').end(letter.repeat(1_000)))
    await done.promise
    assert.deepEqual([...texts.values()].sort(), ['a'.repeat(1_000), 'b'.repeat(1_000)])
    for (const client of clients) client.destroy()
    await listening.stop()
  })

  test('closes and reports a new connection when few file descriptors are left', async () => {
    let filesMax = 20
    const network = new NodeNetwork({ descriptors: new DescriptorBudget(() => filesMax) })
    const [reported, accepted] = [deferred<NetworkError>(), deferred<void>()]
    const accept = (connection: Connection) => {
      connection.handlers = { onData: () => {}, onClose: () => {} }
      accepted.resolve()
    }
    const listening = await network.listen({ host: '127.0.0.1', port: 0, accept, failed: reported.resolve })
    const rejectedClient = net.connect(listening.port, '127.0.0.1').resume()
    const { code, message } = await reported.promise
    assert.deepEqual(
      [code, /too many open files: the process file descriptor limit is 20/.test(message)],
      ['EMFILE', true],
    )
    await once(rejectedClient, 'close')
    filesMax = 1_000_000
    const client = net.connect(listening.port, '127.0.0.1')
    await accepted.promise
    client.destroy()
    await listening.stop()
  })
})

test('accepts a backlog of connections before the work at the end of the turn', async (t) => {
  t.mock.method(realTime.performance, 'now', () => 0)
  const CLIENTS = 100
  const accepted: Connection[] = []
  const atEndOfTurn = deferred<number>()
  const accept = (connection: Connection) => {
    connection.handlers = { onData: () => {}, onClose: () => {} }
    if (accepted.push(connection) === 1)
      systemTimers.scheduler.add('requests', () => atEndOfTurn.resolve(accepted.length))
  }
  const listening = await new NodeNetwork().listen({ host: '127.0.0.1', port: 0, accept })
  const clients = Array.from({ length: CLIENTS }, () => net.connect(listening.port, '127.0.0.1').on('error', () => {}))
  const count = await atEndOfTurn.promise
  await listening.stop()
  for (const socket of [...clients, ...accepted]) socket.destroy()
  assert.equal(count, CLIENTS)
})
