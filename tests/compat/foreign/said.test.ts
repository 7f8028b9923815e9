import assert from 'node:assert/strict'
import { test } from 'node:test'
import { saidIn } from './said.ts'

const said = { client: 'c', version: '1', produced: 5, consumed: 5, groups: { classic: 5 }, ok: true }

test('parses the last JSON line as the result, regardless of the client’s earlier output', () => {
  const output = `warning: {\n{"level":"info"}\n${JSON.stringify(said)}\nbye\n`
  assert.deepEqual(saidIn(output), { ...said, error: '' })
})

test('throws if the result line is missing or incomplete', () => {
  assert.throws(() => saidIn('Killed\n'), /printed no result line/)
  assert.throws(() => saidIn('{"ok":true}'), /Cannot parse the result line/)
  assert.throws(() => saidIn(JSON.stringify({ ...said, produced: '5' })), /Cannot parse the result line/)
  assert.throws(() => saidIn(JSON.stringify({ ...said, groups: { classic: '5' } })), /Cannot parse the result line/)
  assert.throws(() => saidIn(JSON.stringify({ ...said, groups: undefined })), /Cannot parse the result line/)
})
