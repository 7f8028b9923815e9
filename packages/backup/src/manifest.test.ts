import assert from 'node:assert/strict'
import { test } from 'node:test'
import { crc32 } from 'node:zlib'
import {
  type Backup,
  bytesOf,
  damageOf,
  decodeManifest,
  encodeManifest,
  offsetCountOf,
  repeatableCountOf,
  settingOf,
  type TopicBackup,
} from './manifest.ts'

const partition = (startOffset: number, endOffset: number, ...sizes: number[]) => ({
  startOffset,
  endOffset,
  segments: sizes.map((bytes) => ({ bytes })),
})
const TOPICS = [
  {
    name: 'a',
    settings: { own: '1', both: '2' },
    inherited: { both: '3', other: '4' },
    partitions: [partition(2, 5, 10, 20), partition(7, 7)],
  },
  { name: 'b', partitions: [partition(1, 11, 400)] },
] as unknown as TopicBackup[]
const BACKUP = { id: 'x', topics: TOPICS } as unknown as Backup

test('a manifest is the JSON of its backup, with a format and a checksum', () => {
  const text = JSON.stringify(BACKUP)
  const bytes = Buffer.from(`{"format":1,"crc32":${crc32(text)},"backup":${text}}\n`)
  assert.deepEqual([encodeManifest(BACKUP), decodeManifest(bytes)], [bytes, BACKUP])
})

test('a manifest that is no backup, or has another format, is rejected with the reason', () => {
  const valid = encodeManifest(BACKUP).toString()
  for (const [text, reason] of [
    ['', /it is not JSON/],
    ['null', /checksum is wrong/],
    ['{"format":1}', /checksum is wrong/],
    [valid.replace('"topics"', '"topicz"'), /checksum is wrong/],
    [valid.replace('"format":1', '"format":2'), /checksum is wrong/],
    [valid.replace('"format":1', '"format":3'), /written by a later version/],
  ] as const)
    assert.throws(() => decodeManifest(Buffer.from(text)), reason)
})

test('the sizes and offsets of all partitions add up', () => {
  assert.deepEqual([bytesOf(TOPICS), offsetCountOf(TOPICS)], [430, 13])
})

test("a topic's own setting precedes the inherited one", () => {
  assert.deepEqual(
    ['own', 'both', 'other', 'none'].map((name) => settingOf(TOPICS[0]!, name)),
    ['1', '2', '4', ''],
  )
})

test('no job may repeat if more are unfinished than the backup has', () => {
  assert.equal(repeatableCountOf({ topic: 'a', partition: 0, metadata: '', offset: 2, lag: 9 }, { endOffset: 5 }), 0)
})

test('a damaged partition or group makes a backup partial, in a format that 1.1.0 refuses', () => {
  const topics = [{ name: 'a', partitions: [{}, { damage: 'Corrupt' }] }] as unknown as TopicBackup[]
  const partial = { ...BACKUP, topics, groupDamage: ['Some groups'] }
  assert.deepEqual([damageOf(BACKUP), damageOf(partial)], [[], ['a-1: Corrupt', 'Some groups']])
  assert.match(`${encodeManifest(partial)}`, /^{"format":2,/)
  assert.deepEqual(decodeManifest(encodeManifest(partial)), partial)
})
