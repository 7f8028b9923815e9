import assert from 'node:assert/strict'
import { test } from 'node:test'
import { UsageError } from '../arguments/arguments.ts'
import { ByteSink } from './byte-sink.ts'
import { compileFormat, type PrintableRecord, type RecordWriter, writeEscapedJson, writeJson } from './format.ts'

const record: PrintableRecord = {
  topic: 't',
  partition: 3,
  offset: 12,
  timestampMs: 1700,
  key: Buffer.from('k'),
  value: Buffer.from([0xff, 0x00]),
  headers: [
    { key: 'a', value: Buffer.from('1') },
    { key: 'b', value: null },
  ],
}

function written(writer: RecordWriter, of: PrintableRecord = record): string {
  const sink = new ByteSink()
  writer(of, sink)
  return sink.take().toString('latin1')
}

test('each format specifier prints its record field, and binary data is passed through unchanged', () => {
  assert.equal(written(compileFormat('%t %p %o %T %k %K %S %h %%\\n')), 't 3 12 1700 k 1 2 a=1,b= %\n')
  assert.equal(written(compileFormat('%v|%s\\x01')), '\xff\0|\xff\0\x01')
})

test('escapes control characters in record data on a terminal, but not in the format string', () => {
  const value = Buffer.from('\x1b[2J\ta\r\nb\rc\x9b1m\u202e')
  const hostile = { ...record, value, headers: [{ key: '\x07', value: Buffer.from('\b') }] }
  const [sink, escapes] = [new ByteSink(), true]
  compileFormat('\\x1b[1m%v|%S|%h', { escapes })(hostile, sink)
  const shown = String.raw`\u001b[2J${'\t'}a${'\r\n'}b\u000dc\u009b1m\u202e`
  assert.equal(sink.take().toString(), `\x1b[1m${shown}|${value.length}|${String.raw`\u0007=\u0008`}`)
  writeEscapedJson(hostile, sink)
  const json = sink.take().toString()
  assert.doesNotMatch(json.trimEnd(), /[\p{Cc}\u202e]/u)
  assert.equal(JSON.parse(json).value, value.toString())
})

test('prints nothing for a null key or value, and -1 for its size', () => {
  const nulls = { ...record, key: null, value: Buffer.alloc(0) }
  assert.equal(written(compileFormat('[%k][%v]%K,%S'), nulls), '[][]-1,0')
})

test('rejects an unknown format specifier with a usage error', () => {
  assert.throws(() => compileFormat('%q'), UsageError)
  assert.throws(() => compileFormat('100%'), UsageError)
})

test('JSON output distinguishes null, text and binary values', () => {
  assert.deepEqual(JSON.parse(written(writeJson)), {
    topic: 't',
    partition: 3,
    offset: 12,
    timestamp: 1700,
    key: 'k',
    value: { base64: '/wA=' },
    headers: [
      { key: 'a', value: '1' },
      { key: 'b', value: null },
    ],
  })
})

test('JSON output of a decoded record has the same fields', () => {
  const decoded = { ...record, value: Buffer.from('{"id":7}'), isJson: { key: false, value: true } }
  assert.deepEqual(JSON.parse(written(writeJson, decoded)), { ...JSON.parse(written(writeJson)), value: { id: 7 } })
})

test('the output buffer grows for a large write without overwriting previously returned bytes', () => {
  const sink = new ByteSink()
  sink.text('é'.repeat(400_000))
  assert.ok(sink.isFull)
  const first = sink.take()
  sink.text('x')
  assert.equal(first.toString(), 'é'.repeat(400_000))
  assert.equal(sink.take().toString(), 'x')
})
