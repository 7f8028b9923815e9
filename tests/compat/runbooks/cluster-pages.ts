/** The runbooks that need a cluster on etcd. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { alterPartitionReassignments } from '@ottla/client/admin'
import { BrokerCluster } from '../../support/broker-cluster.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { EtcdMember } from '../../support/etcd-process.ts'
import type { ManualPage } from '../../support/manual-page.ts'
import { leaveTransactionOpen } from '../../support/open-transaction.ts'
import { waitUntil } from '../../support/wait-until.ts'
import {
  createTopic,
  maskEach,
  produce,
  SEGMENT_RECORD,
  SMALL_SEGMENTS,
  STEADY,
  setArguments,
  startBroker,
  startCluster,
  untilLogged,
  untilSettled,
  withClient,
} from './states.ts'

const HOUR_MS = 3_600_000
const RECOVERED = /^The cluster continues in timeline 1\./m
const ORDERS = {
  name: 'orders',
  assignments: [
    [1, 2, 3],
    [2, 3, 1],
    [3, 1, 2],
  ],
}

export async function clusters(page: ManualPage): Promise<void> {
  await using etcd = await EtcdMember.start()
  await using cluster = await startCluster(page, etcd)
  // The partitions differ in size, so that the plans do not depend on how ties are broken.
  const records = [0, 1, 2, 3].map((partition) => ({ partition, value: 'x'.repeat(900_000 - partition * 30_000) }))
  await createTopic(cluster.broker(1), { name: 'orders', assignments: [[1], [2], [3], [1]] }, records)
  const step = async (part: string, isSettled?: Parameters<typeof untilSettled>[1]): Promise<void> => {
    await untilSettled(cluster, isSettled)
    await page.run(part)
  }
  await step('ottla cluster\n')
  await step('--replication-factor')
  await step('cluster restart', ({ isr }) => isr.length === 3)
  await step('can-stop')
  await cluster.broker(3).stop()
  await untilSettled(cluster)
  await cluster.restart(3)
  await step('elect-leaders')
  await cluster.add(4)
  await step('cluster plan')
  for (const part of ['cluster balance', 'cluster drain']) {
    await untilSettled(cluster)
    assert.match(await page.shell(page.take('sh', part)), /^All 3 moves are done/m)
  }
  await cluster.broker(4).stop()

  await createTopic(cluster.broker(1), { name: 'payments', assignments: [[1, 2]] })
  await step('cluster reassign')
  await untilSettled(cluster, ({ topic, replicas }) => topic !== 'payments' || `${replicas}` === '2,3')
  const blocked = [{ topic: 'payments', partition: 0, replicas: [2, 4] }]
  await withClient(cluster.broker(1), (client) => alterPartitionReassignments(client, blocked))
  await step('moves --cancel', ({ topic, replicas }) => topic !== 'payments' || replicas.includes(4))
  await step('unregister', ({ replicas }) => !replicas.includes(4))
}

export async function troubleshooting(page: ManualPage): Promise<void> {
  await failedBrokers(page)
  const settings = [SMALL_SEGMENTS, 'log.retention.ms=-1', 'transaction.partition.verification.enable=false']
  await using broker = await startBroker(page, { settings })
  const old = { ...SEGMENT_RECORD, timestampMs: Date.parse('2025-12-01T00:00Z') }
  await createTopic(broker, { name: 'orders' }, [old, old, SEGMENT_RECORD, SEGMENT_RECORD])
  await page.shell('ottla group reset-offsets billing --topic orders --to 3 --execute')
  for (const part of ['export-offsets', '--from-file', 'delete-records']) await page.run(part)
  await withClient(broker, async ({ connections }) =>
    leaveTransactionOpen(await connections.to(1, 'main'), { topic: 'orders', partition: 0, ageMs: HOUR_MS }),
  )
  maskEach(page, /(?<=TIME )\d+$/g)
  await page.run('find-hanging')
  await page.run('transaction abort')
}

/** Broker 3 stops. Then broker 2 gets a record that broker 3 lacks, and is lost. */
async function failedBrokers(page: ManualPage): Promise<void> {
  await using etcd = await EtcdMember.start()
  await using cluster = await startCluster(page, etcd)
  await createTopic(cluster.broker(1), ORDERS)
  const record = { partition: 0, value: 'paid' }
  await createTopic(cluster.broker(1), { name: 'payments', assignments: [[2, 3]] }, [record, record])
  await untilSettled(cluster)
  await cluster.broker(3).stop()
  await untilSettled(cluster)
  await page.run('--under-replicated')
  await produce(cluster.broker(1), 'payments', [record])
  await cluster.broker(2).stop()
  await cluster.restart(3)
  await untilSettled(cluster, ({ topic, leader, isr }) => (topic === 'payments' ? leader < 0 : isr.length === 2))
  await page.run('--without-leader')
  await page.run('--unclean')
}

export async function etcd(page: ManualPage): Promise<void> {
  await using member = await EtcdMember.start()
  await using standalone = await startBroker(page)
  await createTopic(standalone, { name: 'orders', partitions: 2 })
  await standalone.stop()
  const store = `etcd://${member.address}/ottla`
  page.env['METADATA_STORE'] = store
  const args = setArguments([`metadata.store=${store}`, ...STEADY])
  await using first = BrokerProcess.launch({ dataDir: page.directory.of('data'), args })
  await untilLogged(first, 'cluster.on-hold')
  assert.match(await page.shell('ottla cluster recover "$METADATA_STORE" --execute'), RECOVERED)
  await first.ready()
  page.env['OTTLA_BOOTSTRAP'] = first.bootstrap
  await using others = await BrokerCluster.start({ brokers: 0, store: () => store, settings: STEADY })
  await Promise.all([others.add(2), others.add(3)])
  for (const broker of [first, others.broker(2), others.broker(3)])
    await waitUntil('three brokers', () =>
      withClient(broker, async ({ connections }) => connections.brokers.size === 3),
    )
  await page.run('--replication-factor')
}

export async function recoverMetadata(page: ManualPage): Promise<void> {
  await using etcd = await EtcdMember.start()
  await using cluster = await startCluster(page, etcd)
  await createTopic(cluster.broker(1), ORDERS, [{ partition: 0, value: 'paid' }])
  await untilSettled(cluster)
  await etcd.kill()
  rmSync(`${etcd.dataDirectory}/member`, { recursive: true })
  await etcd.restart()
  for (const id of cluster.ids) await untilLogged(cluster.broker(id), 'cluster.on-hold')
  maskRecovery(page)
  await page.run('cluster recover')
  assert.match(await page.shell(page.take('sh', '--execute')), RECOVERED)
  await untilSettled(cluster, ({ leader, isr }) => leader >= 0 && isr.length === 3)
  await page.run('--without-leader')
}

/**
 * The number of changes depends on how the controller has batched them, and any broker may be the first to notice the
 * loss.
 */
function maskRecovery(page: ManualPage): void {
  page.omit(/^Waiting for (a )?broker/)
  maskEach(page, /(?<=, change |disk of broker |copy of broker )\d+/g)
}
