import assert from 'node:assert/strict'
import { test } from 'node:test'
import { blockOf } from './address-block.ts'

test('treats all addresses of an IPv6 network as one caller', () => {
  const rows: [address: string, block: string][] = [
    ['10.0.0.1', '10.0.0.1'],
    ['2001:db8:1:2:3:4:5:6', '2001:db8:1:2::/64'],
    ['2001:db8:1:2::9', '2001:db8:1:2::/64'],
    ['2001:db8::9', '2001:db8:0:0::/64'],
    ['::1', '0:0:0:0::/64'],
    ['fe80::1%eth0', 'fe80:0:0:0::/64'],
  ]
  for (const [address, block] of rows) assert.equal(blockOf(address), block)
})
