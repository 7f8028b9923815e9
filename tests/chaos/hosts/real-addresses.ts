/**
 * One case for each decision that differs between a loopback address and a real one, because most tests run on
 * 127.0.0.1 and never take the other path. The argument names the case. The program must run in a network namespace
 * that has `ADDRESSES`, so its ports can be fixed.
 */
import assert from 'node:assert/strict'
import { openClient } from '@ottla/client'
import { createTopics, describeTopics, incrementalAlterConfigs } from '@ottla/client/admin'
import { Kafka } from '@ottla/client/kafka'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { BrokerCluster } from '../../support/broker-cluster.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { EtcdMember } from '../../support/etcd-process.ts'
import { sendHttp } from '../../support/http-call.ts'
import { PostgresServer } from '../../support/postgres-process.ts'
import { postgresUrl } from '../../support/postgres-store.ts'
import { OTTLA } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'

/** These addresses are reserved for documentation. */
export const ADDRESSES = ['192.0.2.1', '192.0.2.2', '192.0.2.3']
const REMOTE = '192.0.2.1:9092'
const LOCAL = '127.0.0.1:9092'
const ownHost = (id: number): string => `${ADDRESSES[id - 1]}:9092`
const REPLICAS = [
  [1, 3],
  [3, 1],
  [2, 3],
  [3, 2],
]

interface SiteStore {
  readonly url: string
  readonly stop: () => Promise<void>
  readonly start: () => Promise<void>
}

export const CASES: Record<string, () => Promise<void>> = {
  'after a power failure with etcd, a host that stays down keeps no partition offline': async () => {
    await using etcd = await EtcdMember.start()
    await losePower({ url: `etcd://${etcd.address}/site`, stop: () => etcd.kill(), start: () => etcd.restart() })
  },

  'after a power failure with PostgreSQL, a host that stays down keeps no partition offline': async () => {
    await using server = await PostgresServer.start()
    const url = postgresUrl(server.address, await server.createSchema())
    await losePower({ url, stop: () => server.crash(), start: () => server.launch() })
  },

  'a killed broker in a container does not wait for any old session': async () => {
    // Each process gets new process ids and a new /proc. The sessions would outlast the test.
    const container = ['unshare', '--pid', '--mount-proc', '--kill-child']
    const settings = ['broker.session.timeout.ms=3600000']
    await using cluster = await BrokerCluster.start({ brokers: 2, listen: ownHost, wrapper: () => container, settings })
    const controllerId = await cluster.controllerId()
    await cluster.broker(cluster.ids.find((id) => id !== controllerId)!).kill()
    await cluster.broker(controllerId).kill()
    await cluster.restart(controllerId)
    assert.match(cluster.broker(controllerId).errors, /session\.predecessor-revoked/)
  },

  'the replicas of a partition are on different hosts': async () => {
    const listen = (id: number): string => (id === 3 ? ownHost(2) : `${ADDRESSES[0]}:${9091 + id}`)
    await using cluster = await BrokerCluster.start({ brokers: 3, listen })
    await using client = await openClient({ bootstrap: cluster.bootstrap })
    await createTopics(client, [{ name: 't', partitions: 6, replicationFactor: 2 }])
    const { partitions } = (await cluster.image()).topicsByName.get('t')!
    assert.equal(partitions.filter(({ replicas }) => replicas.includes(3)).length, 6)
  },

  'a broker on all addresses warns that it advertises localhost, and opens its console only to local callers':
    async () => {
      await using broker = await standalone('listeners=PLAINTEXT://:9092')
      assert.match(broker.errors, /Remote clients cannot reach this broker at the advertised host localhost/)
      assert.equal((await sendHttp(`http://${LOCAL}/`)).status, 200)
      const { status, text } = await sendHttp(`http://${REMOTE}/`)
      assert.equal(status, 403)
      assert.match(text, /requires authentication for remote access/)
    },

  'the registry accepts any host name at a real address, but not at a loopback address': async () => {
    const listeners = `listeners=OUT://${REMOTE},IN://127.0.0.1:9093`
    const names = ['listener.security.protocol.map=OUT:PLAINTEXT,IN:PLAINTEXT', 'inter.broker.listener.name=IN']
    await using _broker = await standalone(listeners, ...names)
    const statusAt = async (address: string): Promise<number> =>
      (await sendHttp(`http://${address}/registry/subjects`, { headers: { host: 'kafka.example.com' } })).status
    assert.deepEqual([await statusAt(REMOTE), await statusAt('127.0.0.1:9093')], [200, 403])
  },

  'without TLS, the client sends its SCRAM password to the registry only at a loopback address': async () => {
    process.env['OTTLA_ADD_SCRAM'] = 'SCRAM-SHA-256=[name=shop,password=secret]'
    await using _broker = await standalone(
      'listeners=SASL_PLAINTEXT://:9092',
      `advertised.listeners=SASL_PLAINTEXT://${REMOTE}`,
      'sasl.enabled.mechanisms=SCRAM-SHA-256',
      'inter.broker.listener.name=SASL_PLAINTEXT',
    )
    const encodeAt = async (brokers: string): Promise<unknown> => {
      await using kafka = new Kafka({
        brokers,
        sasl: { mechanism: 'SCRAM-SHA-256', username: 'shop', password: 'secret' },
      })
      return await (await kafka.registry())
        .avro({ type: 'string' })
        .encode('a', { topic: 't', part: 'value', headers: [] })
    }
    await encodeAt(LOCAL)
    await assert.rejects(encodeAt(REMOTE), /only over TLS or to the local machine/)
  },

  'a broker at a real address rejects a new listener that would advertise localhost': async () => {
    const protocols = 'listener.security.protocol.map=PLAINTEXT:PLAINTEXT,NEW:PLAINTEXT'
    await using _broker = await standalone(`listeners=PLAINTEXT://${REMOTE}`, 'node.id=1', protocols)
    await using client = await openClient({ bootstrap: REMOTE })
    const changes = [{ name: 'listeners', operation: 'set', value: `PLAINTEXT://${REMOTE},NEW://:9093` }] as const
    const [outcome] = await incrementalAlterConfigs(client, [{ resource: { type: 'broker', name: '1' }, changes }])
    assert.match(`${outcome!.error}`, /Cannot add listener NEW: it would advertise localhost/)
  },

  'a broker does not fetch the keys of an identity provider from a real address without TLS': async () => {
    const starting = standalone(
      `listeners=SASL_PLAINTEXT://${REMOTE}`,
      'inter.broker.listener.name=SASL_PLAINTEXT',
      'sasl.enabled.mechanisms=OAUTHBEARER',
      'sasl.oauthbearer.expected.audience=kafka',
      'sasl.oauthbearer.expected.issuer=shop',
      `sasl.oauthbearer.jwks.endpoint.url=http://${ADDRESSES[1]}/keys`,
    )
    await assert.rejects(starting, /plaintext http to 192\.0\.2\.2 is insecure/)
  },
}

async function standalone(...settings: string[]): Promise<BrokerProcess> {
  const broker = BrokerProcess.of([OTTLA, 'start', '--memory', ...settings.flatMap((one) => ['--set', one])])
  await broker.ready()
  return broker
}

/** Three hosts and their store lose power. The controller and one other host boot again. */
async function losePower(store: SiteStore): Promise<void> {
  using directory = new TempDirectory('boots')
  const boot = (name: string): string => directory.write('boot_id', [name])
  const mount = `mount --bind ${boot('first')} /proc/sys/kernel/random/boot_id && exec "$@"`
  await using cluster = await BrokerCluster.start({
    brokers: 1,
    store: () => store.url,
    listen: ownHost,
    wrapper: () => ['unshare', '--mount', 'sh', '-c', mount, '-'],
    settings: ['unclean.recovery.timeout.ms=1000'],
  })
  await Promise.all([cluster.add(2), cluster.add(3)])
  await storeOneRecordEach()
  // A host without power does not refuse connections.
  cluster.broker(3).signal('SIGSTOP')
  await Promise.all([store.stop(), cluster.broker(1).kill(), cluster.broker(2).kill()])
  boot('second')
  await Promise.all([cluster.restart(1), cluster.restart(2), store.start()])
  await using client = await openClient({ bootstrap: REMOTE })
  await waitUntil('a live leader for each partition', async () => {
    const [topic] = await describeTopics(client, ['t'])
    return topic!.partitions.every(({ leader }) => leader === 1 || leader === 2)
  })
  await waitUntil('all records', async () => (await readValues(client, 't')).join() === '0,1,2,3')
}

async function storeOneRecordEach(): Promise<void> {
  await using client = await openClient({ bootstrap: REMOTE })
  await createTopics(client, [{ name: 't', assignments: REPLICAS }])
  await using producer = new Producer(client)
  await Promise.all(REPLICAS.map((_, partition) => producer.send('t', { partition, value: `${partition}` })))
}

if (import.meta.main) await CASES[process.argv[2]!]!()
