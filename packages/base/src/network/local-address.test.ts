import assert from 'node:assert/strict'
import { Socket } from 'node:dgram'
import { networkInterfaces } from 'node:os'
import { test } from 'node:test'
import { localAddressTowards } from './local-address.ts'

test('the route to a loopback address begins at that address, in each family that the machine has', async () => {
  const own = Object.values(networkInterfaces()).flatMap((all) => all!.map(({ address }) => address))
  for (const host of ['127.0.0.1', ...own.filter((address) => address === '::1')])
    assert.equal(await localAddressTowards({ host, port: 9 }), host)
})

test('without a route, the call rejects with the system’s error, and closes its socket', async (t) => {
  const error = new Error('connect ENETUNREACH')
  t.mock.method(Socket.prototype, 'connect', function (this: Socket) {
    queueMicrotask(() => this.emit('error', error))
  })
  const close = t.mock.method(Socket.prototype, 'close')
  await assert.rejects(localAddressTowards({ host: '127.0.0.1', port: 9 }), error)
  assert.equal(close.mock.callCount(), 1)
})
