import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encoderOf } from '../testing/record-fixture.ts'
import { SyncFixture } from '../testing/sync-fixture.ts'

type Key = readonly [type: 'AVRO' | 'PROTOBUF' | 'JSON', schema: string | object, value: unknown]

const BIG = 2n ** 53n + 1n
const DECIMAL = { type: 'bytes', logicalType: 'decimal', precision: 20, scale: 2 }
const record = (fields: object) => ({
  type: 'record',
  name: 'Key',
  fields: Object.entries(fields).map(([name, type]) => ({ name, type })),
})
const avro = (type: unknown, id: unknown): Key => ['AVRO', record({ id: type }), { id }]
const scalar = (type: unknown, value: unknown): Key => ['AVRO', { type }, value]
const protobuf = (fields: string): Key => [
  'PROTOBUF',
  `syntax = "proto3"; message Key { ${fields} }`,
  { id: 1, a: 'x' },
]
const json = (text: string): Key => ['JSON', { title: text }, text]

async function commit(fixture: SyncFixture, [type, schema, value]: Key): Promise<void> {
  const key = encoderOf(fixture.registry, { subject: 't-key', type, schema })(value)
  const withText = type === 'JSON' ? Buffer.concat([key.subarray(0, 5), Buffer.from(String(value))]) : key
  fixture.log.append([{ n: 1 }], { key: withText })
  await fixture.sync()
}

test('equal keys get the text of the first one, and a key of another type is reported', async () => {
  const cases: readonly (readonly [first: Key, second: Key, texts: readonly string[], isReported?: true])[] = [
    [avro('long', BIG), avro(DECIMAL, `${BIG}.00`), [`{"id":${BIG}}`]],
    [avro('long', BIG), avro('long', BIG - 1n), [`{"id":${BIG}}`, `{"id":${BIG - 1n}}`]],
    [avro('int', 1), avro('string', '1'), ['{"id":1}', '{"id":"1"}'], true],
    [avro('string', '1'), avro('string', '01'), ['{"id":"1"}', '{"id":"01"}']],
    [scalar('int', 1), ['AVRO', DECIMAL, '1.00'], ['1']],
    [scalar('int', 1), scalar('string', '1'), ['1'], true],
    [protobuf('int32 id = 1; string a = 2;'), protobuf('string a = 2; int64 id = 1;'), ['{"id":1,"a":"x"}']],
    [json(`{"id":${BIG},"a":"x"}`), json(`{"a": "x", "id": ${BIG}}`), [`{"id":${BIG},"a":"x"}`]],
    [json('{"id": 1, "a": ["x:,", 2]}'), json('{"a":["x:,",2],"id":1}'), ['{"id": 1, "a": ["x:,", 2]}']],
  ]
  for (const [first, second, texts, isReported = false] of cases) {
    await using fixture = await SyncFixture.start()
    await commit(fixture, first)
    await commit(fixture, second)
    const found = [[...new Set(await fixture.column('_key'))], fixture.events().includes('table.keys-changed')]
    assert.deepEqual(found, [texts, isReported])
  }
})

test('a change of the keys is noticed in the first commit after an upgrade from 0.6.0', async (t) => {
  await using fixture = await SyncFixture.start()
  await commit(fixture, avro('int', 1))
  await (await fixture.lake.table('orders'))!.commit(async () => ({ properties: { 'ottla.keys': null } }))
  await commit(fixture, ['AVRO', record({ renamed: 'int' }), { renamed: 1 }])
  t.todo('A table of 0.6.0 misses a change of its keys that coincides with the upgrade')
  assert.ok(fixture.events().includes('table.keys-changed'))
})
