/** What happens in a healthy cluster. None of it may fire an alert or log a warning. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { systemClock } from '@ottla/base/time'
import type { Client } from '@ottla/client'
import { alterGroupOffsets, createTopics, deleteGroups, deleteRecords } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { Child } from '../../support/child.ts'
import { succeed } from '../../support/processes.ts'
import { outlast, waitUntil } from '../../support/wait-until.ts'
import { IDS, type WatchedCluster } from './watched-cluster.ts'

export const HOUR_MS = 3_600_000
const PARTITIONS = [0, 1, 2, 3, 4, 5, 6, 7]

/** Creates the topics and the groups, and keeps a producer and a consumer running until the stack is disposed. */
export async function startApplications(
  cluster: WatchedCluster,
  client: Client,
  stack: AsyncDisposableStack,
): Promise<void> {
  const compacted = { 'cleanup.policy': 'compact', 'segment.ms': '2000', 'delete.retention.ms': '1000' }
  const topics = [{ name: 'orders' }, { name: 'archive' }, { name: 'payments' }, { name: 'state', configs: compacted }]
  await createTopics(
    client,
    topics.map((topic) => ({ ...topic, partitions: PARTITIONS.length, replicationFactor: 3 })),
  )
  const producer = stack.use(new Producer(client))
  // Old timestamps would make any record that is wrongly taken for a waiting one page at once.
  const old = () => ({ timestampMs: systemClock.wallMs() - HOUR_MS })
  for (const partition of PARTITIONS)
    for (let i = 0; i < 12; i++) await producer.send('archive', { partition, value: randomBytes(500_000) })
  // A new replica of these partitions starts below the log start offset.
  await deleteRecords(
    client,
    PARTITIONS.map((partition) => ({ topic: 'archive', partition, beforeOffset: 2 })),
  )
  await using till = new Producer(client, { transactionalId: 'till' })
  await till.transaction(async (one) => void (await one.send('payments', { partition: 0, value: 'paid', ...old() })))
  const aborted = till.transaction(async (one) => {
    await one.send('payments', { partition: 0, value: 'declined', ...old() })
    throw new Error('declined')
  })
  await assert.rejects(aborted, /declined/)
  await alterGroupOffsets(client, 'books', { offsets: [{ topic: 'payments', partition: 0, offset: 1 }] })
  await alterGroupOffsets(client, 'mails.retry-dead', { offsets: [{ topic: 'payments', partition: 0, offset: 0 }] })
  stack.use(
    new Child(['kcat', '-b', cluster.bootstrap, '-X', 'auto.offset.reset=earliest', '-G', 'shipping', 'orders'], {
      stdout: 'ignore',
    }),
  )
  let isRunning = true
  const writing = (async () => {
    for (let i = 0; isRunning; i++, await outlast(250)) {
      const sends = [
        producer.send('orders', { partition: i % PARTITIONS.length, value: `${i}`, ...old() }),
        producer.send('state', { key: `${i % 5}`, value: i % 2 === 0 ? null : 'x' }),
      ]
      await Promise.allSettled(sends)
    }
  })()
  stack.defer(async () => {
    isRunning = false
    await writing
  })
}

/** Broker 4 has joined the cluster after the topics were created. */
export async function liveOrdinarily(cluster: WatchedCluster, client: Client): Promise<void> {
  const [startMs, before] = [systemClock.monotonicMs(), new Set(cluster.logLines().map(({ line }) => line))]
  await cluster.ottla('broker', 'alter', '--set', 'balancer.enable=true')
  const moves = () => cluster.logLines().filter(({ event }) => event === 'balancer.move-started').length
  await waitUntil('the balancer to move replicas', () => moves() > 0, { intervalMs: 1000, timeoutMs: 300_000 })
  for (const group of ['visitor-1', 'visitor-2', 'visitor-3']) {
    await succeed('kcat', [
      '-b',
      cluster.bootstrap,
      '-X',
      'auto.offset.reset=earliest',
      '-q',
      '-e',
      '-G',
      group,
      'payments',
    ])
    await outlast(8_000)
    if (group !== 'visitor-3') await deleteGroups(client, [group])
  }
  for (const id of IDS) {
    await cluster.broker(id).stop()
    await cluster.start(id)
    await cluster.untilInSync(id)
  }
  // This is longer than any rule waits.
  await outlast(60_000)
  const seconds = (systemClock.monotonicMs() - startMs) / 1000
  const warnings = cluster.logLines().filter(({ level, line }) => level !== 'info' && !before.has(line))
  const fired = await cluster.fired(seconds)
  console.log(
    `Ordinary life for ${Math.round(seconds)} s: ${moves()} moves, 4 restarts, ${fired.length} alerts, ${warnings.length} warnings`,
  )
  console.log((await cluster.ottla('top', '--once')).split('\n')[0])
  await cluster.ottla('broker', 'alter', '--set', 'balancer.enable=false')
  assert.deepEqual([fired, warnings.map(({ id, line }) => `${id}: ${line}`)], [[], []])
}
