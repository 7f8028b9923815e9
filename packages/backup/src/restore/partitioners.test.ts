import assert from 'node:assert/strict'
import { test } from 'node:test'
import { StoredLogs } from '../testing/stored-logs.ts'
import { type PlacementOptions, placementIn } from './partitioners.ts'

const logs = new StoredLogs()
/** The partitions of the keys key-0 to key-11 among four, as librdkafka and kafkajs choose them. */
const PLACES = {
  murmur2: '102310033121',
  crc32: '020213132002',
  fnv1a: '123012301223',
  'kafkajs-legacy': '133310013100',
}
const keysOf = (text: string) =>
  text.split(' ').map((key) => ({ key: key === '-' ? null : Buffer.from(key), partition: 5 }))

async function place(partitions: readonly string[], keys: string, more: Partial<PlacementOptions> = {}) {
  const options = { ...logs, topic: 'a', isCompacted: false, partitioner: undefined, ...more }
  async function* newKeys() {
    yield* keysOf(keys)
  }
  const placement = await placementIn(
    partitions.map((text) => logs.of(text)),
    { ...options, keys: newKeys },
  )
  return `${keysOf(keys).map(placement.partitionOf).join('')} ${placement.description}`
}

const ALL_KEYS = Array.from({ length: 12 }, (_, index) => `key-${index}`)
/** Returns four partitions with the first eight keys. */
const filled = (places: string) =>
  [0, 1, 2, 3].map((partition) =>
    [
      '=e',
      'x',
      ...ALL_KEYS.slice(0, 8)
        .filter((_, at) => places[at] === `${partition}`)
        .map((key) => `${key}=v`),
    ].join(' '),
  )

for (const [name, places] of Object.entries(PLACES)) {
  test(`the keys of ${name} show it, and new keys follow it`, async () => {
    assert.equal(await place(filled(places), ALL_KEYS.join(' ')), `${places} its key's partition (${name})`)
  })
}

test('without an agreeing partitioner, a known key goes to its newest record, and a new key needs the option', async () => {
  const custom = ['key-0=v@1 key-1=v@2 key-2=v@1 key-3=v@1 x', 'key-0=v@2 key-1=v@2', 'key-4=v key-1=v@1', '']
  assert.equal(await place(custom, 'key-0 key-1 key-4 -'), "1021 its key's partition")
  await assert.rejects(place(custom, 'key-0 key-9'), /No known partitioner agrees with the keys of a .*--partitioner/)
  assert.equal(await place(custom, 'key-0 key-9', { partitioner: 'crc32' }), `1${PLACES.crc32[9]} its key's partition`)
})

test('several agreeing partitioners are enough only where they are unanimous', async () => {
  assert.equal(await place(['x'], 'key-0 key-1'), "00 its key's partition")
  await assert.rejects(place(['x', 'y', 'z', ''], 'key-0 key-1 key-2'), /Several partitioners agree/)
  const chosen = await place(['x', 'y', 'z', ''], ALL_KEYS.join(' '), { partitioner: 'fnv1a' })
  assert.equal(chosen, `${PLACES.fnv1a} its key's partition (fnv1a)`)
})

test('keys from before the partitions were added do not count', async () => {
  const filler = Array(1000).fill('x').join(',')
  const partitions = filled(PLACES.crc32).map((text) => `key-0=old,key-1=old,${filler} ${text}`)
  assert.match(await place(partitions, 'key-11'), /\(crc32\)$/)
})

test('a compacted topic takes no record without a key', async () => {
  await assert.rejects(place(['x'], 'key-0 -', { isCompacted: true }), /without a key.*--as NAME/)
  assert.match(await place(['x'], 'key-0', { isCompacted: true }), /^0 /)
})
