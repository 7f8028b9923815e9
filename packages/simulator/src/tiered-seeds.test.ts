import { test } from 'node:test'
import { eachSeed } from '@ottla/base/seeds.ts'
import { tieredRun } from './tiered-run.ts'

test('a tiered topic loses nothing, and leaves nothing over, whatever fails', async () => {
  await eachSeed({ file: import.meta.url, count: 6 }, tieredRun)
})
