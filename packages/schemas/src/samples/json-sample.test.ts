import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DECIMAL, VARIABLE_DECIMAL } from '../connect-types.ts'
import { sampleOf } from './index.ts'

const OPTIONS = { message: null, nowMs: Date.UTC(2026, 4, 1, 12, 30, 45, 678) }
const INTEGER = { type: 'integer' }
const SELF = { $ref: '#' }

/** An expected value of undefined means that there is no sample. */
async function check(cases: [schema: unknown, expected: unknown][], references: Record<string, unknown> = {}) {
  const others = Object.entries(references).map(([name, one]) => ({ name, text: JSON.stringify(one) }))
  for (const [schema, expected] of cases) {
    const text = JSON.stringify(schema)
    const sample = await sampleOf({ type: 'JSON', text, references: others }, OPTIONS)
    assert.deepEqual(sample, { text: JSON.stringify(expected, null, 2) ?? '', message: null, messages: [] }, text)
  }
}

test('each type and each format has a placeholder', async () => {
  const formats = {
    'date-time': '2026-05-01T12:30:45Z',
    date: '2026-05-01',
    time: '12:30:45Z',
    uuid: '00000000-0000-0000-0000-000000000000',
    email: 'name@example.com',
    uri: 'https://example.com/',
    hostname: 'example.com',
    ipv4: '192.0.2.1',
    ipv6: '2001:db8::1',
    duration: 'PT1S',
    other: '',
  }
  await check([
    ...Object.entries(formats).map(([format, text]): [unknown, unknown] => [{ type: 'string', format }, text]),
    [true, ''],
    [false, undefined],
    [{ type: 'boolean' }, false],
    [{ type: 'null' }, null],
    [{ type: ['null'] }, null],
    [{ type: ['null', 'number'] }, 0],
    [{ type: 'object' }, {}],
    [{ type: 'array' }, ['']],
    [{ items: INTEGER }, [0]],
    [{ required: ['a'] }, { a: '' }],
    [{ allOf: [{}, { properties: { a: INTEGER } }] }, { a: 0 }],
    [{ type: 'string', title: DECIMAL }, '0'],
    [{ type: 'object', title: VARIABLE_DECIMAL }, 0],
    [{ minLength: 2 }, 'aa'],
    [{ minLength: -2 }, ''],
    [{ minLength: '2' }, ''],
    [{ minLength: 1e9 }, 'a'.repeat(256)],
  ])
})

test("the schema's own values come first, with all their digits", async () => {
  const all = { const: [{ a: 1 }], examples: [2, 3], default: 4, enum: [5, 6] }
  await check([
    [all, [{ a: 1 }]],
    [{ ...all, const: undefined }, 2],
    [{ default: 4, enum: [5] }, 4],
    [{ enum: [5, 6] }, 5],
    [{ allOf: [{ const: null }] }, null],
  ])
  const long = await sampleOf({ type: 'JSON', text: '{"const": 9007199254740993}', references: [] }, OPTIONS)
  assert.equal(long.text, '9007199254740993')
})

test('a number is the allowed one that is nearest to 0', async () => {
  const cases: [bounds: object, integer: number, number?: number][] = [
    [{ minimum: -5, maximum: 5 }, 0],
    [{ minimum: 0, maximum: 4 }, 0],
    [{ minimum: -4, maximum: 0 }, 0],
    [{ minimum: 3 }, 3],
    [{ maximum: -3 }, -3],
    [{ minimum: 7, multipleOf: 5 }, 10],
    [{ maximum: -7, multipleOf: 5 }, -10],
    [{ exclusiveMinimum: 0 }, 1],
    [{ exclusiveMaximum: 0 }, -1],
    [{ exclusiveMinimum: 3 }, 4],
    [{ exclusiveMaximum: -3 }, -4],
    [{ minimum: 3, exclusiveMinimum: true }, 4],
    [{ maximum: -3, exclusiveMaximum: true }, -4],
    [{ minimum: 3, exclusiveMinimum: false }, 3],
    [{ exclusiveMinimum: 0, exclusiveMaximum: 1 }, 1, 0.5],
    [{ exclusiveMinimum: -1, exclusiveMaximum: 0 }, -1, -0.5],
    [{ minimum: 0.25, maximum: 0.75 }, 1, 0.5],
    [{ minimum: -0.75, maximum: -0.25 }, -1, -0.5],
  ]
  for (const [bounds, integer, number = integer] of cases)
    await check([
      [{ type: 'integer', ...bounds }, integer],
      [{ type: 'number', ...bounds }, number],
    ])
})

test('lists have their minimum length, and tuples each of their items', async () => {
  await check([
    [{ type: 'array', items: INTEGER, minItems: 2 }, [0, 0]],
    [{ type: 'array', items: INTEGER, minItems: 1e9 }, Array(256).fill(0)],
    [{ type: 'array', items: [INTEGER, { type: 'boolean' }] }, [0, false]],
    [{ type: 'array', prefixItems: [INTEGER, true], items: false }, [0, '']],
    [{ type: 'array', items: false }, []],
    [{ type: 'array', items: false, minItems: 1 }, undefined],
    [{ type: 'array', items: [INTEGER, false] }, undefined],
  ])
})

test('an object has the properties of all its parts, and of one choice only', async () => {
  const properties = { a: INTEGER, b: INTEGER, c: INTEGER }
  await check([
    [{ allOf: [{ properties: { a: INTEGER } }, { properties: { a: { minimum: 2 }, b: true } }] }, { a: 2, b: '' }],
    [{ required: ['x'], additionalProperties: INTEGER }, { x: 0 }],
    [{ properties: { a: false, b: INTEGER } }, { b: 0 }],
    [{ properties: { a: false, b: INTEGER }, required: ['a'] }, undefined],
    [{ allOf: [{ properties: { a: false } }, { properties: { a: INTEGER } }] }, {}],
    [
      { properties, oneOf: [{ required: ['b'] }, { required: ['a'] }, true] },
      { b: 0, c: 0 },
    ],
    [{ anyOf: [{ type: 'null' }, INTEGER, { type: 'string' }] }, 0],
    [{ oneOf: [{ type: 'null' }, { type: 'boolean' }] }, false],
  ])
})

test('references are followed, also into other schemas, and a recursion ends', async () => {
  const operator = { properties: { not: SELF }, required: ['not'] }
  const node = { properties: { next: { $ref: '#/definitions/node' }, id: INTEGER } }
  await check(
    [
      [{ $ref: 'money' }, { cents: 0 }],
      [{ $ref: 'nowhere' }, ''],
      [SELF, ''],
      [{ definitions: { node }, $ref: '#/definitions/node' }, { id: 0 }],
      [{ properties: { next: SELF, all: { items: SELF } } }, { all: [] }],
      [{ properties: { next: SELF }, required: ['next'] }, undefined],
      [{ properties: { next: { anyOf: [SELF, { type: 'null' }] } }, required: ['next'] }, { next: null }],
      [{ type: ['object', 'null'], properties: { next: SELF }, required: ['next'] }, { next: null }],
      [{ oneOf: [operator, INTEGER] }, 0],
      [{ oneOf: [operator, { ...operator }] }, undefined],
      [{ properties: { a: { $ref: 'money' }, b: { $ref: 'money' } } }, { a: { cents: 0 }, b: { cents: 0 } }],
    ],
    { money: { properties: { cents: { $ref: '#/definitions/c' } }, definitions: { c: INTEGER } } },
  )
})

test('a large schema gets its required values, and only its first optional ones', async () => {
  const properties = Object.fromEntries(Array.from({ length: 600 }, (_, i) => [`p${i}`, INTEGER]))
  const shown = Object.fromEntries([...Array(500).keys(), 599].map((i) => [`p${i}`, 0]))
  const listsOf = (depth: number, minItems: number): object =>
    depth === 0 ? INTEGER : { items: listsOf(depth - 1, minItems), minItems }
  const nested = (depth: number): unknown => (depth === 0 ? 0 : [nested(depth - 1)])
  await check([
    [{ properties, required: ['p599'] }, shown],
    [listsOf(2, 99), Array(99).fill(Array(99).fill(0))],
    [listsOf(2, 100), undefined],
    [listsOf(99, 1), nested(99)],
    [listsOf(100, 1), undefined],
  ])
})

test('of two references with the same id, the last one counts', async () => {
  const $id = 'https://example.com/money'
  await check([[{ $ref: $id }, 0]], { old: { $id, type: 'boolean' }, new: { $id, ...INTEGER } })
})

test('a schema that takes too much work is rejected', async () => {
  const text = JSON.stringify({ minItems: 256, items: { allOf: Array(8_000).fill(true) } })
  await assert.rejects(sampleOf({ type: 'JSON', text, references: [] }, OPTIONS), /sample takes more than \d+ steps/)
})
