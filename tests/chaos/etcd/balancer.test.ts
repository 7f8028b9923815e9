/** The balancer that `ottla start` hosts, in a cluster of real processes with an authorizer and an audit trail. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describeBalancer } from '@ottla/balance'
import { type StoredEvent, untilAudited } from '@ottla/broker/testing/audit-events.ts'
import { openClient } from '@ottla/client'
import { createTopics, describeTopics, incrementalAlterConfigs } from '@ottla/client/admin'
import { BrokerCluster } from '../../support/broker-cluster.ts'
import { needs } from '../../support/debian.ts'
import { ON_EMPTY_DISK } from '../../support/empty-disk.ts'
import { EtcdMember } from '../../support/etcd-process.ts'
import { reservePort } from '../../support/ports.ts'
import { OTTLA, succeed } from '../../support/processes.ts'
import { waitUntil } from '../../support/wait-until.ts'

const SETTINGS = [
  'audit.enable=true',
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users=User:ANONYMOUS',
  'balancer.broker.failure.ms=3000',
]

test(
  'the next controller heals a killed one, reports it, and a drain cordons its broker',
  await needs('etcd-server'),
  async () => {
    await using cluster = await BrokerCluster.start({
      brokers: 4,
      wrapper: () => ON_EMPTY_DISK,
      settings: SETTINGS,
      args: () => ['--http', '127.0.0.1:0'],
    })
    const lost = await cluster.controllerId()
    const others = cluster.ids.filter((id) => id !== lost)
    const { bootstrap } = cluster.broker(others[0]!)
    const ottla = async (line: string) =>
      `${(await succeed(OTTLA, [...line.split(' '), '--bootstrap', bootstrap])).output}`
    await using client = await openClient({ bootstrap })
    await createTopics(client, [{ name: 'orders', assignments: others.map((id) => [id, lost]) }])
    assert.match(await ottla('cluster balancer'), /^The balancer is off\. To turn it on/)
    const changes = [{ name: 'balancer.enable', operation: 'set', value: 'true' }] as const
    await incrementalAlterConfigs(client, [{ resource: { type: 'broker', name: '' }, changes }])
    await waitUntil('the balancer to start', async () => /Watching/.test((await describeBalancer(client))!.message))

    await cluster.broker(lost).kill()
    await waitUntil('the replacement', async () => {
      const [topic] = await describeTopics(client, ['orders'])
      return topic!.partitions.every(({ replicas, isr }) => isr.length === 2 && !replicas.includes(lost))
    })
    const isMove = (event: StoredEvent) => event.api?.operation === 'MovePartition'
    const event = (await untilAudited(client, (events) => events.some(isMove))).find(isMove)
    assert.match(
      JSON.stringify(event),
      new RegExp(`Service:balancer.*replaces failed broker ${lost}|replaces failed broker ${lost}.*Service:balancer`),
    )
    const { httpUrl } = cluster.broker(await cluster.controllerId())
    assert.match(await (await fetch(`${httpUrl}/metrics`)).text(), /^ottla_balancer_moves_total [1-9]/m)

    await ottla(`cluster drain ${others[2]} --execute`)
    assert.match(await ottla(`broker describe ${others[2]}`), /cordoned\.log\.dirs +\*/)
  },
)

test(
  'a broker whose services opened on hold runs the balancer, and audits them, after the recovery',
  await needs('etcd-server'),
  async () => {
    await using etcd = await EtcdMember.start()
    const address = `127.0.0.1:${await reservePort()}`
    let store = `etcd://${etcd.address}/first`
    const settings = [...SETTINGS, 'balancer.enable=true']
    await using cluster = await BrokerCluster.start({ brokers: 1, settings, store: () => store, listen: () => address })
    await cluster.broker(1).stop()
    store = `etcd://${etcd.address}/empty`
    const held = cluster.relaunch(1)
    await held.until('the console', () =>
      fetch(`http://${address}/`).then(
        ({ ok }) => ok,
        () => false,
      ),
    )
    await succeed(OTTLA, ['cluster', 'recover', store, '--execute'])
    await held.ready()
    await using client = await openClient({ bootstrap: address })
    await held.until('the balancer', async () => /Watching/.test((await describeBalancer(client))!.message))
    const change = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ schema: '"int"' }),
    }
    assert.equal((await fetch(`http://${address}/registry/subjects/counts-value/versions`, change)).status, 200)
    await untilAudited(client, (events) => JSON.stringify(events).includes('counts-value'))
  },
)
