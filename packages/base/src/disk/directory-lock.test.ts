import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { DatabaseSync } from 'node:sqlite'
import { test } from 'node:test'
import { TempDirectory } from '../../../../tests/support/temp-directory.ts'
import { lockDirectory } from './directory-lock.ts'

const [BUSY, CANTOPEN, IOERR, IOERR_RDLOCK, IOERR_LOCK] = [5, 14, 10, 2314, 3850]

test('a lock that is held is reported as such, and leaves no other file', () => {
  using directory = new TempDirectory('lock')
  const lock = lockDirectory(directory.path)
  assert.throws(() => lockDirectory(directory.path), { code: 'ELOCKED' })
  assert.deepEqual(readdirSync(directory.path), ['.lock'])
  lock.release()
})

for (const [name, errcodes, code] of [
  ['a new file is busy too', [BUSY, BUSY], 'ENOLCK'],
  ['no new file can be created', [BUSY, CANTOPEN], 'ELOCKED'],
  ['a read lock is not supported', [IOERR_RDLOCK], 'ENOLCK'],
  ['a write lock is not supported', [IOERR_LOCK], 'ENOLCK'],
  ['the disk fails', [IOERR], 'EIO'],
] as const) {
  test(`the error is ${code} if ${name}`, (t) => {
    using directory = new TempDirectory('lock')
    const left = [...errcodes]
    t.mock.method(DatabaseSync.prototype, 'exec', () => {
      throw Object.assign(new Error('planted'), { errcode: left.shift() })
    })
    assert.throws(() => lockDirectory(directory.path), { code })
    assert.deepEqual(readdirSync(directory.path), ['.lock'])
  })
}
