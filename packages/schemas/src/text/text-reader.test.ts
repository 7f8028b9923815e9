import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FormatError } from '../byte-reader.ts'
import { type Destination, type TextOptions, TextReader, type TextType } from './text-reader.ts'

/** Shows which text has gone through the receiver's parser. */
const parse = (json: string): string => {
  if (json === '9e99') throw new RangeError('too large')
  JSON.parse(json)
  return `<${json}>`
}
const read = (text: string, type: TextType, options: TextOptions & Partial<Destination> = {}) =>
  new TextReader(options).read(text, type, { parse, ...options })

function check(type: TextType, cases: Record<string, unknown>, options: Parameters<typeof read>[2] = {}): void {
  for (const [text, expected] of Object.entries(cases)) {
    if (expected instanceof RegExp) assert.throws(() => read(text, type, options), expected, text)
    else assert.deepEqual(read(text, type, options), expected, text)
  }
}

test('text and symbols stay as they are, and bytes have the form that is named or exported', () => {
  check({ kind: 'text' }, { '\\x61': '\\x61', '1': '1' }, { bytes: 'hex' })
  check({ kind: 'symbol' }, { '1': '1' })
  const bytes = { kind: 'text', isBytes: true } as const
  check(bytes, { plain: 'plain', '\\x61': read('YQ==', bytes, { bytes: 'base64' }) })
  assert.notEqual(read('YQ==', bytes, { bytes: 'base64' }), 'YQ==')
})

test('booleans are read in English, German and French, in any case', () => {
  const of = (words: string, value: boolean) => Object.fromEntries(words.split(' ').map((word) => [word, value]))
  check({ kind: 'boolean' }, of('true t yes y 1 wahr ja vrai oui TRUE', true))
  check({ kind: 'boolean' }, { ...of('false f no n 0 falsch nein faux non No', false), '': /neither/, 2: /neither/ })
})

test('JSON goes through the parser and the conversion of its receiver', () => {
  for (const kind of ['json', 'null'] as const) check({ kind }, { null: '<null>', x: /is not JSON/, '9e99': /range/ })
  const convert = (value: unknown): string => {
    if (value === '<1>') throw new FormatError('no list')
    if (value === '<2>') throw new TypeError('a bug')
    return `converted ${value}`
  }
  const cases = { '[]': 'converted <[]>', 1: /^Error: does not match its field: no list/, 2: /^TypeError/ }
  check({ kind: 'json' }, cases, { convert })
  check({ kind: 'integer' }, { 3: '<3>' }, { convert })
  check({ kind: 'integer', parts: () => ({ fields: [] }) }, { 3: 'converted <3>' }, { convert })
})

test('an integer or a decimal is exact, or an error', () => {
  const LOST = /may have lost digits/
  const WHOLE = /not a whole number/
  check({ kind: 'integer' }, { '10.00': '<10>', '-0': '<0>', '1.05': WHOLE, '1.50': WHOLE, '1e-50': WHOLE })
  check({ kind: 'integer' }, { '1.2E+11': LOST })
  check({ kind: 'decimal', scale: 2 }, { 12345: '12345', '1.25': '1.25', '0.250': '0.250', '0.251': /the 2 decimal/ })
  check({ kind: 'decimal' }, { '0.251': '0.251', '1.2E+11': LOST, '1e-40': `0.${'0'.repeat(39)}1` })
  check({ kind: 'number' }, { '1.2E+11': '<120000000000>', '9e99': /out of range/ })
  check({ kind: 'number' }, { '1.209,5': '<1209.5>' }, { decimal: 'comma' })
  const points: string[] = []
  for (const text of ['1', '1.209', '1.5']) read(text, { kind: 'number' }, { onPoint: (point) => points.push(point) })
  assert.deepEqual(points, ['assumed', 'proven'])
})

test('a number with the other decimal mark is distinguished from text that is no number', () => {
  check({ kind: 'number' }, { '1,5': /add --decimal comma/, x: /like -1209\.49/ })
  check({ kind: 'number' }, { '1.5': /not a number with a decimal comma/, x: /like -1209,49/ }, { decimal: 'comma' })
})

test('a floating-point number may be rounded, unless it is whole, and is never lost', () => {
  const FIT = /does not fit/
  const same = (...texts: string[]) => Object.fromEntries(texts.map((text) => [text, `<${text}>`]))
  const words = { nan: 'NaN', '-NaN': 'NaN', '+Inf': 'Infinity', infinity: 'Infinity', '-inf': '-Infinity' }
  check({ kind: 'double' }, { ...words, info: /not a number/, xinf: /not a number/, '1e309': FIT, '1e-400': FIT })
  check(
    { kind: 'double' },
    { '9007199254740993': FIT, '-9007199254740993': FIT, '90071992547409931000': FIT, '0.1e-400': FIT },
  )
  check({ kind: 'double' }, same('0', '0e-50', '-9007199254740992', `1${'0'.repeat(23)}`, '0.12345678901234567891'))
  check({ kind: 'double' }, same('18446744073709551616', '18446744073709552000', '16777217', '1e-50'))
  check({ kind: 'float' }, { ...same('16777216', '9999999', '16777217.5'), 16777217: FIT, '1e-50': FIT, '1e50': FIT })
})

test('a time keeps to the precision of its field, and is infinite only where its field allows that', () => {
  const time = { of: 'instant', digits: 3, infinities: [-1n, 1n] } as const
  const exact = '2026-05-01T12:00:00.123000Z'
  check({ kind: 'instant', scale: 3, time }, { infinity: 'infinity', [exact]: exact, x: /is not a date/ })
  check({ kind: 'instant', scale: 3 }, { infinity: /is not a date/, '2026-05-01T12:00:00.1234Z': /the 3 decimal/ })
})
