/**
 * Measures the store's growth: `npm run measure -- postgres-size [--commits 100000]`. Rewrites 400 documents of
 * 1 KB as fast as PostgreSQL commits, with its default autovacuum settings, and prints the size and the rows of the
 * tables after each twentieth.
 */
import { parseArgs } from 'node:util'
import { seededRandom } from '@ottla/base'
import { systemClock } from '@ottla/base/time'
import { committed } from '../../support/etcd-store.ts'
import { PostgresServer } from '../../support/postgres-process.ts'
import { openPostgres, postgresUrl } from '../../support/postgres-store.ts'

const DOCUMENTS = 400
const { values } = parseArgs({ options: { commits: { type: 'string', default: '100000' } } })
const commits = Number(values.commits)

await using server = await PostgresServer.start({ fsync: true })
const schema = await server.createSchema()
await using store = await openPostgres(postgresUrl(server.address, schema))
const liveRows = ['state', 'entries', 'revisions', 'changes'].map(
  (table) => `(SELECT count(*) FROM ${schema}.ottla_${table})`,
)
const FIGURES = `SELECT format('%s MB, %s live rows, %s dead rows', round(sum(pg_total_relation_size(relid)) / 1e6, 1),
  ${liveRows.join(' + ')}, sum(n_dead_tup)) AS figures FROM pg_stat_user_tables`
const random = seededRandom('size')
const startMs = systemClock.monotonicMs()
for (let count = 1; count <= commits; count++) {
  await committed(store, `documents/${count % DOCUMENTS}`, random.bytes(512).toString('hex'))
  if (count % Math.ceil(commits / 20) !== 0) continue
  const [row] = await server.sql(FIGURES)
  const seconds = ((systemClock.monotonicMs() - startMs) / 1000).toFixed(0)
  process.stdout.write(`${count} commits in ${seconds} s: ${row!['figures']}\n`)
}
