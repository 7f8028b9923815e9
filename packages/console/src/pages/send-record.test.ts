import assert from 'node:assert/strict'
import { test } from 'node:test'
import { commandOf } from './send-record.ts'

test('the equivalent command opts out of a schema of the topic that the dialog does not use', () => {
  const plain = { key: { text: 'k' }, value: { text: '{}' } }
  const encoded = { ...plain, encode: ['value'], valueSchema: { subject: 't-value' } } as const
  const optionsOf = (record: Parameters<typeof commandOf>[1], ...withSchema: ('key' | 'value')[]) =>
    commandOf('t', record, { registry: [], withSchema })?.split('--json')[1]
  assert.equal(optionsOf(plain), '')
  assert.equal(optionsOf(plain, 'value'), ' --schema none')
  assert.equal(optionsOf({ ...plain, key: null }, 'key'), '')
  assert.equal(optionsOf(encoded, 'key', 'value'), ' --schema latest --key-schema none')
})
