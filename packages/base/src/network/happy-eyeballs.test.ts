import assert from 'node:assert/strict'
import dns from 'node:dns'
import net from 'node:net'
import { mock, test } from 'node:test'
import { deferred } from '../deferred.ts'
import { NodeNetwork } from './node-network.ts'

/** Starts a server on 127.0.0.1 only, and makes a host name resolve to the given addresses. */
async function withName(addresses: readonly string[], run: (port: number) => Promise<void>): Promise<void> {
  const server = net.createServer((socket) => socket.on('error', () => {}))
  const listening = deferred<void>()
  server.listen(0, '127.0.0.1', listening.resolve)
  await listening.promise
  const found = addresses.map((address) => ({ address, family: net.isIP(address) }))
  const lookup = mock.method(dns, 'lookup', (...call: unknown[]) => {
    const done = call.at(-1) as (error: null, found: unknown) => void
    process.nextTick(() => done(null, found))
  })
  try {
    await run((server.address() as net.AddressInfo).port)
  } finally {
    lookup.mock.restore()
    server.close()
  }
}

test('connects to a host with one reachable and one unreachable address, regardless of their DNS order', async () => {
  for (const addresses of [
    ['127.0.0.1', '::1'],
    ['::1', '127.0.0.1'],
  ]) {
    await withName(addresses, async (port) => {
      const network = new NodeNetwork()
      const connection = await network.connect({ host: 'broker.test', port, timeoutMs: 10_000 })
      connection.handlers = { onData: () => {}, onClose: () => {} }
      assert.equal(connection.remoteAddress, '127.0.0.1')
      connection.destroy()
    })
  }
})

test('fails immediately with an error that includes the host name if all of its addresses fail', async () => {
  await withName(['::1', '::1'], async (port) => {
    const connecting = new NodeNetwork().connect({ host: 'broker.test', port, timeoutMs: 1_000_000 })
    await assert.rejects(connecting, { name: 'NetworkError', message: /broker\.test/ })
  })
})

test('attempts that time out share one pending DNS lookup, and its result is not cached', async (t) => {
  const lookups: ((error: Error) => void)[] = []
  t.mock.method(dns, 'lookup', (...call: unknown[]) => lookups.push(call.at(-1) as (error: Error) => void))
  const network = new NodeNetwork()
  const connect = (timeoutMs: number) => network.connect({ host: 'broker.test', port: 9092, timeoutMs })
  for (let attempt = 0; attempt < 3; attempt++) await assert.rejects(connect(1), { code: 'ETIMEDOUT' })
  const waiting = connect(1_000_000)
  assert.equal(lookups.length, 1)
  lookups[0]!(Object.assign(new Error('No response'), { code: 'EAI_AGAIN' }))
  await assert.rejects(waiting, { code: 'EAI_AGAIN' })
  await assert.rejects(connect(1), { code: 'ETIMEDOUT' })
  assert.equal(lookups.length, 2)
})
