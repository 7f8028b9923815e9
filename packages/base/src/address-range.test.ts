import assert from 'node:assert/strict'
import { test } from 'node:test'
import { addressKey, isAddress, isHostOfClients, isInRange, parseRange } from './address-range.ts'

/** Each row has the notations of one address. */
const ADDRESSES = [
  ['10.0.0.1', '010.000.000.001', '::ffff:10.0.0.1', '::FFFF:a00:1', '0:0:0:0:0:ffff:10.0.0.1'],
  ['::10.0.0.1', '::a00:1'],
  ['1::ffff:10.0.0.1'],
  ['255.255.255.255', '::ffff:ffff:ffff'],
  ['0.0.0.1'],
  ['::1', '[::1]', '0:0:0:0:0:0:0:1', '0:0:0:0:0:0::1'],
  ['::', '0:0:0:0:0:0:0:0'],
  ['1::', '1:0:0:0:0:0:0:0', '1:0:0:0:0:0:0::'],
  ['fe80::1', 'FE80::0001', 'fe80::1%eth0', '[fe80::1%eth0]'],
]

test('the notations of one address have one key, which no other address has', () => {
  const byKey = Map.groupBy(ADDRESSES.flat(), addressKey)
  assert.deepEqual([...byKey.values()], ADDRESSES)
  assert.ok(ADDRESSES.flat().every((text) => isAddress(text) && isHostOfClients(text)))
})

for (const [rule, texts] of [
  ['a name', ['', 'localhost', 'cafe', '10.0.0.*']],
  ['IPv4 with other than four parts', ['10.0.1', '10.0.0.0.1', '10.0..1']],
  ['IPv4 with an invalid part', ['10.0.0.256', '10.0.0.0001', '10.0.0.+1', '10.0.0.1 ', '[10.0.0.1]']],
  ['IPv6 with other than eight groups', ['1:2:3:4:5:6:7', '1:2:3:4:5:6:7:8:9', '1:2:3:4::5:6:7:8', '1::2::3']],
  ['IPv6 with an invalid group', ['::12345', 'g::1', '::g1', '::1g', ':::1', '1:2:3:4:5:6:7:']],
  ['IPv6 with misplaced brackets', ['[::1', '::1]', '1[::1]', '[::1]1']],
  ['an invalid range', ['10.0.0.0/33', '::/129', '10.0.0.0/', '10.0.0.0/0008', '10.0.0.0/8x', 'a/10.0.0.0/8', 'a/8']],
] as const) {
  test(`${rule} matches no client`, () => {
    for (const text of texts)
      assert.deepEqual([isAddress(text), isHostOfClients(text), addressKey(text)], [false, false, text], text)
  })
}

test('the wildcard and a range are hosts, but not addresses', () => {
  for (const text of ['*', '10.0.0.0/8']) assert.deepEqual([isHostOfClients(text), isAddress(text)], [true, false])
})

for (const [range, inside, outside] of [
  ['10.1.2.0/23', ['10.1.2.0', '10.1.3.255', '::ffff:10.1.2.7'], ['10.1.1.255', '10.1.4.0', '::10.1.2.7', 'host']],
  ['10.1.2.3/8', ['10.0.0.0', '10.255.255.255'], ['9.255.255.255', '11.0.0.0']],
  ['10.1.2.3/32', ['10.1.2.3'], ['10.1.2.2', '10.1.2.4']],
  ['0.0.0.0/0', ['0.0.0.0', '255.255.255.255'], ['::1']],
  ['::/0', ['::', 'ffff::1'], ['10.0.0.1']],
  ['2001:db8::/33', ['2001:db8::', '2001:db8:7fff::1'], ['2001:db7:ffff::', '2001:db8:8000::']],
  ['::1/128', ['::1'], ['::', '::2', '0.0.0.1']],
] as const) {
  test(`${range} contains exactly the addresses with its prefix`, () => {
    const contained = [...inside, ...outside].filter((address) => isInRange(address, parseRange(range)!))
    assert.deepEqual(contained, inside)
  })
}
