/**
 * A short crash test that kills a broker a few times under load. `npm run interop -- crash` is the long version, with
 * hundreds of kills.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { TempDirectory } from '../../support/temp-directory.ts'
import { crashRun } from './crash-run.ts'

const KILLS = 5

const directory = new TempDirectory('crash')
after(() => directory[Symbol.dispose]())

test('acknowledged records survive kill -9 without duplicates or offset gaps', async (context) => {
  const options = { dataDir: directory.of('raw'), kills: KILLS, seed: 'crash.test' }
  const summary = await crashRun({ ...options, producers: ['raw'] })
  context.diagnostic(JSON.stringify(summary))
  assert.equal(summary.kills, KILLS)
  for (const count of Object.values(summary.acknowledged)) assert(count > 0)
})
