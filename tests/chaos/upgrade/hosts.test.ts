/**
 * Upgrades three hosts of the last release under load, rolls one back, and upgrades it again: on PostgreSQL, and with
 * several brokers on each host. Each host is a loopback address.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { BrokerCluster, untilIsr } from '../../support/broker-cluster.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { needs } from '../../support/debian.ts'
import { EtcdMember } from '../../support/etcd-process.ts'
import { PostgresServer } from '../../support/postgres-process.ts'
import { postgresUrl } from '../../support/postgres-store.ts'
import { OTTLA } from '../../support/processes.ts'
import { commandOf, type Release, releases } from '../../support/releases.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { Load } from '../etcd/load.ts'

const HOSTS = [1, 2, 3]
/** The number of records that each topic must acknowledge between two steps. */
const RECORDS = 20

interface Layout {
  readonly store: 'etcd' | 'PostgreSQL'
  readonly brokersPerHost: number
}

async function startStore(store: Layout['store'], stack: AsyncDisposableStack): Promise<string> {
  if (store === 'etcd') return `etcd://${stack.use(await EtcdMember.start()).address}/upgrade`
  const server = stack.use(await PostgresServer.start())
  return postgresUrl(server.address, await server.createSchema())
}

async function upgradesHosts({ commit }: Release, { store, brokersPerHost }: Layout): Promise<void> {
  await using stack = new AsyncDisposableStack()
  const [old, url] = [await commandOf(commit), await startStore(store, stack)]
  const cluster = stack.use(
    await BrokerCluster.start({
      brokers: HOSTS.length,
      ottla: old,
      store: () => url,
      listen: (host) => `127.0.0.${host}:0`,
      settings: [`brokers.per.host=${brokersPerHost}`],
    }),
  )
  const client = stack.use(await openClient({ bootstrap: cluster.bootstrap }))
  // Each broker has a replica: the topic `t0` is on the first broker of each host, and `t1` on the second.
  const topics = Array.from({ length: brokersPerHost }, (_, index) => ({
    name: `t${index}`,
    assignments: [HOSTS.map((host) => 1000 * index + host)],
    configs: { 'min.insync.replicas': '2' },
  }))
  for (const { error } of await createTopics(client, topics)) assert.equal(error, null)
  const loads = topics.map(({ name }) => stack.use(new Load(client, name)))
  const more = () => Promise.all(loads.map((load) => load.more(RECORDS)))
  const become = async (host: number, ottla: string, by: 'stop' | 'kill'): Promise<void> => {
    await more()
    assert.equal((await cluster.broker(host)[by]()).exitCode, by === 'stop' ? 0 : null)
    await more()
    await cluster.restart(host, { ottla })
    for (const { name, assignments } of topics) await untilIsr(client, name, assignments[0]!)
    // The controller, of either version, must write metadata that the brokers of both versions can read.
    const name = `created-${loads[0]!.acknowledged.length}`
    const assignments = topics.flatMap((topic) => topic.assignments)
    assert.equal((await createTopics(client, [{ name, assignments }]))[0]?.error, null)
  }
  try {
    await become(1, OTTLA, 'stop')
    await become(2, OTTLA, 'kill')
    await become(1, old, 'kill')
    await become(3, OTTLA, 'stop')
    await become(1, OTTLA, 'kill')
    await more()
    for (const [index, load] of loads.entries()) {
      await load.stop()
      assert.deepEqual(await readValues(client, topics[index]!.name), load.acknowledged)
    }
  } catch (error) {
    throw new Error(`The brokers' logs are\n${cluster.logs}`, { cause: error })
  }
}

/** With `--brokers`, the supervisor owns an embedded store, so all brokers change their version at once. */
async function upgradesLocalCluster({ commit }: Release): Promise<void> {
  using directory = new TempDirectory('upgrade-brokers')
  const old = await commandOf(commit)
  const acknowledged: string[] = []
  for (const ottla of [old, OTTLA, old, OTTLA]) {
    await using brokers = await BrokerProcess.start({ ottla, dataDir: directory.path, args: ['--brokers', '2'] })
    await using client = await openClient({ bootstrap: brokers.output.match(/kafka:\/\/(\S+)/)![1]! })
    if (acknowledged.length === 0) await createTopics(client, [{ name: 't', assignments: [[1, 2]] }])
    await using load = new Load(client, 't')
    await load.more(RECORDS)
    await load.stop()
    acknowledged.push(...load.acknowledged)
    assert.deepEqual(await readValues(client, 't'), acknowledged)
    await brokers.kill()
  }
}

const NEEDS = { etcd: await needs('etcd-server'), PostgreSQL: await needs('postgresql') }
const LAYOUTS: readonly Layout[] = [
  { store: 'PostgreSQL', brokersPerHost: 1 },
  { store: 'PostgreSQL', brokersPerHost: 2 },
  { store: 'etcd', brokersPerHost: 2 },
]

const release = releases().at(-1)!

for (const layout of LAYOUTS) {
  const hosts = `hosts of ${release.name} on ${layout.store} with brokers.per.host=${layout.brokersPerHost}`
  test(`${hosts} lose nothing in an upgrade and a rollback`, NEEDS[layout.store], () => upgradesHosts(release, layout))
}
test(`--brokers 2 of ${release.name} loses nothing when it is killed, upgraded and rolled back`, () =>
  upgradesLocalCluster(release))
