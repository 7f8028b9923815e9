import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { MemoryDisk, NodeDisk } from '@ottla/base/disk'
import { sourceFile } from '../paths.ts'
import { readRecorded, withRecorded } from './recorded.ts'

test('results.md ends with the current recorded measurements', () => {
  const page = readFileSync(sourceFile('../results.md'), 'utf8')
  const expected = withRecorded(page, readRecorded(new NodeDisk(), sourceFile('../recorded')))
  assert.equal(page, expected, 'Run npm run bench -- page --recorded')
})

test('rejects a recorded measurement without a command, or with an incomplete row', () => {
  const valid = { title: 'T', command: 'c', machine: 'm', method: 'M', columns: ['a', 'b'], rows: [['1', '2']] }
  const read = (changes: object) => () => {
    const disk = new MemoryDisk()
    disk.makeDirectory('/recorded')
    disk.replaceFile('/recorded/one.json', Buffer.from(JSON.stringify({ ...valid, ...changes })))
    return readRecorded(disk, '/recorded')
  }
  assert.deepEqual(read({})(), [valid])
  assert.throws(read({ command: undefined }), /"one.json": "command" is missing/)
  assert.throws(read({ rows: [['1']] }), /"one.json": row 1 must have 2 cells/)
})
