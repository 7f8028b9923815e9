import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatIsoTime, parseIsoTime } from './iso-time.ts'

test('parses a time without a zone as UTC, regardless of the local time zone', () => {
  assert.equal(parseIsoTime('2023-11-14'), 1_699_920_000_000)
  assert.equal(parseIsoTime('2023-11-14T22:13:20'), 1_700_000_000_000)
  assert.equal(parseIsoTime('2023-11-14 22:13:20.5'), 1_700_000_000_500)
})

test('applies the time zone offset in the text', () => {
  assert.equal(parseIsoTime('2023-11-14T22:13:20Z'), 1_700_000_000_000)
  assert.equal(parseIsoTime('2023-11-15T00:13:20+02:00'), 1_700_000_000_000)
})

test('returns null for text that is not a time', () => {
  for (const text of ['', '17', 'yesterday', '2023-13-01', '2023-11-14T99:00', '2023-11-14x']) {
    assert.equal(parseIsoTime(text), null, text)
  }
  for (const text of ['2023-11-31', '2023-02-29T12:00Z', '2023-11-31 10:00+02:00', '2023-11-00']) {
    assert.equal(parseIsoTime(text), null, text)
  }
  assert.equal(parseIsoTime('2024-02-29'), 1_709_164_800_000)
})

test('formatting and parsing a time returns the original value', () => {
  assert.equal(formatIsoTime(1_700_000_000_000), '2023-11-14T22:13:20.000Z')
  assert.equal(formatIsoTime(9e15), '9000000000000000')
})

test('reads the offsets, eras and years that databases write', () => {
  for (const [text, iso] of [
    ['2023-11-14 22:13:20.1239+01', '2023-11-14T21:13:20.123Z'],
    ['1890-01-01 00:53:28+00:53:28', '1890-01-01T00:00:00.000Z'],
    ['2023-11-14t24:00z', '2023-11-15T00:00:00.000Z'],
    ['0044-03-15 (BC) 10:00:00+00', '-000043-03-15T10:00:00.000Z'],
    ['0044-03-15 10:00:00+00 BC', '-000043-03-15T10:00:00.000Z'],
    ['0099-01-01', '0099-01-01T00:00:00.000Z'],
    ['10000-02-29', '+010000-02-29T00:00:00.000Z'],
  ] as const)
    assert.equal(formatIsoTime(parseIsoTime(text)!), iso)
  for (const text of ['0000-01-01 BC', '2100-02-29', '2023-11-14T24:01', '2023-11-14T10:00+24:00', '2023-11-14+01'])
    assert.equal(parseIsoTime(text), null, text)
})
