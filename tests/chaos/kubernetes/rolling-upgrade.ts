/**
 * Upgrades the production example under load. One restarted broker is kept from catching up for a while, and the
 * rollout must wait for it. Ottla's client uses the bootstrap Service, and librdkafka uses the external listener.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { systemTimers } from '@ottla/base/time'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { STEADY_KINDS, SteadyClient } from '../hosts/steady-client.ts'
import { ZONES } from './control-plane.ts'
import { PARTITIONS, progress, verify } from './load.ts'
import type { Files } from './objects.ts'
import { PATIENCE, PRODUCTION, Release, THREE_BROKERS } from './release.ts'
import type { RunningPod } from './running-pod.ts'
import type { TestCluster } from './test-cluster.ts'

const PASSWORD = 'a,"b" $(c)\\d'
const LAG_MS = 30_000
const BOOTSTRAPS: Readonly<Record<string, string>> = {
  ottla: 'ottla.production.svc:9092',
  librdkafka: 'kafka-0.example.com:9094',
}
const TOPICS = Object.keys(BOOTSTRAPS).map((name) => ({ name, partitions: PARTITIONS }))
const VALUES = [
  THREE_BROKERS,
  PRODUCTION,
  `--set-json=apply.topics=${JSON.stringify(TOPICS)}`,
  '--set-json=apply.acls=[{"principal":"User:shop","allow":"all","topic":"*","group":"*"}]',
]

export async function rollingUpgrade(cluster: TestCluster): Promise<string> {
  await using release = await install(cluster)
  await using stack = new AsyncDisposableStack()
  const clients = await startClients(release, stack)
  const stops = watchStops(cluster)
  const old = cluster.pods('broker')
  // The new value for etcd restarts its members at the same time.
  const upgraded = release.deploy([...VALUES, '--set=image.tag=next,etcd.resources.requests.cpu=300m'])
  await Promise.all([upgraded, holdBackLastBroker(cluster, old)])
  assert.deepEqual(
    stops,
    [2, 1, 0].map((id) => `ottla-broker-${id}: 0 under-replicated, exit code 0`),
  )
  await progress(clients)
  await Promise.all(clients.map((client) => client.finish()))
  const results = []
  for (const client of clients) results.push(await verify(client, release))
  return results.join('; ')
}

async function install(cluster: TestCluster): Promise<Release> {
  const release = await Release.prepare(cluster, 'production')
  for (const name of ['admin', 'shop']) {
    const secret = { metadata: { name }, stringData: { password: `${PASSWORD}\n` } }
    await cluster.plane.call('POST /api/v1/namespaces/production/secrets', secret)
  }
  for (const id of [0, 1, 2]) cluster.externalNames.set(`kafka-${id}.example.com`, `ottla-external-${id}`)
  await release.deploy(VALUES)
  const { brokers } = JSON.parse(await release.ottla(['cluster', '--json']))
  const zones = cluster.pods('broker').map(({ pod }) => pod.spec.nodeName!.replace('node-', ''))
  assert.deepEqual(zones.toSorted(), ZONES)
  assert.deepEqual(
    brokers.map(({ rack }: { rack: string }) => rack),
    zones,
  )
  return release
}

async function startClients({ cluster }: Release, stack: AsyncDisposableStack): Promise<SteadyClient[]> {
  const secret = await cluster.plane.call<Files>('GET /api/v1/namespaces/production/secrets/ottla-client-tls')
  const credentials = stack.use(new TempDirectory('credentials')).of('shop.json')
  const ca = atob(secret!.data['ca.crt']!)
  writeFileSync(credentials, JSON.stringify({ ca, mechanism: 'SCRAM-SHA-256', username: 'shop', password: PASSWORD }))
  const clients = STEADY_KINDS.filter(({ name }) => name in BOOTSTRAPS).map((kind) => {
    const fixture = { bootstrap: BOOTSTRAPS[kind.name]!, topic: kind.name, partitions: PARTITIONS, credentials }
    return stack.use(new SteadyClient({ ...kind, command: [...cluster.outside.wrapper, ...kind.command] }, fixture))
  })
  await progress(clients)
  return clients
}

/** Records, for each broker that stops, how many partitions were under-replicated just before. */
function watchStops(cluster: TestCluster): string[] {
  const stops: string[] = []
  cluster.stopPod = async (running) => {
    if (!cluster.pods('broker').includes(running) || stops.length === 3) return await running.stop()
    const texts = await Promise.all(cluster.pods('broker').map((pod) => get(pod, '/metrics')))
    const count = texts.reduce(
      (sum, text) => sum + Number(/^ottla_under_replicated_partitions (\d+)/m.exec(text)?.[1]),
      0,
    )
    const code = await running.stop()
    stops.push(`${running.pod.metadata.name}: ${count} under-replicated, exit code ${code}`)
    return code
  }
  return stops
}

/** Cuts the first restarted broker off from its leaders, so that it is ready but cannot catch up. */
async function holdBackLastBroker(cluster: TestCluster, old: readonly RunningPod[]): Promise<void> {
  const newPod = () => cluster.pods('broker').find((pod) => !old.includes(pod))
  await waitUntil('a restart', () => newPod() !== undefined, { ...PATIENCE, intervalMs: 20 })
  const restarted = newPod()!
  const index = cluster.hosts.all.indexOf(restarted.host)
  cluster.hosts.drop(index, ['-A OUTPUT -p tcp --dport 9091 -j DROP'])
  await waitUntil('the restarted broker to serve', async () => (await get(restarted, '/ready')) === 'ready\n', PATIENCE)
  await systemTimers.sleep(LAG_MS)
  assert.match(await get(restarted, '/in-sync'), /out of sync/)
  assert.ok(old[0]!.isReady && old[1]!.isReady, 'The rollout waits')
  cluster.hosts.heal(index)
}

async function get({ host }: RunningPod, path: string): Promise<string> {
  return await fetch(`http://${host.address}:9644${path}`).then((response) => response.text(), String)
}
