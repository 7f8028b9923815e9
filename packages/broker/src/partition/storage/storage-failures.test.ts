import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskError } from '@ottla/base/disk'
import { remedyFor } from './storage-failures.ts'

for (const [code, remedy] of [
  ['EACCES', /owner and permissions/],
  ['EPERM', /owner and permissions/],
  ['EIO', /^Check the disk$/],
] as const) {
  test(`the remedy for ${code} matches its cause`, () => {
    assert.match(remedyFor(new Error('Cannot open the log', { cause: new DiskError('Cannot read', code) })), remedy)
  })
}
