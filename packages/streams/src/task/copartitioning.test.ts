import assert from 'node:assert/strict'
import { test } from 'node:test'
import { crc32 } from 'node:zlib'
import { StreamsApp } from '../application.ts'
import type { Stream } from '../dsl/streams.ts'
import { LEFT, OUT, pair, RIGHT } from '../testing/app-fixture.ts'
import { Copartitioning } from './copartitioning.ts'
import { partitionOfBytes } from './key-formats.ts'

const COUNT = 3
type Partitioner = (key: string) => number
const murmur: Partitioner = (key) => partitionOfBytes(key, COUNT)
const crc: Partitioner = (key) => crc32(key) % COUNT
const modulo: Partitioner = (key) => Number(key) % COUNT
const pinning: Partitioner = (key) => (murmur(key) + Number(Number(key) % 20 === 0)) % COUNT
const keysFrom = (first: number, length: number): string[] => Array.from({ length }, (_, at) => `${first + at}`)
const combine = { combine: pair }

const SHAPES = {
  table: (app) => app.stream(LEFT).join('j', app.table('t', RIGHT), combine),
  streams: (app) => app.stream(LEFT).join('j', app.stream(RIGHT), { ...combine, within: 1, grace: 0 }),
  on: (app) => app.stream(LEFT).join('j', app.table('t', RIGHT), { ...combine, on: (key) => key }),
  repartitioned: (app) =>
    app.stream(LEFT).join('j', app.stream(RIGHT, { tombstones: true }).repartition('moved').toTable('t'), combine),
  own(app) {
    const stream = app.stream(LEFT)
    return stream
      .join('j', stream.toTable('u'), { ...combine, loadTableFirst: true })
      .join('k', app.table('t', RIGHT), combine)
  },
} satisfies Record<string, (app: StreamsApp) => Stream<string, string>>

for (const [shape, left, right, blamed] of [
  ['table', murmur, murmur, null],
  ['table', crc, crc, null],
  ['table', pinning, pinning, null],
  ['table', murmur, crc, 'r'],
  ['table', crc, murmur, 'l'],
  ['table', modulo, crc, '[lr]'],
  ['streams', modulo, modulo, null],
  ['streams', crc, murmur, 'l'],
  ['on', crc, murmur, null],
  ['on', crc, crc, 'r'],
  ['repartitioned', murmur, crc, null],
  ['repartitioned', crc, crc, 'l'],
  ['own', crc, crc, null],
] as const)
  test(`a join (${shape}) of ${left.name} with ${right.name} ${blamed === null ? 'finds all rows' : 'stops'}`, async () => {
    const app = new StreamsApp({ id: 'app' })
    SHAPES[shape](app).to(OUT)
    const driver = app.test({ partitions: COUNT })
    const keys = keysFrom(0, blamed === null ? 200 : 5)
    const run = async (): Promise<number> => {
      await driver.send(
        RIGHT,
        keys.map((key) => ({ key, value: key, partition: right(key) })),
      )
      await driver.send(
        LEFT,
        keys.map((key) => ({ key, value: key, partition: left(key) })),
      )
      return (await driver.read(OUT)).length
    }
    if (blamed === null) assert.equal(await run(), keys.length)
    else
      await assert.rejects(run(), new RegExp(`different partitions.* producers of "${blamed}" use another partitioner`))
  })

/** Checks partition 0 of one topic in a new instance, and returns its metadata. */
function checked(inputs: Record<'l' | 'r', { metadata?: string; keys?: string[]; by?: Partitioner }>): string[] {
  const instance = new Copartitioning([{ topics: ['l', 'r'], hasRepartition: false }])
  const opened = Object.entries(inputs).map(([topic, { metadata = '', keys = [], by = murmur }]) => {
    return {
      check: instance.open(topic, { partition: 0, count: COUNT, metadata })!,
      keys: keys.filter((key) => by(key) === 0),
    }
  })
  for (const { check, keys } of opened) for (const key of keys) check.check({ key: Buffer.from(key) })
  return opened.map(({ check }) => check.fields().join())
}

test('a task alone finds that only one topic uses murmur2, also if an earlier run has read that topic', () => {
  const [many, others] = [keysFrom(0, 90), keysFrom(1000, 90)]
  const refusal = /"r" is partitioned by murmur2, and "l" is not/
  assert.throws(() => checked({ r: { keys: many }, l: { keys: others, by: crc } }), refusal)
  assert.throws(() => checked({ l: { keys: others, by: crc }, r: { keys: many } }), refusal)
  const [metadata] = checked({ r: { keys: many }, l: {} })
  assert.throws(() => checked({ r: { metadata: metadata! }, l: { keys: others, by: crc } }), refusal)
  const [foreign] = checked({ l: { keys: others, by: crc }, r: {} })
  assert.throws(() => checked({ l: { metadata: `ottla-time:5 ${foreign} quiet:7` }, r: { keys: many } }), refusal)
})

test('a task alone does not conclude from a few keys, from pinned keys, or from the same key in many runs', () => {
  const agreeing = keysFrom(0, 300).filter((key) => crc(key) === 0 && murmur(key) === 0)
  const others = keysFrom(1000, 300)
  checked({ r: { keys: agreeing.slice(0, 18), by: crc }, l: { keys: others, by: crc } })
  checked({ r: { keys: keysFrom(0, 300), by: crc }, l: { keys: others, by: crc } })
  checked({ r: { keys: agreeing }, l: { keys: keysFrom(1000, 3000), by: pinning } })
  let metadata = ''
  for (let run = 0; run < 30; run++)
    metadata = checked({ r: { metadata, keys: [agreeing[0]!, agreeing[0]!] }, l: {} })[0]!
  assert.equal(metadata, 'keys:1,0')
})
