import { test } from 'node:test'
import { TempDirectory } from '../support/temp-directory.ts'
import { readBackAfterKill } from '../support/tiered-records.ts'

test('records leave the disk for a directory of objects, and come back from there after kill -9', async () => {
  using objects = new TempDirectory('objects')
  await readBackAfterKill(`file://${objects.path}`)
})
