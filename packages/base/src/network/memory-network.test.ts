import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { seededRandom } from '../random.ts'
import { FakeTime } from '../testing/fake-time.ts'
import { networkContract } from '../testing/network-contract.ts'
import { systemTimers } from '../time/node-timers.ts'
import { MemoryNetwork } from './memory-network.ts'
import type { Connection } from './network.ts'

networkContract('MemoryNetwork', () => new MemoryNetwork({ timers: systemTimers }).join('broker'))
networkContract('MemoryNetwork with fragmented reads', () =>
  new MemoryNetwork({ timers: systemTimers, random: seededRandom(1) }).join('broker'),
)

interface End {
  readonly connection: Connection
  readonly received: string[]
  readonly closes: (string | null)[]
}

function end(connection: Connection): End {
  const self: End = { connection, received: [], closes: [] }
  connection.handlers = {
    onData: (bytes) => self.received.push(bytes.toString()),
    onClose: (error) => self.closes.push(error === null ? null : (error as NodeJS.ErrnoException).code!),
  }
  return self
}

/** Creates two hosts, and connects host `one` to port 9092 of host `two`. */
async function twoHosts() {
  const time = new FakeTime()
  const network = new MemoryNetwork({ timers: time })
  const accepted: End[] = []
  await network.join('two').listen({ host: 'two', port: 9092, accept: (connection) => accepted.push(end(connection)) })
  const connecting = network.join('one').connect({ host: 'two', port: 9092, timeoutMs: 100 })
  await time.settle()
  const client = end(await connecting)
  return { time, network, client, server: accepted[0]! }
}

describe('MemoryNetwork', () => {
  test('a network partition delays bytes, which arrive in order once the partition heals', async () => {
    const { time, network, client, server } = await twoHosts()
    network.cut('one', 'two')
    client.connection.write([Buffer.from('a')])
    client.connection.write([Buffer.from('b')])
    await time.run(1_000)
    assert.deepEqual(server.received, [])
    assert.equal(client.connection.bufferedBytes, 2)
    network.heal('one', 'two')
    await time.settle()
    assert.deepEqual(server.received, ['a', 'b'])
  })

  for (const [name, fault, received, attempt] of [
    ['block() cuts the connections that one host opens', (net) => net.block('one', 'two'), [0, 2], 'ETIMEDOUT'],
    ['block() spares the connections that the other host opens', (net) => net.block('two', 'one'), [2, 2], 'open'],
    ['silence() cuts established connections permanently', (net) => net.silence('two', 'one'), [0, 0], 'open'],
  ] as [string, (network: MemoryNetwork) => void, receivedBeforeAndAfterHealing: number[], string][]) {
    test(name, async () => {
      const { time, network, client, server } = await twoHosts()
      fault(network)
      for (const { connection } of [client, server]) connection.write([Buffer.from('a')])
      const connecting = network.join('one').connect({ host: 'two', port: 9092, timeoutMs: 100 })
      const outcome = await time.until(connecting.then((opened) => end(opened) && 'open').catch(({ code }) => code))
      const before = client.received.length + server.received.length
      network.heal('one', 'two')
      await time.settle()
      assert.deepEqual([[before, client.received.length + server.received.length], outcome], [received, attempt])
    })
  }

  test('slow() delays bytes in one direction and preserves their order', async () => {
    const { time, network, client, server } = await twoHosts()
    network.slow('one', 'two', 50)
    client.connection.write([Buffer.from('a')])
    server.connection.write([Buffer.from('x')])
    await time.run(49)
    assert.deepEqual([server.received, client.received], [[], ['x']])
    client.connection.write([Buffer.from('b')])
    await time.run(60)
    assert.equal(server.received.join(''), 'ab')
    network.heal('one', 'two')
    client.connection.write([Buffer.from('c')])
    await time.settle()
    assert.equal(server.received.join(''), 'abc')
  })

  test('latency between hosts delays each write, and connecting takes one round trip', async () => {
    const time = new FakeTime()
    const network = new MemoryNetwork({ timers: time, distanceMs: () => 10 })
    const accepted: End[] = []
    await network.join('two').listen({ host: 'two', port: 9092, accept: (one) => accepted.push(end(one)) })
    const connecting = network.join('one').connect({ host: 'two', port: 9092, timeoutMs: 100 })
    await time.run(19)
    assert.equal(accepted.length, 0)
    await time.run(1)
    const client = end(await connecting)
    client.connection.write([Buffer.from('a')])
    await time.run(4)
    client.connection.write([Buffer.from('b')])
    await time.run(6)
    assert.deepEqual(accepted[0]!.received, ['a'])
    await time.run(4)
    assert.deepEqual(accepted[0]!.received, ['a', 'b'])
  })

  test('delayed bytes arrive in order, even if the sender has closed', async () => {
    const { time, network, client, server } = await twoHosts()
    network.slow('one', 'two', 50)
    client.connection.write([Buffer.from('a')])
    network.slow('one', 'two', 0)
    client.connection.write([Buffer.from('b')])
    await time.run(10)
    client.connection.destroy()
    await time.run(39)
    assert.deepEqual(server.received, [])
    await time.run(1)
    assert.deepEqual([server.received.join(''), server.closes], ['ab', [null]])
  })

  test('a reset ends both sides with an error, and bytes in flight are lost', async () => {
    const { time, network, client, server } = await twoHosts()
    network.cutOneWay('two', 'one')
    client.connection.write([Buffer.from('request')])
    await time.settle()
    server.connection.write([Buffer.from('answer')])
    await time.settle()
    network.reset('two', 'one')
    network.heal('two', 'one')
    await time.settle()
    assert.deepEqual([server.received, client.received], [['request'], []])
    assert.deepEqual([client.closes, server.closes], [['ECONNRESET'], ['ECONNRESET']])
    assert.equal(network.openEnds, 0)
  })

  test('bytes in flight arrive even after the sender’s connection has timed out', async () => {
    const { time, network, client, server } = await twoHosts()
    network.slow('one', 'two', 50)
    client.connection.write([Buffer.from('request')])
    await time.run(10)
    network.giveUp('one', 'two')
    await time.run(10)
    assert.deepEqual([client.closes, server.received, server.closes], [['ETIMEDOUT'], [], []])
    await time.run(100)
    assert.deepEqual([server.received, server.closes], [['request'], [null]])
    assert.equal(network.openEnds, 0)
  })

  test('a close during a network partition reaches the peer once the partition heals', async () => {
    const { time, network, client, server } = await twoHosts()
    network.cut('two')
    client.connection.destroy()
    await time.settle()
    assert.deepEqual([client.closes, server.closes], [[null], []])
    network.heal('two')
    await time.settle()
    assert.deepEqual(server.closes, [null])
  })

  test('connecting during a partition times out, or succeeds if the partition heals in time', async () => {
    const { time, network } = await twoHosts()
    const connect = () => network.join('one').connect({ host: 'two', port: 9092, timeoutMs: 100 })
    network.cut('one', 'two')
    const timedOut = assert.rejects(connect(), { code: 'ETIMEDOUT' })
    await time.run(100)
    await timedOut
    const connecting = connect()
    await time.run(99)
    network.heal('one', 'two')
    end(await connecting)
    assert.equal(time.pendingTimers, 0)
  })

  test('a host that is partitioned from all other hosts can still connect to itself', async () => {
    const time = new FakeTime()
    const network = new MemoryNetwork({ timers: time })
    network.cut('one')
    const host = network.join('one')
    const { port } = await host.listen({ host: '0.0.0.0', port: 0, accept: end })
    const connecting = host.connect({ host: 'localhost', port, timeoutMs: 100 })
    await time.settle()
    end(await connecting)
  })

  test('a host crash cancels the host’s callbacks, resets its connections and frees its ports', async () => {
    const { time, network, client, server } = await twoHosts()
    client.connection.write([Buffer.from('lost')])
    network.crash('two')
    await time.settle()
    assert.deepEqual([server.received, server.closes], [[], []])
    assert.deepEqual(client.closes, ['ECONNRESET'])
    assert.equal(network.openEnds, 0)
    const connecting = network.join('one').connect({ host: 'two', port: 9092, timeoutMs: 100 })
    const refused = assert.rejects(connecting, { code: 'ECONNREFUSED' })
    await time.settle()
    await refused
    await network.join('two').listen({ host: 'two', port: 9092, accept: end })
  })

  test('overwrites the read buffer after the handler returns, to expose handlers that retain the buffer', async () => {
    const { time, client, server } = await twoHosts()
    let retained: Buffer = Buffer.alloc(0)
    server.connection.handlers.onData = (bytes) => {
      retained = bytes
    }
    client.connection.write([Buffer.from('ab')])
    await time.settle()
    assert.deepEqual([...retained], [0xdd, 0xdd])
  })

  test('applies backpressure once 256 KiB have been written to a paused reader', async () => {
    const { time, client, server } = await twoHosts()
    server.connection.pause()
    const written: number[] = []
    for (let index = 0; index < 6; index++) {
      client.connection.write([Buffer.alloc(65_536)], () => written.push(index))
    }
    await time.settle()
    assert.deepEqual(written, [0, 1, 2, 3])
    assert.equal(client.connection.bufferedBytes, 2 * 65_536)
    server.connection.resume()
    await time.settle()
    assert.deepEqual(written, [0, 1, 2, 3, 4, 5])
  })

  test('a host can listen only on its own host names', async () => {
    const network = new MemoryNetwork({ timers: new FakeTime() })
    await assert.rejects(network.join('one').listen({ host: 'two', port: 1, accept: end }), { code: 'EADDRNOTAVAIL' })
  })
})
