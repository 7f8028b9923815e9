import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from '@ottla/base/testing/fast-check.ts'
import { InputError, jsonLines } from '@ottla/insight/record-json'
import { UsageError } from '../arguments/arguments.ts'
import { ByteSink } from '../output/byte-sink.ts'
import { writeJson } from '../output/format.ts'
import { type LineOptions, parseHeaders, plainLines } from './input-records.ts'

const failOnSkip = (): never => assert.fail('No record may be skipped')
const plain: LineOptions = { keySeparator: null, nullMarker: null, headers: [], partition: null }

test('uses a plain input line as the record value, byte for byte', () => {
  const line = Buffer.from([0, 255, 13])
  assert.deepEqual(plainLines(plain)(line, 1), { value: line })
})

test('splits key and value at the first separator, and uses a null key if the line has no separator', () => {
  const parse = plainLines({ ...plain, keySeparator: Buffer.from('::') })
  assert.deepEqual(parse(Buffer.from('a::b::c'), 1), { key: Buffer.from('a'), value: Buffer.from('b::c') })
  assert.deepEqual(parse(Buffer.from('abc'), 1), { value: Buffer.from('abc') })
  assert.throws(() => plainLines({ ...plain, keySeparator: Buffer.alloc(0) }), UsageError)
})

test('converts the null marker to a null key or a null value', () => {
  const parse = plainLines({ ...plain, keySeparator: Buffer.from('\t'), nullMarker: Buffer.from('NULL') })
  assert.deepEqual(parse(Buffer.from('k\tNULL'), 1), { key: Buffer.from('k'), value: null })
  assert.deepEqual(parse(Buffer.from('NULL\tv'), 1), { key: null, value: Buffer.from('v') })
})

test('headers and partition from the command line apply to every record', () => {
  const headers = parseHeaders(['a=1', 'a=2=3'])
  assert.deepEqual(plainLines({ ...plain, headers, partition: 4 })(Buffer.from('v'), 1), {
    value: Buffer.from('v'),
    headers: [
      { key: 'a', value: '1' },
      { key: 'a', value: '2=3' },
    ],
    partition: 4,
  })
})

test('a JSON line can set every record field, and the output of consume is accepted as input', () => {
  const parse = jsonLines({ headers: [], partition: null, onLeftOut: failOnSkip })
  const line =
    '{"topic":"t","partition":1,"offset":7,"timestamp":5,"key":null,"value":{"base64":"/wA="},"headers":[{"key":"h","value":null}]}'
  assert.deepEqual(parse(Buffer.from(line), 1), {
    key: null,
    value: Buffer.from([255, 0]),
    headers: [{ key: 'h', value: null }],
    partition: 1,
    timestampMs: 5,
  })
  assert.deepEqual(parse(Buffer.from('{"value":"v","headers":{"a":"b"},"timestamp":"2023-11-14T22:13:20Z"}'), 1), {
    key: null,
    value: 'v',
    headers: [{ key: 'a', value: 'b' }],
    timestampMs: 1_700_000_000_000,
  })
})

test('the partition from the command line overrides the one in the JSON', () => {
  const parse = jsonLines({ headers: [], partition: 0, onLeftOut: failOnSkip })
  assert.equal(parse(Buffer.from('{"value":"v","partition":2}'), 1)?.partition, 0)
  assert.equal(parse(Buffer.from('{"value":"v"}'), 2)?.partition, 0)
})

test('the error for an invalid JSON line contains the line number and the reason', () => {
  const parse = jsonLines({ headers: [], partition: null, onLeftOut: failOnSkip })
  const wrong = [
    '[]',
    '{"value":"a","headers":{"a":1}}',
    '{"value":"a","timestamp":1777636800}',
    '{"value":"v","partition":-1}',
    '{"value":"v","timestamp":"soon"}',
    '{"value":"v","headers":3}',
    '{"value":"v","headers":[{}]}',
    '{"value":"v","headers":[{"key":"k","valeu":"v"}]}',
    '{"value":{"base64":"%%"}}',
    '{"value":"\\ud800"}',
    '{"value":"v","headers":{"\\ud800":"v"}}',
    '{"value":"v","Value":"w"}',
  ]
  for (const line of wrong)
    assert.throws(
      () => parse(Buffer.from(line), 12),
      (error) => error instanceof InputError && /^Line 12: /.test(error.message),
      line,
    )
})

test('rejects a JSON line that does not describe a record instead of producing a tombstone', () => {
  const parse = jsonLines({ headers: [], partition: null, onLeftOut: failOnSkip })
  assert.throws(
    () => parse(Buffer.from('{"key":"42","name":"Ada"}'), 3),
    /^InputError: Line 3: "name" is not one of key, value/,
  )
  assert.throws(() => parse(Buffer.from('{"key":"42"}'), 4), /^InputError: Line 4: it has no "value"/)
  assert.deepEqual(parse(Buffer.from('{"key":"42","value":null}'), 5), { key: '42', value: null })
})

test('rejects JSON input that is not valid UTF-8', () => {
  const parse = jsonLines({ headers: [], partition: null, onLeftOut: failOnSkip })
  assert.throws(() => parse(Buffer.from('{"value":"\xfc"}', 'latin1'), 2), /Line 2: it is not UTF-8; .* --encoding/)
})

test('an empty line is skipped in JSON input', () => {
  const parse = jsonLines({ headers: [], partition: null, onLeftOut: failOnSkip })
  for (const line of ['', '\r', ' \t ']) assert.equal(parse(Buffer.from(line), 1), null)
})

test('the names of JSON fields are not case-sensitive', () => {
  const parse = jsonLines({ headers: [], partition: null, onLeftOut: failOnSkip })
  assert.deepEqual(parse(Buffer.from('{"Key":"k","VALUE":"v","Headers":[{"Key":"h","Value":"1"}]}'), 1), {
    key: 'k',
    value: 'v',
    headers: [{ key: 'h', value: '1' }],
  })
})

test('records with arbitrary bytes round-trip through consume --json and produce --json', async () => {
  const parse = jsonLines({ headers: [], partition: null, onLeftOut: failOnSkip })
  const text = fc.string({ unit: 'binary' }).map((written) => Buffer.from(written))
  const bytes = fc.option(fc.oneof(text, fc.uint8Array({ maxLength: 20 }).map(Buffer.from)))
  const headers = fc.array(fc.record({ key: fc.string({ unit: 'binary' }), value: bytes }, { noNullPrototype: true }), {
    maxLength: 3,
  })
  const records = fc.record(
    {
      partition: fc.nat(),
      timestampMs: fc.integer({ min: -1 }),
      key: bytes,
      value: bytes,
      headers,
    },
    { noNullPrototype: true },
  )
  const plain = (value: string | Uint8Array | null | undefined) => (value == null ? null : Buffer.from(value as string))
  await fc.assert(
    fc.property(records, (record) => {
      const sink = new ByteSink()
      writeJson({ topic: 't', offset: 3, ...record }, sink)
      const read = parse(sink.take(), 1)!
      const { partition, timestampMs } = read
      const back = (read.headers ?? []).map(({ key, value }) => ({ key, value: plain(value) }))
      assert.deepEqual(
        { partition, timestampMs, key: plain(read.key), value: plain(read.value), headers: back },
        record,
      )
    }),
    { numRuns: 300 },
  )
})

test('skips a record whose transaction is not committed, and reports its position', () => {
  const leftOut: unknown[] = []
  const parse = jsonLines({ headers: [], partition: null, onLeftOut: (record) => leftOut.push(record) })
  const line = (transaction: unknown) =>
    Buffer.from(JSON.stringify({ topic: 't', partition: 1, offset: 7, value: 'v', transaction }))
  assert.equal(parse(line('aborted'), 1), null)
  assert.equal(parse(line('open'), 2), null)
  assert.deepEqual(leftOut, [
    { transaction: 'aborted', position: ['t', 1, 7] },
    { transaction: 'open', position: ['t', 1, 7] },
  ])
  assert.notEqual(parse(line(null), 3), null)
  assert.throws(() => parse(line('committed'), 4), /Line 4: transaction is not one of aborted, open/)
})
