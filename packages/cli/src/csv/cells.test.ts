import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { FieldType } from '@ottla/schemas/field-types'
import { type CellOptions, CellReader, type Column } from './cells.ts'
import { jsonText, verbatim } from './json-text.ts'

type Case = [type: Column['type'], cell: string, expected: string | undefined | RegExp]

function assertCases(cases: readonly Case[], options: CellOptions = {}): void {
  const reader = new CellReader(options, assert.fail)
  for (const [type, cell, expected] of cases) {
    const column = { index: 0, name: 'a', type, scope: 0 }
    const read = () => {
      const value = reader.readerOf(column, { parse: verbatim })({ cells: [cell], line: 2, nextLine: 3 })
      return value === undefined ? value : jsonText(value)
    }
    if (expected instanceof RegExp) assert.throws(read, expected, cell)
    else assert.equal(read(), expected, cell)
  }
}

test('an empty cell is null, absent or empty text, and never a number', () => {
  assertCases(
    [
      [{ kind: 'text' }, '', '""'],
      [{ kind: 'text' }, 'n/a', /schema requires one/],
      [{ kind: 'text', none: 'null' }, '', 'null'],
      [{ kind: 'integer', none: 'null' }, ' n/a', 'null'],
      [{ kind: 'integer', none: 'absent' }, ' ', undefined],
      [{ kind: 'integer' }, ' ', /the empty cell/],
      [{ kind: 'integer' }, '', /the empty cell in column "a" .* make the field optional/],
    ],
    { nullMarker: ['n/a'] },
  )
})

test('an integer or a decimal is exact, or an error', () => {
  assertCases([
    [{ kind: 'integer' }, '1.000', /--decimal point or/],
    [{ kind: 'decimal', scale: 2 }, '1.200', /--decimal point or/],
    [{ kind: 'integer' }, '1200.00', '1200'],
    [{ kind: 'integer' }, '-0', '0'],
    [{ kind: 'integer' }, '1.2E+10', '12000000000'],
    [{ kind: 'integer' }, '1.23457E+11', /may have lost digits/],
    [{ kind: 'integer' }, '1.23456789012E+11', '123456789012'],
    [{ kind: 'integer' }, '1.05', /not a whole number/],
    [{ kind: 'decimal', scale: 2 }, '0.120', '"0.120"'],
    [{ kind: 'decimal', scale: 2 }, '0.125', /more than the 2 decimal places/],
    [{ kind: 'decimal' }, '1E+11', /may have lost digits/],
  ])
})

test('a floating-point number rounds a fraction, but no whole number', () => {
  assertCases([
    [{ kind: 'float' }, '19.99', '19.99'],
    [{ kind: 'float' }, '30000000000', '30000000000'],
    [{ kind: 'float' }, '-16777217', /does not fit into a float/],
    [{ kind: 'float' }, '1e-50', /does not fit/],
    [{ kind: 'float' }, '1e50', /does not fit/],
    [{ kind: 'double' }, '0', '0'],
    [{ kind: 'double' }, '0.0', '0.0'],
    [{ kind: 'double' }, '-16777217', '-16777217'],
    [{ kind: 'double' }, '1.2345678901234567e+20', '123456789012345670000'],
    [{ kind: 'double' }, '12345678901234567890', /does not fit into a double/],
    [{ kind: 'double' }, '-inf', '"-Infinity"'],
    [{ kind: 'double' }, 'Infinity', '"Infinity"'],
    [{ kind: 'double' }, '0.1e-400', /does not fit/],
    [{ kind: 'double' }, 'info', /is not a number/],
    [{ kind: 'double' }, 'NaN', '"NaN"'],
  ])
})

test('booleans, symbols and JSON are read without their surrounding spaces', () => {
  assertCases([
    [{ kind: 'boolean' }, ' t', 'true'],
    [{ kind: 'boolean' }, 'False', 'false'],
    ...['WAHR', 'VRAI'].map((cell): Case => [{ kind: 'boolean' }, cell, 'true']),
    ...['FALSCH', 'FAUX'].map((cell): Case => [{ kind: 'boolean' }, cell, 'false']),
    [{ kind: 'boolean' }, 'not', /neither true nor false/],
    [{ kind: 'symbol' }, ' PAID ', '"PAID"'],
    [{ kind: 'json' }, '[1,\n2]', '[1, 2]'],
    [{ kind: 'json' }, '1,"b":2', /is not JSON/],
  ])
})

test('a time has the form of its field, also when its day has been read before', () => {
  assertCases([
    [{ kind: 'instant' }, '2024-03-01T23:30:00Z', '"2024-03-01T23:30:00Z"'],
    [{ kind: 'instant', scale: 3 }, '2024-03-01T23:30:00.1230Z', '"2024-03-01T23:30:00.1230Z"'],
    [{ kind: 'instant', scale: 3 }, '2024-03-01T23:30:00.1234Z', /more than the 3 decimal places/],
    [{ kind: 'instant' }, '2024-03-01T23:30:00+01:00', '"2024-03-01T22:30:00Z"'],
    [{ kind: 'instant' }, '2024-03-01T24:30:00Z', /no valid time of day/],
    [{ kind: 'instant' }, '2024-03-01T1x:30:00Z', /is not a date or time/],
    [{ kind: 'instant' }, '2024-03-01T23:30:00+25:00', /no valid offset/],
    [{ kind: 'instant' }, '2024-02-30T23:30:00Z', /not a day of the calendar/],
    [{ kind: 'local' }, '2024-03-01 23:30:00.5', '"2024-03-01T23:30:00.5"'],
    [{ kind: 'local' }, '2024-03-01T23:30:00Z', /has a time zone/],
    [{ kind: 'date' }, '2024-03-01 00:00:00.000', '"2024-03-01"'],
    [{ kind: 'date' }, '2024-03-01 00:00:00.001', /has a time of day/],
    [{ kind: 'date' }, '2024-03-01T23:30:00Z', /has a time of day/],
    [{ kind: 'clock' }, '11:59:59.5 PM', '"23:59:59.5"'],
    [{ kind: 'clock' }, '9:05', '"09:05:00"'],
    [{ kind: 'clock' }, '13:00 PM', /no valid time of day/],
    [{ kind: 'clock' }, 'noon', /not a time of day/],
  ])
})

test('bytes are decoded in the forms that databases export, and other text is left to the encoder', () => {
  const bytes = { kind: 'text', isBytes: true } as const
  assertCases([
    [bytes, '\\x01ff', '"0x01ff"'],
    [bytes, '\\x', '""'],
    [bytes, '\\x01\\xFFa', '"0x01ff61"'],
    [bytes, 'C:\\x41', '"C:\\\\x41"'],
    [{ kind: 'text' }, '\\x01ff', '"\\\\x01ff"'],
  ])
  assertCases([[bytes, '\\x01ff', '"0x016666"']], { bytes: 'escaped' })
  assertCases([[bytes, '\\x01ff', '"0x5c7830316666"']], { bytes: 'raw' })
  assertCases(
    [
      [bytes, '01FF', '"0x01ff"'],
      [bytes, '1FF', /expected hex digits/],
    ],
    { bytes: 'hex' },
  )
})

test("a database's list is read by the type of its items, and a mistake in JSON is not taken for one", () => {
  const listOf = (items: FieldType): FieldType => ({ kind: 'json', parts: () => ({ items }) })
  const [texts, integers] = [listOf({ kind: 'text' }), listOf({ kind: 'integer' })]
  assertCases([
    [texts, "[1, 'a, \\'b', NULL, 'null']", `["1","a, 'b",null,"null"]`],
    [texts, '[1, 2]', '["1","2"]'],
    [listOf({ kind: 'text', isMixed: true }), '[1, 2]', '[1, 2]'],
    [listOf({ kind: 'text', isMixed: true }), '[1, a]', /allows several types/],
    [texts, '{a=b,"c\\"",NULL,"NULL"}', '["a=b","c\\"",null,"NULL"]'],
    [listOf(integers), '{{1,2},{}}', '[[1,2],[]]'],
    [texts, "['a:b', a@b.c, ' ', '']", '["a:b","a@b.c"," ",""]'],
    // NumPy's and Python's notations.
    [integers, '[100 200 300]', /is not JSON/],
    [texts, "['a@b.c', None]", /is not JSON/],
    [texts, "['a,\\nb']", /is not JSON/],
    [integers, '[1, x]', /has a part that is not a number/],
    ...['["a", "b",]', "['a', None]", '[a', '[a]]', '[a,,b]', "['a"].map((cell): Case => [texts, cell, /is not JSON/]),
  ])
})

test("if quotes decide, a quoted marker is an enum's symbol", () => {
  const valuesOf = (nulls: CellOptions['nulls'], kind: 'symbol' | 'integer' = 'symbol') => {
    const column = { index: 0, name: 'a', type: { kind, none: 'null' }, scope: 0 } as const
    const read = new CellReader({ nullMarker: ['NA'], nulls }, assert.fail).readerOf(column, { parse: verbatim })
    return [true, false].map((isQuoted) => read({ cells: ['NA'], quoted: [isQuoted], line: 2, nextLine: 3 }))
  }
  assert.deepEqual(valuesOf('unquoted'), ['NA', null])
  assert.deepEqual(valuesOf('any'), [null, null])
  assert.deepEqual(valuesOf('unquoted', 'integer'), [null, null])
})

test("a BLOB of MySQL's export is rejected if --encoding has converted it", () => {
  const bytes = { kind: 'text', isBytes: true } as const
  const options = { backslashEscapes: true, bytes: 'raw', encoding: 'latin1' } as const
  assertCases(
    [
      [bytes, 'é', /--encoding would change/],
      [bytes, 'e', '"0x65"'],
      [{ kind: 'text' }, 'é', '"é"'],
    ],
    options,
  )
  for (const encoding of ['UTF-8', 'utf8', 'unicode-1-1-utf-8', undefined])
    assertCases([[bytes, 'é', '"0xc3a9"']], { ...options, encoding })
  assertCases([[bytes, 'é', '"0xc3a9"']], { bytes: 'raw', encoding: 'latin1' })
})

/** Returns the kinds of warnings that a text cell gets. */
function warningsOf(written: string, options: CellOptions = {}, type: Column['type'] = { kind: 'text' }): string {
  const kinds: string[] = []
  const reader = new CellReader(options, (kind, text) => {
    assert.match(text, kind === 'backslashes' ? /^Line 2: the backslashes in column "a"/ : /around the text in column/)
    assert.match(text, /are kept\. .* add --/)
    kinds.push(kind)
  })
  const quoted = written.startsWith('Q') ? [true] : undefined
  const row = { cells: [written.replace(/^Q/, '')], quoted, line: 2, nextLine: 3 }
  reader.readerOf({ index: 0, name: 'a', type, scope: 0 }, { parse: verbatim })(row)
  return kinds.join()
}

test('text that may have been meant otherwise is kept, with a warning', () => {
  const [escapes, marker] = [{ backslashEscapes: true }, { nullMarker: ['\\N'] }]
  for (const [cell, options, expected] of [
    ['a b', {}, ''],
    [' a', {}, 'spaces'],
    ['a ', {}, 'spaces'],
    ['\u00a0a', {}, 'spaces'],
    ['a\u00a0', {}, 'spaces'],
    [' a ', { trim: true }, ''],
    [' a ', escapes, ''],
    ['"a\nb"', escapes, 'quotes'],
    ['Q"ab"', escapes, ''],
    ['x"ab"', escapes, ''],
    ['"ab"x', escapes, ''],
    ['"ab"', { ...escapes, quotes: 'none' }, ''],
    ['"ab"', {}, ''],
    ['\\N', {}, 'backslashes'],
    ['a\\"b', {}, 'backslashes'],
    ['a[\\"b', {}, 'backslashes'],
    ['a\\"b', { quotes: 'doubled' }, ''],
    ['{"a":"\\""}', {}, ''],
    ['C:\\dir', {}, ''],
    ['a\\tb', marker, 'backslashes'],
    ['é', marker, ''],
    ['a\\tb', { ...marker, nulls: 'unquoted' }, 'backslashes'],
    ['Q\\N', { ...marker, nulls: 'unquoted' }, ''],
  ] as const)
    assert.equal(warningsOf(cell, options), expected, `${cell} ${JSON.stringify(options)}`)
  assert.equal(warningsOf('\\x41', marker, { kind: 'text', isBytes: true }), '')
})

test('bytes that are no UTF-8 fit only a field of bytes', () => {
  const row = { cells: ['ff'], binary: new Map([[0, Buffer.of(0xff)]]), line: 2, nextLine: 3 }
  const read = (type: Column['type']) =>
    new CellReader({}, assert.fail).readerOf({ index: 0, name: 'a', type, scope: 0 }, { parse: verbatim })(row)
  assert.deepEqual(read({ kind: 'text', isBytes: true }), Buffer.of(0xff))
  assert.throws(() => read({ kind: 'text' }), /Line 2: "ff" in column "a" .*UTF-8/)
})

test('an unknown time zone is a usage error', () => {
  assert.throws(() => new CellReader({ timeZone: 'Mars/Base' }, assert.fail), { name: 'UsageError' })
})

test('a number with two readings is read in English, and fails at the end unless another has shown the mark', () => {
  const cases: [type: Column['type'], cell: string][] = [
    [{ kind: 'double' }, '1.209'],
    [{ kind: 'decimal', scale: 3 }, '1.209'],
    [{ kind: 'integer' }, '1,209'],
  ]
  for (const [type, cell] of cases) {
    const reader = new CellReader({}, assert.fail)
    const read = reader.readerOf({ index: 0, name: 'a', type, scope: 0 }, { parse: JSON.parse })
    assert.equal(String(read({ cells: [cell], line: 2, nextLine: 3 })), cell.replace(',', ''))
    assert.throws(() => reader.checkDoubts(), /Line 2: .*--decimal point or/)
    read({ cells: ['1,000.0'], line: 3, nextLine: 4 })
    reader.checkDoubts()
  }
})

test('an empty text that has become null is in doubt only if it had quotes', () => {
  const column = { index: 0, name: 'a', type: { kind: 'text', none: 'null' }, scope: 0 } as const
  for (const isQuoted of [true, false]) {
    const reader = new CellReader({}, assert.fail)
    const row = { cells: ['', 'x'], quoted: [isQuoted], line: 2, nextLine: 3 }
    reader.nulls.observe(row, ['a', 'b'])
    assert.deepEqual([reader.readerOf(column, { parse: verbatim })(row), reader.nulls.isInDoubt], [null, isQuoted])
  }
})

test("a wrapper, such as Protobuf's StringValue, gets its converted text or bytes, and a bug in that is no error of the cell", () => {
  const read = (
    type: Partial<FieldType>,
    convert: ((value: unknown) => unknown) | undefined,
    binary?: Map<number, Buffer>,
  ) => {
    const column = { index: 0, name: 'a', type: { kind: 'text', parts: () => ({}), ...type }, scope: 0 } as Column
    const row = { cells: ['ff'], binary, line: 2, nextLine: 3 }
    return new CellReader({}, assert.fail).readerOf(column, { parse: verbatim, convert })(row)
  }
  const wrap = (value: unknown) => ({ value })
  assert.deepEqual(read({}, wrap), { value: 'ff' })
  assert.deepEqual(read({ isBytes: true }, wrap, new Map([[0, Buffer.of(0xff)]])), { value: Buffer.of(0xff) })
  // A preview shows the cells without their wrappers.
  assert.deepEqual(read({ isBytes: true }, undefined, new Map([[0, Buffer.of(0xff)]])), Buffer.of(0xff))
  assert.throws(() => read({}, () => assert.fail('Planted')), { name: 'AssertionError' })
})
