import assert from 'node:assert/strict'
import { networkInterfaces } from 'node:os'
import { test } from 'node:test'
import { localAddressTowards } from './local-address.ts'

test('the route to a loopback address begins at that address, in each family that the machine has', async () => {
  const own = Object.values(networkInterfaces()).flatMap((all) => all!.map(({ address }) => address))
  for (const host of ['127.0.0.1', ...own.filter((address) => address === '::1')])
    assert.equal(await localAddressTowards({ host, port: 9 }), host)
})
