/**
 * Manual scale test of a large cluster on a real etcd or PostgreSQL:
 * `npm run measure -- etcd-scale [--store etcd|postgres] [--brokers 20] [--partitions 10000] [--heavy 2000]`.
 * The brokers are full brokers, but run in this process, with in-memory logs and their own connections. They share one
 * core, so the results are worse than on separate machines. Prints a table.
 */
import assert from 'node:assert/strict'
import { parseArgs } from 'node:util'
import { endProcess } from '@ottla/base/process'
import { measuredEtcd, measuredPostgres } from './measured-store.ts'
import { ScaleFixture } from './scale-fixture.ts'
import { PhaseTable } from './scale-table.ts'

const { values } = parseArgs({
  options: {
    store: { type: 'string', default: 'etcd' },
    brokers: { type: 'string', default: '20' },
    partitions: { type: 'string', default: '10000' },
    heavy: { type: 'string', default: '2000' },
  },
})
const [brokers, partitions, heavy] = [values.brokers, values.partitions, values.heavy].map(Number) as [
  number,
  number,
  number,
]

assert.match(values.store, /^(etcd|postgres)$/)
const server = await (values.store === 'etcd' ? measuredEtcd() : measuredPostgres())
await using cluster = await ScaleFixture.start(brokers, server)
const table = new PhaseTable(cluster)
const first = brokers
await table.phase(`${brokers} brokers register`, () => cluster.startAll())
await table.phase(`${partitions} partitions of three replicas are created`, () =>
  cluster.createPartitions({ partitions, heavy: { id: first, partitions: heavy } }),
)
await table.phase('rest of ten seconds', () => cluster.rest(10_000))
const leads = cluster.ledBy(first)
await table.phase(`fail-over: the session of a broker that leads ${leads} ends`, () => cluster.failOver(first))
await table.phase('it comes back, until all are in sync', () => cluster.comeBack(first))
await table.phase('fail-over of the controller', () => cluster.failOverController())
await table.phase('all brokers stop and start', () => cluster.restartAll())
table.print()
// Exit explicitly, because the store clients of killed brokers are still running.
endProcess(0)
