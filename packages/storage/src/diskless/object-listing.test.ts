import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ObjectStore } from '@ottla/base/objects'
import { objectKey } from '../segment/diskless-reference.ts'
import { ObjectListing } from './object-listing.ts'

test('lists the prefixes of all brokers, even if the store skips keys under the start-after prefix', async () => {
  const keys = [1, 10, 2, 20].map((brokerId) =>
    objectKey('c', { brokerId, writer: 'A'.repeat(22), number: 0, bytes: 1 }),
  )
  const list: ObjectStore['list'] = async (_, { after = '' } = {}) =>
    keys.filter((key) => key > after && !key.startsWith(`${after}/`)).map((key) => ({ key, size: 1, modifiedMs: 0 }))
  assert.deepEqual(await new ObjectListing({ store: { list }, clusterId: () => 'c' }).brokerIds(), [1, 10, 2, 20])
})

const [OWN, OTHER] = ['A'.repeat(22), 'B'.padEnd(22, 'A')]
const keyOf = (writer: string, number: number) => objectKey('c', { brokerId: 1, writer, number, bytes: 1 })

/** Each writer has the objects 0 to 5, of which object 2 is the newest. The store returns two keys for each request. */
function listed() {
  const numbered = [OWN, OTHER].flatMap((writer) =>
    [0, 1, 2, 3, 4, 5].map((number) => ({
      key: keyOf(writer, number),
      size: 10,
      modifiedMs: number === 2 ? 900 : 800,
    })),
  )
  const foreign = ['01/x', '1x/x', 'x1/x', '0/x', `1/${OTHER}/-notes`].map((name) => ({
    key: `diskless/c/${name}`,
    size: 1,
    modifiedMs: 999,
  }))
  const entries = [...numbered, ...foreign].sort((left, right) => (left.key < right.key ? -1 : 1))
  const requests = { count: 0 }
  const list: ObjectStore['list'] = async (prefix, { after = '' } = {}) => {
    assert.ok(++requests.count < 20)
    return entries.filter(({ key }) => key.startsWith(prefix) && key > after).slice(0, 2)
  }
  return { listing: new ObjectListing({ store: { list }, clusterId: () => 'c' }), requests }
}

test('only a folder that is named like a broker id belongs to a broker', async () => {
  assert.deepEqual(await listed().listing.brokerIds(), [0, 1])
})

test("summarizes the objects of other writers, and skips the caller's", async () => {
  const { listing, requests } = listed()
  const others = [{ id: OTHER, belowNumber: 6, objects: 6, bytes: 60, modifiedMs: 900 }]
  assert.deepEqual(
    [await listing.writersOf(1, { isOwn: (id) => id === OWN }), requests.count],
    [{ others, hasOwn: true }, 6],
  )
  assert.deepEqual(await listing.writersOf(0, { isOwn: () => true }), { others: [], hasOwn: false })
})

for (const [rule, number, retained, pages, requestCount] of [
  ['nothing below 0', 0, [], [], 0],
  ['the objects below the number', 2, [], [[0], [1]], 2],
  ['no further page after the last wanted object', 3, [], [[0], [1, 2]], 2],
  ['all objects below a higher number', 9, [], [[0], [1, 2], [3, 4], [5]], 5],
  [
    'no retained object',
    6,
    [
      { from: 1, to: 3 },
      { from: 4, to: 5 },
    ],
    [[0], [3], [5]],
    4,
  ],
] as const) {
  test(`lists ${rule} for deletion`, async () => {
    const { listing, requests } = listed()
    const found = await Array.fromAsync(listing.keysBelow({ brokerId: 1, writer: OTHER, number }, retained))
    assert.deepEqual([found, requests.count], [pages.map((page) => page.map((one) => keyOf(OTHER, one))), requestCount])
  })
}
