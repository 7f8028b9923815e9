import assert from 'node:assert/strict'
import { test } from 'node:test'
import { dateOf } from '@ottla/base/time'
import { snapshot } from '@ottla/client/registry'
import { ByteReader } from '../byte-reader.ts'
import type { RegisteredSchema } from '../schema-kind.ts'
import { JsonKind } from './json-kind.ts'

function moved(schema: object | boolean, value: unknown): unknown {
  const registered: RegisteredSchema = { type: 'JSON', text: JSON.stringify(schema), references: [] }
  const kind = new JsonKind({ wanted: registered, longs: 'number', message: null })
  const from = new ByteReader(Buffer.from(kind.writer(registered).encode(value)))
  return kind.reader()(from, from)
}

/** Decodes and validates the text as an untrusted record. */
function read(schema: object, text: string): unknown {
  const wanted: RegisteredSchema = { type: 'JSON', text: JSON.stringify(schema), references: [] }
  const from = new ByteReader(Buffer.from(text))
  return new JsonKind({ wanted, longs: 'number', message: null }).reader()(from, from)
}

test('validates a value in its serialized form, as consumers will see it', () => {
  const schema = { type: 'object', properties: { at: { type: 'string' } }, required: ['at'] }
  assert.deepEqual(moved(schema, { at: dateOf(0), gone: undefined }), { at: '1970-01-01T00:00:00.000Z' })
  assert.throws(() => moved(schema, {}), /must have required property 'at'/)
  assert.throws(() => read(schema, '{"at":5}'), /at: must be string/)
  assert.throws(() => moved({}, undefined), /Cannot encode a value of type undefined as JSON/)
  assert.equal(moved(true, 5), 5)
})

test('supports JSON Schema draft 4 and later', () => {
  const drafts = ['04', '06', '07'].map((draft) => `http://json-schema.org/draft-${draft}/schema#`)
  drafts.push(...['2019-09', '2020-12'].map((draft) => `https://json-schema.org/draft/${draft}/schema`))
  for (const $schema of drafts) assert.throws(() => moved({ $schema, type: 'integer' }, 'x'), /must be integer/)
  assert.throws(() => moved({ $schema: drafts[0], maximum: 5, exclusiveMaximum: true }, 5), /must be < 5/)
})

test('validation time is bounded for any record', () => {
  // With the backtracking regular expressions of JavaScript, this match would take years.
  assert.throws(() => read({ pattern: '^(a+)+$' }, JSON.stringify(`${'a'.repeat(5_000)}!`)), /must match pattern/)
  const lists = Array.from({ length: 100_000 }, (_, index) => ({ a: [index], b: 1 }))
  assert.equal((read({ uniqueItems: true }, JSON.stringify(lists)) as object[]).length, lists.length)
  assert.throws(() => read({ uniqueItems: true }, '[{"a":1,"b":2},{"b":2,"a":1}]'), /uniqueItems/)
  assert.equal((read({ uniqueItems: true }, '[{"a":1},[["a",1]],"1",1]') as unknown[]).length, 4)
})

test('rejects a value that JSON serialization would change', () => {
  const values = [
    Number.NaN,
    -1 / 0,
    new Map([[1, 2]]),
    new Set([1]),
    Promise.resolve(1),
    dateOf(Number.NaN),
    [undefined],
  ]
  for (const value of [...values, new Error('x'), new Uint8Array(1), () => {}, Symbol('x')]) {
    assert.throws(() => moved({}, { a: [{ b: value }] }), /^FormatError: a\.0\.b/)
  }
})

test('rejects a number that cannot be decoded without losing digits', () => {
  for (const literal of ['9007199254740993', '-12345678901234567.89', '0.1234567890123456789', '1e999', '1e-999']) {
    assert.throws(() => read({}, `{"id":${literal}}`), { message: `id: ${literal} does not fit into a number` })
  }
  const exact = ['9007199254740992', '0.10000000000000001', '1152921504606846976', '1.50000000000000000000', '0e100']
  for (const literal of [...exact, String(2 ** 60), String(0.1 + 0.2), '5e-324', '"9007199254740993"']) {
    assert.deepEqual(read({}, `[${literal}]`), [JSON.parse(literal)])
  }
})

test('accepts a double in any number format', () => {
  // These literals were printed by printf with %.17g, and by RapidJSON.
  for (const literal of ['495.43508911132812', '593.7905623201446']) {
    assert.deepEqual(read({}, `[${literal}]`), [Number(literal)])
  }
  assert.throws(() => read({}, '1.2345e-323'), /does not fit/)
})

test('encodes any value that JSON.stringify preserves, both directly and from a snapshot', () => {
  class Order {
    id = Object('a')
    secret = { toJSON: () => undefined }
    describe = (): string => this.id
  }
  assert.deepEqual(moved({}, new Order()), { id: 'a' })
  const { rawJSON } = JSON as unknown as { rawJSON(text: string): unknown }
  assert.deepEqual(moved({}, snapshot({ id: rawJSON('12') })), { id: 12 })
})

test('the snapshot of an array with toJSON is encoded like the array', () => {
  class Path extends Array<string> {
    toJSON(): string {
      return this.join('/')
    }
  }
  assert.deepEqual(moved({}, snapshot({ path: Path.of('a', 'b') })), { path: 'a/b' })
})

test('the snapshot of a special Date, or of an object with a hidden toJSON, is encoded like the original', () => {
  const subclass = Object.create(Object.getPrototypeOf(dateOf(0)), { toISOString: { value: () => '1970-01-01' } })
  const day = Object.setPrototypeOf(dateOf(0), subclass)
  const epoch = Object.assign(dateOf(0), { toJSON: () => 0 })
  const masked = Object.defineProperty({ secret: 1 }, 'toJSON', { value: () => '***' })
  assert.deepEqual(moved({}, snapshot([day, epoch, masked])), ['1970-01-01', 0, '***'])
})

test('finds a reference that is named after the literal value of a $ref, regardless of the base URI', () => {
  for (const name of ['item.json', './item.json', '../item.json']) {
    for (const base of [{}, { $id: 'https://example.com/orders/order.json' }]) {
      const text = JSON.stringify({ ...base, $ref: `${name}#/definitions/id` })
      const references = [{ name, text: '{"definitions":{"id":{"type":"string"}}}' }]
      const kind = new JsonKind({ wanted: null, longs: 'number', message: null })
      assert.throws(() => kind.writer({ type: 'JSON', text, references }).encode(5), /must be string/)
    }
  }
})

test('applies each pattern of a schema to its own field', () => {
  // The meta-schemas of the newer drafts have patterns of their own.
  for (const draft of ['draft-07', 'draft/2019-09', 'draft/2020-12']) {
    const properties = { currency: { pattern: '^[A-Z]{3}$' }, zip: { pattern: '^\\d+$' } }
    const schema = { $schema: `https://json-schema.org/${draft}/schema`, properties }
    assert.deepEqual(moved(schema, { currency: 'EUR', zip: '10115' }), { currency: 'EUR', zip: '10115' })
    assert.throws(() => moved(schema, { zip: 'EUR' }), /zip: must match/)
    assert.throws(() => read(schema, '{"currency":"euro"}'), /currency: must match/)
  }
})

test('accepts a multiple in decimal or in floating-point arithmetic', () => {
  for (const price of [19.99, 0.07, -4.35, 0, 1e21, 35 * 0.01]) assert.equal(moved({ multipleOf: 0.01 }, price), price)
  assert.throws(() => moved({ items: { multipleOf: 0.01 } }, [1.005]), { message: '0: must be multiple of 0.01' })
  assert.throws(() => moved({ multipleOf: 3 }, 1e22), /must be multiple of 3/)
})

test('does not mistake an inherited property for a field', () => {
  assert.deepEqual(moved({ properties: { constructor: { type: 'string' } } }, {}), {})
  assert.throws(() => moved({ required: ['constructor'] }, {}), /must have required property/)
})

test('ignores the keywords id and $async, which have no meaning in the supported drafts', () => {
  for (const extra of [{ id: 'order' }, { $async: true }]) {
    assert.throws(() => moved({ ...extra, type: 'string' }, 5), /must be string/)
  }
})

test('rejects a named backreference', () => {
  assert.throws(() => moved({ pattern: '^(?<x>a)\\k<x>$' }, 'ak<x>'), /linear time/)
  assert.equal(moved({ pattern: '^\\\\k<x>$' }, '\\k<x>'), '\\k<x>')
})
