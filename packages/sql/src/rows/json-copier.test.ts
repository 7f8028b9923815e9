import assert from 'node:assert/strict'
import { test } from 'node:test'
import { JsonCopier } from './json-copier.ts'
import { COLUMNS_MAX, Shape } from './shape.ts'
import { Spool } from './spool.ts'

const EXTREMES = { hasUnsafeInteger: false, hasNanos: false, hasDistantTime: false }

function fixture() {
  let written = ''
  const spool = new Spool((bytes) => {
    written = bytes.toString()
  })
  const row = new Shape()
  const copier = new JsonCopier(spool, row)
  const copy = (json: string | Buffer): string => {
    spool.discardLine()
    copier.copy(Buffer.from(json), true)
    spool.flush()
    return written
  }
  return { copy, typeOf: (name: string) => row.fields.get(name)?.shape.sqlType(EXTREMES).type }
}

test('accepts the same inputs as JSON.parse for every single-character mutation of a document', () => {
  const valid = '{"a":[1,-2.5e+3,true,null],"b":{"c":"x\\n\\u00e9","d":false},\n"e":0}'
  const { copy } = fixture()
  for (let at = 0; at < valid.length; at++) {
    for (const replacement of ['', ...'"\\{}[],:0-.E \t\x01z']) {
      const text = valid.slice(0, at) + replacement + valid.slice(at + 1)
      let expected: unknown
      try {
        expected = JSON.parse(text)
      } catch {
        assert.throws(() => copy(text), { name: 'FormatError' }, text)
        continue
      }
      // Skip mutations that produce a field name that the copier renames, or a number that it quotes.
      if (/"[E]?":|e\+?\d{3}/.test(text)) continue
      assert.deepEqual(JSON.parse(copy(text)), expected, text)
    }
  }
})

test('rejects JSON that DuckDB cannot read', () => {
  const { copy } = fixture()
  assert.throws(() => copy('{"a":"\\ud800"}'), /lone surrogate/)
  assert.throws(() => copy(Buffer.from('{"a":"\xff"}', 'latin1')), /not valid JSON/)
  assert.throws(() => copy('{"a":1,"\\u0061":2}'), /two fields with the same name/)
  assert.throws(() => copy(`{"a":${'['.repeat(1e5)}${']'.repeat(1e5)}}`), /nested too deeply/)
})

test('a rejected record does not affect the inferred columns or types', () => {
  const { copy, typeOf } = fixture()
  copy('{"a":1}')
  const wide = Array.from({ length: COLUMNS_MAX - 1 }, (_, i) => `"c${i}":1`).join()
  for (const rest of ['"b":2', '"c":"\\ud83d"', `"c":${'['.repeat(600)}${']'.repeat(600)}`, wide]) {
    assert.throws(() => copy(`{"b":1,${rest}}`), { name: 'FormatError' })
    assert.throws(() => copy(`{"a":"x","b":1,${rest}}`), { name: 'FormatError' })
    assert.deepEqual([typeOf('a'), typeOf('b')], ['BIGINT', undefined])
  }
})

test('infers a column type that can represent all values of the column', () => {
  const cases: readonly (readonly [values: readonly string[], type: string])[] = [
    [['null'], 'VARCHAR'],
    [['1', '-9223372036854775808'], 'BIGINT'],
    [['1', '9223372036854775808'], 'DECIMAL(19,0)'],
    [['1', '0.30000000000000004', '0.10000000000000001', '1e-7'], 'DOUBLE'],
    [['0.5', '9007199254740993'], 'DECIMAL(17,1)'],
    [['1e999'], 'VARCHAR'],
    [['1'.repeat(39)], 'VARCHAR'],
    [['[]', '[{"a":1}]', '[{"b":true}]'], 'STRUCT("a" BIGINT, "b" BOOLEAN)[]'],
    [['[1]', '"text"'], 'JSON'],
    [['{"a":1}', '{"A":1}'], 'JSON'],
    [Array.from({ length: 201 }, (_, i) => `{"k${i}":1}`), 'JSON'],
  ]
  for (const [values, type] of cases) {
    const { copy, typeOf } = fixture()
    for (const value of values) copy(`{"x":${value}}`)
    assert.equal(typeOf('x'), type, values.join())
  }
})

test('rejects a record that would exceed the column limit of the table', () => {
  const { copy } = fixture()
  for (let i = 0; i < COLUMNS_MAX; i++) copy(`{"c${i}":1}`)
  assert.throws(() => copy('{"more":1}'), /more than 1000 columns/)
  assert.equal(copy('{"c0":2}'), '{"c0":2}')
})
