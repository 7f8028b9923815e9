import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock, systemTimers } from '@ottla/base/time'
import { Schemas } from '../formats/schemas.ts'
import { RecordReader } from './record-reader.ts'

const GUID = '01010101-0101-0101-0101-010101010101'
const FILES = {
  schemaType: 'PROTOBUF',
  schema: 'syntax = "proto3"; package p; message A {} message B { int32 n = 1; }',
}

test('a decoded value names its schema, and in Protobuf its message', async () => {
  const requestObject = async ({ path }: { path: string }) => (path.includes('ids/7') ? { schema: '"int"' } : FILES)
  const reader = new RecordReader(
    new Schemas({ requestObject } as never, { clock: systemClock, timers: systemTimers }),
    null,
  )
  const namesOf = async (hex: string, headers: object[] = []) => {
    const record = {
      topic: 't',
      partition: 0,
      offset: 0,
      timestampMs: 0,
      key: null,
      value: Buffer.from(hex, 'hex'),
      headers,
    }
    const { value } = await reader.rowOf(record as never, { isWhole: true })
    return Object.entries(value)
      .filter(([name]) => /^(schema|message|cut)/.test(name))
      .map((entry) => entry.join('='))
  }
  assert.deepEqual(await namesOf('81a16101'), ['cut=false'])
  assert.deepEqual(await namesOf('000000000702'), ['schemaId=7', 'cut=false'])
  assert.deepEqual(await namesOf('000000000802020801'), ['schemaId=8', 'message=p.B', 'cut=false'])
  const byId = { key: '__value_schema_id', value: Buffer.from('0000000007', 'hex') }
  assert.deepEqual(await namesOf('02', [byId]), ['schemaId=7', 'cut=false'])
  const header = { key: '__value_schema_id', value: Buffer.from(`${'01'.repeat(17)}0202`, 'hex') }
  assert.deepEqual(await namesOf('0801', [header]), [`schemaGuid=${GUID}`, 'message=p.B', 'cut=false'])
})
