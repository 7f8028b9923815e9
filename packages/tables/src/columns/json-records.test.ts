import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from '@ottla/base/testing/fast-check.ts'
import { RecordFixture } from '../testing/record-fixture.ts'
import { JsonParser } from './json-parser.ts'
import { jsonOf } from './values.ts'

/** Each list has the values of the field `x` in one commit. */
async function afterCommits(...commits: (readonly string[])[]): Promise<RecordFixture> {
  const table = new RecordFixture()
  for (const values of commits) await table.commit(values.map((value) => `{"x":${value}}`))
  return table
}

test('the parser agrees with JSON.parse', async () => {
  const parser = new JsonParser()
  const objects = fc.dictionary(fc.string({ unit: 'grapheme' }), fc.jsonValue({ stringUnit: 'grapheme' }))
  const agrees = (object: object, indent: number): void => {
    const text = JSON.stringify(object, null, indent)
    assert.deepEqual(JSON.parse(jsonOf(parser.parse(Buffer.from(text)))), JSON.parse(text))
  }
  await fc.assert(fc.property(objects, fc.nat(1), agrees), { numRuns: 300 })
  const decimals = fc.tuple(fc.integer(), fc.stringMatching(/^\d{1,8}$/)).map((parts) => parts.join('.'))
  const isNearest = (text: string): void =>
    assert.equal(Number(parser.parse(Buffer.from(`{"x":${text}}`))!.values[0]), Number(text))
  await fc.assert(fc.property(decimals, isNearest), { numRuns: 1_000 })
})

test('a new column has a type that holds all its values exactly', async () => {
  const cases: readonly (readonly [values: string[], type: string, read: unknown[]])[] = [
    [['true', 'null'], 'boolean', [true, undefined]],
    [['"é\\n😀"', '""'], 'string', ['é\n😀', '']],
    [['1', '-9223372036854775808'], 'long', [1n, -(2n ** 63n)]],
    [['1', '9223372036854775808'], 'decimal(38, 0)', ['1', '9223372036854775808']],
    [['10.0'], 'double', [10]],
    [['1', '0.10000000000000001', '1e-7', 'NaN', '-Infinity'], 'double', [1, 0.1, 1e-7, Number.NaN, -Infinity]],
    [['0.5', '9007199254740993'], 'decimal(17, 1)', ['0.5', '9007199254740993.0']],
    [['1'.repeat(39)], 'string', ['1'.repeat(39)]],
    [['1', '"1"', '{"a":[1e999]}'], 'string', ['1', '"1"', '{"a":[1e999]}']],
    [['[]', '[{"a":1},null]', '[{"b":true}]'], '{a: long, b: boolean}[]', [[], [{ a: 1n }, null], [{ b: true }]]],
    [['[[1],[],null]'], 'long[][]', [[[1n], [], null]]],
    [['{"a":1}', '{"A":null}', '{}'], 'map<long>', [new Map([['a', 1n]]), new Map([['A', null]]), new Map()]],
    [['{"constructor":1}', '{}'], '{constructor: long}', [{ constructor: 1n }, {}]],
  ]
  for (const [values, type, read] of cases) {
    const table = await afterCommits(values)
    assert.deepEqual([table.types, (await table.rows()).map(({ x }) => x)], [{ x: type }, read], values.join())
  }
})

test('negative zero keeps its sign among zeros', async () => {
  const values = Array.from({ length: 100 }, (_, i) => (i === 50 ? '-0.0' : '0.0'))
  const table = new RecordFixture()
  await table.commit(values.map((value) => `{"x":${value},"s":{"l":[${value}]}}`))
  assert.deepEqual(
    await table.rows(),
    values.map(Number).map((x) => ({ x, s: { l: [x] } })),
  )
})

test('a number that outgrows its column gets a companion, which also takes the later numbers', async () => {
  const table = await afterCommits(['1'], ['1.5'], ['2', '123456789012345678901'])
  assert.deepEqual(table.types, { x: 'long', x_double: 'double', x_decimal: 'decimal(38, 0)' })
  assert.deepEqual(await table.rows(), [
    { x: 1n },
    { x_double: 1.5 },
    { x: 2n, x_double: 2, x_decimal: '2' },
    { x_decimal: '123456789012345678901' },
  ])
  assert.deepEqual((await afterCommits(['[1]'], ['[1.5]'])).types, { x: 'long[]', x_double: 'double[]' })
  assert.deepEqual((await afterCommits(['[{"a":1}]'], ['[{"a":1.5}]'])).types, { x: '{a: long, a_double: double}[]' })
})

test('a value of another JSON type is rejected, also if it is the first among many', async () => {
  const reason = 'the column "x" of type long cannot hold a string'
  for (const commits of [[['1'], ['"a"']], [['"a"', ...Array<string>(20).fill('1')]]]) {
    const table = await afterCommits(...commits)
    assert.deepEqual([table.types, await table.reasons()], [{ x: 'long' }, [reason]])
  }
  assert.deepEqual(await (await afterCommits(['"a"'], ['1'])).reasons(), [
    'the column "x" of type string cannot hold this number',
  ])
})

test('nulls and empty values do not fix the type of a field', async () => {
  assert.deepEqual((await afterCommits(['null'], ['1'])).types, { x: 'long' })
  assert.deepEqual((await afterCommits(['[]'], ['["a"]'])).types, { x: 'string[]' })
  const list = await afterCommits(['[]'], ['[{"a":1}]', '[]'])
  assert.deepEqual(list.types, { x_empty: 'string[]', x: '{a: long}[]' })
  assert.deepEqual(await list.rows(), [{ x_empty: [] }, { x: [{ a: 1n }] }, { x_empty: [], x: [] }])
  assert.deepEqual(await (await afterCommits(['{}'], ['{"a":1}'])).rows(), [{ x_empty: '{}' }, { x: { a: 1n } }])
})

test('an object whose keys are data becomes a map, at once or when its struct is full', async () => {
  const objects = (from: number, count: number) =>
    Array.from({ length: count }, (_, i) => `{"k${from + i}":${from + i}}`)
  assert.deepEqual((await afterCommits(objects(0, 1_500), objects(1_500, 5))).types, { x: 'map<long>' })
  const grown = await afterCommits(objects(0, 2), objects(2, 300), objects(302, 1))
  assert.deepEqual([grown.types['x_map'], await grown.reasons()], ['map<string>', []])
  assert.deepEqual((await grown.rows()).at(-1), { x_map: new Map([['k302', '302']]) })
})

test('the columns of a table are limited, and records without further fields still fit', async () => {
  const table = new RecordFixture()
  await table.commit(Array.from({ length: 1_001 }, (_, i) => `{"c${i}":1}`))
  await table.commit(['{"c0":2}'])
  assert.deepEqual([Object.keys(table.types).length, (await table.rows()).length], [1_000, 1_001])
  assert.deepEqual(await table.reasons(), ['the table has no room for the field "c1000"'])
})

test('every field gets a name that engines accept, and keeps its column', async () => {
  const table = new RecordFixture()
  await table.commit(['{"a":{"b":1},"a.b":2,"A":3,"_offset":4,"_Partition":5,"":6,"__proto__":7,"名 前":8}'])
  await table.commit(['{"a_b":9,"A":10,"a":{"B":11}}'])
  assert.deepEqual(await table.rows(), [
    { a: { b: 1n }, a_b: 2n, A_1: 3n, _offset_1: 4n, _Partition_1: 5n, _: 6n, __proto___1: 7n, '名 前': 8n },
    { a_b_1: 9n, A_1: 10n, a: { B_1: 11n } },
  ])
})

test('follows the columns that another engine has renamed, added, dropped or made required', async () => {
  const table = new RecordFixture()
  await table.commit(['{"a":1,"b":2}'])
  const renamed: Record<string, string> = { a: 'amount', _key: 'key' }
  table.alter((fields, id) => [
    ...fields
      .filter(({ name }) => name !== 'b')
      .map((field) => ({ ...field, name: renamed[field.name] ?? field.name })),
    { id, name: 'c', required: false, type: 'decimal(9,2)' },
    { id: id + 1, name: 'unused', required: false, type: 'uuid' },
  ])
  await table.commit([{ key: Buffer.from('k'), value: Buffer.from('{"a":3,"b":"new","c":1.5,"amount":4}') }])
  assert.deepEqual(await table.rows(), [{ amount: 1n }, { amount: 3n, b: 'new', c: '1.50', amount_1: 4n, key: 'k' }])
  table.alter((fields) => fields.map((field) => ({ ...field, required: field.name === 'amount' })))
  await table.commit(['{"a":5}', '{"b":"only"}'])
  assert.deepEqual(await table.reasons(), ['the required column "amount" has no value'])
})

test('a row has the key, time, position and headers of its record', async () => {
  const table = new RecordFixture()
  const headers = [Buffer.from('v'), null, Buffer.of(255)].map((value) => ({ key: 'h', value }))
  await table.commit([
    { key: Buffer.from('0x01'), partition: 3, timestampMs: 86_400_000, headers },
    { key: Buffer.of(1), value: null, timestampMs: -1 },
    { value: Buffer.from('\ufeff null'), timestampMs: -2 },
  ])
  const [_kafka_partition, _headers, _tombstone] = [0, [], false]
  assert.deepEqual(await table.wholeRows(), [
    {
      _key: '0x01',
      _timestamp: 86_400_000_000n,
      _kafka_partition: 3,
      _offset: 0n,
      _tombstone,
      _headers: [{ key: 'h', value: 'v' }, { key: 'h' }, { key: 'h', value: '0xff' }],
    },
    { _key: '0x01', _key_bytes: Buffer.of(1), _kafka_partition, _offset: 1n, _headers, _tombstone: true },
    { _timestamp: -2_000n, _kafka_partition, _offset: 2n, _headers, _tombstone },
  ])
  assert.deepEqual(
    table.files.map(({ day }) => day),
    [1, null, -1],
  )
})

test('a rejected record keeps its bytes, adds no column, and stops nothing', async () => {
  const table = new RecordFixture()
  const invalid = ['', 'text', '[1]', '{"b":1', '{"a":1,"a":2}', '{"a":1,"a":null}', '{"c":1,"c":2}', '{"a":1e999}']
  const record = { key: Buffer.of(0, 255), value: Buffer.of(255), headers: [{ key: 'h', value: Buffer.of(254) }] }
  await table.commit(['{"a":1.5}', record, ...invalid, { timestampMs: 2 ** 60 }, '{"a":2}'])
  assert.deepEqual([table.types, await table.rows()], [{ a: 'double' }, [{ a: 1.5 }, { a: 2 }]])
  assert.deepEqual((await table.rejected())[0], {
    _error: 'the value is not a JSON object',
    _value: record.value,
    _key: record.key,
    _headers: record.headers,
    _timestamp: 1_000_000n,
    _kafka_partition: 0,
    _key_text: '0x00ff',
    _offset: 1n,
  })
  assert.deepEqual((await table.reasons()).slice(1), [
    'the value is empty',
    ...Array(2).fill('the value is not a JSON object'),
    'the value is not valid JSON',
    ...Array(3).fill('an object has two fields with the same name'),
    'the column "a" of type double cannot hold this number',
    `the timestamp ${2 ** 60} is out of range`,
  ])
})

test('JSON with a byte order mark is decoded, and rejected if that would replace a character', async () => {
  const table = new RecordFixture()
  await table.commit(['é', '\ud800'].map((text) => Buffer.from(`\ufeff{"a":"${text}"}`, 'utf16le')))
  assert.deepEqual([await table.rows(), (await table.reasons()).length], [[{ a: 'é' }], 1])
})

test('the formats text and bytes keep the whole value', async () => {
  const [text, bytes] = [new RecordFixture(), new RecordFixture()]
  Object.assign(text, { format: 'text' })
  Object.assign(bytes, { format: 'bytes' })
  const values = [Buffer.from('\ufeffline'), Buffer.alloc(0), Buffer.of(0, 0, 0, 0, 1, 255)]
  for (const table of [text, bytes]) await table.commit(values)
  assert.deepEqual(await text.rows(), [{ _value: '\ufeffline' }, { _value: '' }])
  assert.deepEqual(await text.reasons(), ['the value is not valid UTF-8'])
  assert.deepEqual(
    await bytes.rows(),
    values.map((_value) => ({ _value })),
  )
})

test('random records in random commits are each in exactly one of the tables', async () => {
  const key = fc.constantFrom('a', 'A', 'b', 'a.b', '')
  const leaf = fc.oneof(
    fc.constant(null),
    fc.boolean(),
    fc.integer(),
    fc.double({ noNaN: true, noDefaultInfinity: true }),
    key,
  )
  const { object } = fc.letrec<{ value: unknown; object: object }>((tie) => ({
    value: fc.oneof({ maxDepth: 3 }, leaf, fc.array(tie('value'), { maxLength: 2 }), tie('object')),
    object: fc.dictionary(key, tie('value'), { maxKeys: 3 }),
  }))
  const commits = fc.array(
    fc.array(
      object.map((one) => JSON.stringify(one)),
      { minLength: 1, maxLength: 4 },
    ),
    { maxLength: 5 },
  )
  const isComplete = async (all: string[][]): Promise<void> => {
    const table = new RecordFixture()
    for (const values of all) await table.commit(values)
    const offsets = [...(await table.wholeRows()), ...(await table.rejected())].map((row) => Number(row['_offset']))
    assert.deepEqual(
      offsets.toSorted((a, b) => a - b),
      [...all.flat().keys()],
    )
    const ids = JSON.stringify(table.state.schema.fields).match(/(?<=id":)\d+/g)!
    assert.equal(new Set(ids).size, ids.length)
  }
  await fc.assert(fc.property(commits, isComplete), { numRuns: 60 })
})
