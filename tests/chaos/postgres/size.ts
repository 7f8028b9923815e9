/**
 * Manual test of the store's growth: `npm run interop -- postgres-size [--commits 100000]`. Rewrites 400 documents of 1 KB as fast as
 * PostgreSQL commits, with its default autovacuum settings, and prints the size of the tables after each tenth.
 */
import { parseArgs } from 'node:util'
import { seededRandom } from '@ottla/base'
import { systemClock } from '@ottla/base/time'
import { committed } from '../../support/etcd-store.ts'
import { measuredPostgres } from '../etcd/measured-store.ts'

const DOCUMENTS = 400
const { values } = parseArgs({ options: { commits: { type: 'string', default: '100000' } } })
const commits = Number(values.commits)

await using server = await measuredPostgres()
await using store = await server.open()
const random = seededRandom('size')
const startMs = systemClock.monotonicMs()
for (let count = 1; count <= commits; count++) {
  await committed(store, `documents/${count % DOCUMENTS}`, random.bytes(512).toString('hex'))
  if (count % Math.ceil(commits / 10) !== 0) continue
  const { databaseBytes, cpuSeconds } = await server.load()
  const seconds = ((systemClock.monotonicMs() - startMs) / 1000).toFixed(0)
  const figures = `${(databaseBytes / 1e6).toFixed(1)} MB, ${cpuSeconds.toFixed(1)} s of PostgreSQL's CPU time`
  process.stdout.write(`${count} commits in ${seconds} s: ${figures}\n`)
}
