/**
 * Installs and upgrades the chart's smaller variants and the plain manifests, and checks the values that the chart must
 * reject.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { manifests } from './manifests.ts'
import type { Files } from './objects.ts'
import { CHART, json, PATIENCE, Release, THREE_BROKERS } from './release.ts'
import type { TestCluster } from './test-cluster.ts'

export async function oneBroker(cluster: TestCluster): Promise<string> {
  await using release = await Release.prepare(cluster, 'one')
  await release.deploy([json('apply.topics', [{ name: 'kept' }, { name: 'pruned' }])])
  await release.ottla(['produce', 'kept'], 'first\n')
  const rack = 'é "a": #b\\n'
  const settings = json('settings', { 'log.retention.ms': 6_048_000_000, 'broker.rack': rack })
  await release.deploy([settings, json('apply', { topics: [{ name: 'kept' }], prune: ['topics'] })])
  assert.equal(await release.ottla(['consume', 'kept']), 'first\n')
  assert.doesNotMatch(await release.ottla(['topic', 'list']), /pruned/)
  const described = await release.ottla(['broker', 'describe', '0', '--json'])
  for (const value of ['6048000000', rack]) assert.ok(described.includes(JSON.stringify(value)), described)
  const grown = await cluster.plane.attempt('helm', release.helm([THREE_BROKERS]))
  assert.match(grown.errors, /Cannot change the metadata store or TLS/)
  return ''
}

export async function withoutTls(cluster: TestCluster): Promise<string> {
  await using release = await Release.prepare(cluster, 'plain')
  const brokers = [0, 1, 2, 3].map((id) => ({ host: '192.0.2.1', port: 30_090 + id }))
  const values = [
    '--set=etcd.enabled=true,onePerNode=false',
    json('external', { enabled: true, type: 'NodePort', allowAnonymous: true, brokers }),
  ]
  await release.deploy([...values, '--set=brokers=3'])
  await release.ottla(['produce', 't'], 'first\n')
  const before = cluster.pods('broker')
  await release.deploy([...values, '--set=brokers=4'])
  assert.ok(
    before.every((pod) => cluster.pods('broker').includes(pod)),
    'A new broker restarts no other',
  )
  await release.ottla(['topic', 'create', 'wide', '--replication-factor', '4'])
  assert.equal(await release.ottla(['consume', 't']), 'first\n')
  return ''
}

export async function existingSecrets(cluster: TestCluster): Promise<string> {
  using directory = new TempDirectory('secrets')
  await using release = await Release.prepare(cluster, 'secrets')
  const { plane } = cluster
  const values = [
    THREE_BROKERS,
    '--set=brokers=1,brokersPerPod=2',
    json('apply.topics', [{ name: 't', replicationFactor: 2 }]),
  ]
  // The chart's own Certificates provide the keys, which are copied into Secrets with only the standard entries.
  const template = ['template', 'ottla', CHART, '--namespace=secrets', '--show-only=templates/certificates.yaml']
  const certificates = directory.write('certificates.yaml', [await plane.succeed('helm', [...template, ...values])])
  await plane.succeed('kubectl', ['create', '--filename', certificates])
  const secrets = { client: 'own-client', internal: 'own-internal', etcd: 'own-etcd' }
  for (const [role, name] of Object.entries(secrets)) {
    const issued = () => plane.call<Files>(`GET /api/v1/namespaces/secrets/secrets/ottla-${role}-tls`)
    await waitUntil(`the certificate ${role}`, async () => (await issued()) !== null, PATIENCE)
    const keys = ['tls.crt', 'tls.key', ...(role === 'client' ? [] : ['ca.crt'])]
    const data = Object.fromEntries(Object.entries((await issued())!.data).filter(([key]) => keys.includes(key)))
    await plane.call('POST /api/v1/namespaces/secrets/secrets', { metadata: { name }, type: 'kubernetes.io/tls', data })
  }
  await release.deploy([...values, json('tls.secrets', secrets)])
  await release.ottla(['produce', 't'], 'first\n')
  assert.equal(await release.ottla(['consume', 't']), 'first\n')
  return ''
}

export async function plainManifests(cluster: TestCluster): Promise<string> {
  for (const [path, text] of await manifests()) {
    assert.equal(readFileSync(path, 'utf8'), text, `${path} is out of date: run npm run record -- chart-manifests`)
  }
  await using release = await Release.prepare(cluster, 'ottla')
  for (const path of (await manifests()).keys()) {
    await cluster.plane.succeed('kubectl', ['apply', '--validate=strict', '--filename', path])
    await release.rolledOut()
    await release.ottla(['produce', 't'], 'first\n')
    assert.equal(await release.ottla(['consume', 't']), 'first\n')
  }
  return ''
}

export async function rejectedValues(cluster: TestCluster): Promise<string> {
  await using release = await Release.prepare(cluster, 'rejected')
  const external = (fields: object) => json('external', { enabled: true, allowAnonymous: true, ...fields })
  const cases: [value: string, message: RegExp][] = [
    ['--set=broker=3', /broker.*not allowed/],
    ['--set=brokers=0', /brokers.*minimum/],
    ['--set=brokers=3', /need a metadata store/],
    ['--set=brokersPerPod=2', /need a metadata store/],
    ['--set=tls.secrets.client=a', /needs tls.enabled/],
    ['--set=tls.enabled=true,tls.secrets.client=a,tls.issuerRef.name=b', /either an issuerRef/],
    ['--set=tls.enabled=true,etcd.enabled=true,tls.secrets.internal=a', /the same CA/],
    ['--set=serviceAccountName=a,serviceAccountAnnotations.b=c', /existing ServiceAccount/],
    ['--set=fullnameOverride=a.b', /fullnameOverride.*pattern/],
    ['--set=etcd.enabled=true,etcd.url=etcd://h', /either/],
    ['--set=etcd.enabled=true,postgresql.urlSecret.name=store,postgresql.urlSecret.key=url', /either/],
    ['--set=sasl.enabled=true', /need tls.enabled/],
    ['--set=external.enabled=true', /admit everybody/],
    [external({}), /an address for each/],
    [external({ type: 'NodePort', brokers: [{ host: 'a' }] }), /needs a port/],
    [external({ brokers: [{ host: 'a' }, { host: 'a' }] }), /its own host or port/],
    [external({ brokers: [{ host: 'a:9094' }] }), /host.*pattern/],
    [json('settings', { listeners: 'PLAINTEXT://:1' }), /Cannot use settings.listeners/],
    [json('settings', { 'log.retention.ms': 2 ** 63 }), /maximum/],
    [json('apply', { prune: ['topics'] }), /apply.topics is not set/],
    [json('apply.users', [{ name: 'a' }]), /need sasl.enabled/],
    [json('apply.users', [{ name: 'a', password: 'b' }]), /password.*not allowed/],
  ]
  for (const [value, message] of cases)
    assert.match((await cluster.plane.attempt('helm', release.helm([value]))).errors, message)
  return `${cases.length} cases`
}
