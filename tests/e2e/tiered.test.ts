import { test } from 'node:test'
import { TempDirectory } from '../support/temp-directory.ts'
import { readBackAfterKill } from '../support/tiered-records.ts'

test('records are offloaded to a directory object store, and are read from it after kill -9', async () => {
  using objects = new TempDirectory('objects')
  await readBackAfterKill(`file://${objects.path}`)
})
