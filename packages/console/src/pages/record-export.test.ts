import assert from 'node:assert/strict'
import { test } from 'node:test'
import { csvCell } from '@ottla/insight/csv-cell'
import type { Content, RecordRow } from '../api.ts'
import { bytesOfContent } from './record-draft.ts'
import { bytesOfHex, csvOf, hexDump, jsonLine } from './record-export.ts'
import { canSendAgain, ownPartition } from './send-record.ts'
import { wholeRecords } from './whole-records.ts'

function content(text: string | null, as: Content['as'] = 'text'): Content {
  return text === null ? { as: 'null', text: '', bytes: 0, cut: false } : { as, text, bytes: text.length, cut: false }
}

const ROW: RecordRow = {
  type: 'record',
  partition: 2,
  offset: 4_411,
  timestampMs: 0,
  key: content(null),
  value: content('{"id":9223372036854775807}', 'json'),
  headers: [{ name: 'trace', value: content('00ff', 'hex') }],
}

test('escapes text that a spreadsheet would evaluate as a formula', () => {
  for (const text of ['=1+2', '+1', '-1', '@a', '\ta', '＝1+2', '＠a']) assert.equal(csvCell(text), `'${text}`)
  assert.equal(csvCell('\ra'), '"\'\ra"')
  assert.equal(csvCell('a=1'), 'a=1')
  assert.equal(csvCell('17;=1+1;b'), "17;'=1+1;b")
  assert.equal(csvCell('17\t@a'), "17\t'@a")
  assert.equal(csvCell('a\n=1'), '"a\n\'=1"')
  assert.equal(csvCell('x;"=1+1;y'), '"x;""\'=1+1;y"')
  assert.equal(csvCell('x; =1+1'), "x; '=1+1")
  assert.equal(csvCell('a = 1'), 'a = 1')
  assert.equal(csvCell('=A1,"b"'), '"\'=A1,""b"""')
})

test('CSV export distinguishes null, an empty string and the string "null"', () => {
  const cells = [content(null), content(''), content('null')].map((value) => {
    const [, line] = csvOf([{ ...ROW, value, headers: [] }], () => 'now').split('\r\n')
    return line
  })
  assert.deepEqual(cells, ['2,4411,now,,,""', '2,4411,now,,"",""', '2,4411,now,,null,""'])
})

test('JSON Lines export is lossless and uses the input format of ottla produce', () => {
  assert.deepEqual(JSON.parse(jsonLine('orders', ROW)), {
    topic: 'orders',
    partition: 2,
    offset: 4_411,
    timestamp: 0,
    key: null,
    value: '{"id":9223372036854775807}',
    headers: [{ key: 'trace', value: { base64: 'AP8=' } }],
  })
})

test('a value with a schema is exported with its raw bytes, and CSV contains the displayed text', () => {
  const value: Content = { ...content('{"id":5}', 'avro'), schemaId: 1, original: 'AAAAAAEK' }
  const row = { ...ROW, value, headers: [] }
  assert.deepEqual(JSON.parse(jsonLine('orders', row)).value, { base64: 'AAAAAAEK' })
  assert.match(
    csvOf([row], () => 'now'),
    /"\{""id"":5\}"/,
  )
  assert.ok(canSendAgain(row))
  assert.deepEqual(bytesOfContent(value), { base64: 'AAAAAAEK' })
  assert.equal(canSendAgain({ ...row, key: { ...content('***'), masked: true } }), false)
})

test('a record of an aborted transaction cannot be exported or resent', async () => {
  const aborted = { ...ROW, offset: 4_412, transaction: 'aborted' } as const
  assert.deepEqual(await wholeRecords('orders', [ROW, aborted]), [ROW])
  assert.deepEqual([canSendAgain(ROW), canSendAgain(aborted)], [true, false])
})

test('a record is resent to its original partition, unless its topic or key has changed', () => {
  const row = { ...ROW, key: content('customer-17') }
  const own = (target: string, key: string) => ownPartition(row, { topic: 'orders', target, key: { text: key } })
  assert.equal(own('orders', 'customer-17'), '2')
  assert.equal(own('others', 'customer-17'), null)
  assert.equal(own('orders', 'customer-18'), null)
})

test('a hex dump shows 16 bytes per row', () => {
  const lines = hexDump(bytesOfHex(`${'00'.repeat(16)}4f74746c61`), 100).split('\n')
  assert.equal(lines.length, 2)
  assert.match(lines[1]!, /^000010 {2}4f 74 74 6c 61 +Ottla$/)
})

test('export stays fast for a value with a long run of spaces', () => {
  const padded = 'x'.padEnd(1_000_000)
  assert.equal(csvCell(padded), padded)
  assert.equal(csvCell(`${' '.repeat(1_000_000)}=1+1`).slice(-5), "'=1+1")
})
