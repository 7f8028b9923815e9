/**
 * etcd keeps serving without one of its three members, so only the brokers' probes can show that the next failure is an
 * outage.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BrokerCluster } from '../../support/broker-cluster.ts'
import { needs } from '../../support/debian.ts'
import { startEtcd } from '../../support/etcd-process.ts'
import { ottlaAt } from '../../support/ottla-command.ts'
import { waitUntil } from '../../support/wait-until.ts'

test(
  'a dead member is one warning, which can-stop repeats until the member is back',
  await needs('etcd-server'),
  async () => {
    await using etcd = await startEtcd(3)
    const store = () => `etcd://${etcd.members.map(({ address }) => address)}/ottla`
    await using cluster = await BrokerCluster.start({ brokers: 2, store })
    const ottla = ottlaAt(cluster.bootstrap)
    const canStop = () => ottla(['broker', 'can-stop', '1', '--wait', '1m'])
    const dead = etcd.members[2]!
    await dead.kill('SIGTERM')
    for (const id of cluster.ids) await cluster.broker(id).untilPrinted(/etcd\.member-down/)
    const problems: Record<string, string>[] = JSON.parse(await ottla(['top', '--json'])).problems
    assert.deepEqual(
      problems.filter(({ kind }) => kind === 'metadata-member').map(({ severity, subject }) => [severity, subject]),
      [['warning', `etcd member ${dead.address}`]],
    )
    assert.match(
      await canStop(),
      new RegExp(`^Yes.*\nWarning: The etcd member ${dead.address} is unreachable.*\n$`, 'm'),
    )
    await dead.restart()
    await waitUntil('the end of the warning', async () => !(await canStop()).includes('Warning'), { intervalMs: 500 })
  },
)
