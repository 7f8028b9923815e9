import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkTypes } from '../../producer/producer-record.ts'
import type { ConsumerRecord } from '../fetched-batch.ts'
import { deadLetterOf } from './dead-letters.ts'

const RECORD = { topic: 't', partition: 0, offset: 1, timestampMs: 2, key: null, value: null, headers: [] }

function headerOf(error: Error, name: string): string {
  const letter = deadLetterOf(RECORD as unknown as ConsumerRecord, { error, group: 'g', isLogAppendTime: false })
  checkTypes('dead', letter)
  return String(letter.headers?.find(({ key }) => key === `kafka_dlt-exception-${name}`)?.value)
}

test('builds a valid dead-letter record from an error whose properties are not strings', () => {
  assert.equal(headerOf(Object.assign(new Error(), { message: ['no id'] }), 'message'), "[ 'no id' ]")
  assert.equal(headerOf(Object.assign(new Error(), { name: 404, message: undefined }), 'fqcn'), '404')
})

test('truncates an error message that quotes a large record, and keeps the stack frames', () => {
  const error = new Error(`Invalid order: ${'x'.repeat(400_000)}`)
  assert.equal(headerOf(error, 'message').length, 8192)
  assert.match(headerOf(error, 'stacktrace'), /^Error: Invalid order: x{1,4096}…x+\n +at /)
})
