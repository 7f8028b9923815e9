import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { FieldType, NamedField } from '../field-types/field-type.ts'
import { isNestedText } from './nested.ts'
import { TextReader } from './text-reader.ts'

const TEXT: FieldType = { kind: 'text' }
const INTEGER: FieldType = { kind: 'integer' }
const listOf = (items: FieldType): FieldType => ({ kind: 'json', parts: () => ({ items }) })
const mapOf = (others: FieldType): FieldType => ({ kind: 'json', parts: () => ({ fields: [], others }) })
const recordOf = (...fields: NamedField[]): FieldType => ({ kind: 'json', parts: () => ({ fields }) })
const ORDER = recordOf(
  { ...INTEGER, names: ['id', 'ID'] },
  { ...listOf(TEXT), names: ['tags'] },
  { ...TEXT, names: ['note'], none: 'absent' },
  { kind: 'json', names: ['extra'] },
)
const ENDLESS: FieldType = { kind: 'json', parts: () => ({ items: ENDLESS }) }
const NOT_JSON = /^Error: is not JSON/

// The options concern the cell, and not the parts that a database has written into it.
const reader = new TextReader({ decimal: 'comma', bytes: 'base64' })
const read = (text: string, type: FieldType) => reader.read(text, type, { parse: JSON.parse })

test("only text that is not JSON of the field's type is taken for a database's notation", () => {
  const wrapper: FieldType = { ...recordOf({ ...INTEGER, names: ['value'] }), kind: 'integer' }
  const cases: [FieldType, nested: string[], other: string[]][] = [
    [TEXT, [], ['[a]', '{a}']],
    [ORDER, ["{'id': 1}", '{  id=1}'], ['{"id": 1}', '{ "id": 1}', '{}', '{ }', 'x{id=1}', '[a]']],
    [wrapper, ["{'value': 7}"], ['7', '{value=7}', "{'other': 7}"]],
    [{ ...recordOf(), kind: 'symbol' }, [], ["{'a': 7}"]],
    [listOf(TEXT), ['[a]', '[1, 2]', '{a}', '["a",]'], ['["a"]', 'a', 'a{']],
    [listOf(listOf(TEXT)), ['[[1]]'], []],
    [listOf(INTEGER), ['[1, NULL]'], ['[1, 2]']],
    [listOf({ ...TEXT, isMixed: true }), [], ['[1]']],
    [listOf(mapOf(TEXT)), [], ['[]']],
    [ENDLESS, [], ['[[]]']],
  ]
  for (const [type, nested, other] of cases)
    assert.deepEqual(
      [...nested, ...other].filter((text) => isNestedText(text, type)),
      nested,
    )
})

test("reads DuckDB's lists, maps and records, and PostgreSQL's arrays", () => {
  const cases: [string, FieldType, unknown][] = [
    [
      "[a b, 'b, c', NULL, null, 'NULL', '', ' x', 'y ']",
      listOf(TEXT),
      ['a b', 'b, c', null, null, 'NULL', '', ' x', 'y '],
    ],
    [String.raw`['it\'s', 'a\\b', 'x=y']`, listOf(TEXT), ["it's", 'a\\b', 'x=y']],
    ['[[1, NULL], [], [ 3]]', listOf(listOf(INTEGER)), [[1, null], [], [3]]],
    ['[1.209, NULL]', listOf({ kind: 'double' }), [1.209, null]],
    ["{a=1, 'b c:'=NULL}", mapOf(INTEGER), { a: 1, 'b c:': null }],
    ["{'ID': 7, 'tags': [x], 'note': NULL}", ORDER, { id: 7, tags: ['x'] }],
    ["{'id': NULL, 'tags': NULL, 'note': n}", ORDER, { id: null, tags: null, note: 'n' }],
    [String.raw`{'extra': {"a": {"b": "}\""}}, 'id': 1}`, ORDER, { extra: { a: { b: '}"' } }, id: 1 }],
    ["[{'id': 1}, NULL, {}]", listOf(ORDER), [{ id: 1 }, null, {}]],
    [String.raw`{a=b],"b, \"c\"",NULL,"NULL","d",'e'}`, listOf(TEXT), ['a=b]', 'b, "c"', null, 'NULL', 'd', "'e'"]],
    ['{{"a"},{}}', listOf(listOf(TEXT)), [['a'], []]],
    ['{1.209,2}', listOf({ kind: 'double' }), [1.209, 2]],
  ]
  for (const [text, type, expected] of cases) assert.deepEqual(read(text, type), expected, text)
  const bytes = listOf({ kind: 'text', isBytes: true })
  for (const text of [String.raw`['a\\xFF', b]`, String.raw`{"\\x61ff",62}`])
    assert.deepEqual(read(text, bytes), [Buffer.of(0x61, 0xff), Buffer.from('b')], text)
})

test('a mistake is rejected, and so are the notations of Python and NumPy', () => {
  const texts = ['[a', '[a]]', '[a,]', '[a,,b]', '["a", "b",]', '[a{]', "['a, b", "['a']", "['a b']", "['nulls']"]
  for (const text of [...texts, "['not null']", "['a,' b]", "['a,\\n']", "['a,\\\n']", '[{"a": 1]', '{a"b}'])
    assert.throws(() => read(text, listOf(TEXT)), NOT_JSON, text)
  for (const kind of ['integer', 'number', 'decimal', 'float', 'double'] as const)
    assert.throws(() => read('[100 200]', listOf({ kind })), NOT_JSON, kind)
  for (const text of ['[[a]]', '[{a=1}]']) assert.throws(() => read(text, listOf(TEXT)), NOT_JSON, text)
  assert.throws(() => read("{'id' 1}", ORDER), NOT_JSON)
  assert.throws(() => read("{'typo': 1}", ORDER), /has the member "typo", which its field lacks/)
  assert.throws(() => read('[x]', listOf(INTEGER)), /^Error: has a part that is not a number/)
  assert.throws(() => read('[x]', listOf({ ...TEXT, isMixed: true })), /allows several types/)
})

test('lists nest a hundred deep, and so do records', () => {
  const chain: FieldType = { kind: 'json', parts: () => ({ fields: [], others: chain }) }
  for (const [open, close, type] of [['[', ']', ENDLESS] as const, ['{a=', '}', chain] as const]) {
    const nested = (depth: number) => read(`${open.repeat(depth)}NULL${close.repeat(depth)}`, type)
    assert.equal(JSON.stringify(nested(100)).split(close).length, 101)
    assert.throws(() => nested(101), NOT_JSON)
  }
})
