/** Tests the chart's check-upgrade.mts with the image's start script and real brokers. */
import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { dirname } from 'node:path'
import { test } from 'node:test'
import { CHART } from '../../chaos/kubernetes/release.ts'
import { BrokerCluster } from '../../support/broker-cluster.ts'
import { needs } from '../../support/debian.ts'
import { ON_EMPTY_DISK } from '../../support/empty-disk.ts'
import { reserveAddress } from '../../support/ports.ts'
import { OTTLA_OF_SOURCES, REPOSITORY, run, succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

const PASSED = 'The change may proceed.\n'
const FIVE_PODS = { 'release/brokers': '5', 'release/brokersPerPod': '1', 'release/minInSync': '2' }
const NO_CLUSTER = await reserveAddress()

/** `installed` has the files of the release's ConfigMaps. Resolves with the output. */
async function check(
  change: object,
  { installed = FIVE_PODS as object, setting = '', variables = {}, bootstrap = NO_CLUSTER } = {},
) {
  using mounts = new TempDirectory('check')
  for (const name of ['release', 'legacy']) mkdirSync(mounts.of('ottla', name), { recursive: true })
  for (const [path, text] of Object.entries(installed)) mounts.write(`ottla/${path}`, [text])
  const upgrade = {
    brokers: 5,
    brokersPerPod: 1,
    minInSync: 2,
    mounts: `${mounts.path}/`,
    issued: [],
    unmounted: [],
    ottla: 'ottla',
    ...change,
  }
  const env = {
    ...variables,
    PATH: `${dirname(OTTLA_OF_SOURCES)}:${process.env['PATH']}`,
    OTTLA_BOOTSTRAP: bootstrap,
    OTTLA_CONFIG: mounts.write('server.properties', [
      'listeners=PLAINTEXT://127.0.0.1:0',
      `log.dirs=${mounts.of('data')}`,
      setting,
    ]),
  }
  const args = [`${CHART}/files/check-upgrade.mts`, `${REPOSITORY}deploy/run`, JSON.stringify(upgrade)]
  const { exitCode, output, errors } = await run(process.execPath, args, { env })
  assert.equal(exitCode, String(output) === PASSED ? 0 : 1, errors)
  return String(output)
}

test('an upgrade that removes no broker passes while the cluster is down, unless a setting is invalid', async () => {
  assert.equal(await check({ brokers: 6, brokersPerPod: 2 }), PASSED)
  assert.match(await check({}, { setting: 'log.retention.hours=7d' }), /would not start.*log\.retention\.hours/s)
})

test('a missing file is tolerated only if an injector may give it to the brokers', async () => {
  const setting = `metadata.store=etcds://${NO_CLUSTER}?ca=${CHART}/missing`
  assert.match(await check({}, { setting }), /would not start.*missing/s)
  assert.equal(await check({ mayHaveInjector: true }, { setting }), PASSED)
  assert.match(await check({ mayHaveInjector: true }, { setting: `${setting}\nnum.partitions=x` }), /num\.partitions/)
})

test('a file on a claim that only the brokers mount does not reject the upgrade', async () => {
  const claim = `${CHART}/claim`
  const change = { unmounted: [claim] }
  const only = (protocol: string) =>
    `listener.security.protocol.map=PLAINTEXT:${protocol}\ninter.broker.listener.name=PLAINTEXT`
  const store = `metadata.store=etcds://${NO_CLUSTER}?ca=${claim}/ca.crt`
  const provider =
    'config.providers=d\nconfig.providers.d.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider'
  for (const options of [
    { setting: store },
    { setting: `${only('SSL')}\nssl.keystore.location=${claim}/keystore.jks\nssl.keystore.password=a` },
    { setting: `${provider}\nbroker.rack=\${d:${claim}:rack}` },
    { variables: { OTTLA_SECRETS: claim, KAFKA_SSL_KEY_CREDENTIALS: 'password' } },
  ])
    assert.equal(await check(change, options), PASSED)
  assert.match(await check({ unmounted: [`${CHART}/clai`] }, { setting: store }), /would not start.*ca\.crt/s)
  assert.match(await check(change, { setting: `${store}\nnum.partitions=x` }), /num\.partitions/)
})

test('the variables of the image are checked too', async () => {
  assert.match(await check({}, { variables: { KAFKA_LOG_RETENTION_HOURS: '7d' } }), /would not start.*7d/s)
})

test('before the installation, there is nothing to check', async () => {
  assert.equal(await check({ issued: ['client'] }, { installed: {} }), PASSED)
})

test('no broker is removed from a cluster that is down, also in a release of 0.6.0', async () => {
  const installed = Object.fromEntries([0, 1, 1000, 1001].map((id) => [`legacy/${id}.properties`, `node.id=${id}`]))
  const output = await check({ brokers: 1, minInSync: 1 }, { installed })
  assert.match(output, /^Cannot remove brokers 1, 1000, 1001, which may still have replicas/)
})

test('only the operator’s own setting may change the minimum of existing topics', async () => {
  const installed = { ...FIVE_PODS, 'release/brokers': '2', 'release/minInSync': '1' }
  assert.match(await check({}, { installed }), /would change from 1 to 2/)
  assert.equal(await check({ isMinInSyncSet: true }, { installed }), PASSED)
})

test(
  'a broker may be removed once it is drained, whether it is running, stopped or unregistered',
  await needs('etcd-server'),
  async () => {
    await using cluster = await BrokerCluster.start({ brokers: 3, wrapper: () => ON_EMPTY_DISK })
    const ottla = (line: string) => succeed(OTTLA_OF_SOURCES, [...line.split(' '), '-b', cluster.bootstrap])
    const lowerTo = (brokers: number) => check({ brokers }, { bootstrap: cluster.bootstrap })
    await ottla('topic create a b --partitions 3 --replication-factor 1')
    assert.match(await lowerTo(2), /replicas of 4 partitions.*ottla cluster drain 2 3 4 --execute/s)
    await cluster.broker(3).stop()
    assert.match(await lowerTo(3), /replicas of 2 partitions/)
    await cluster.restart(3)
    await ottla('cluster drain 2 3 --execute')
    await cluster.broker(3).stop()
    assert.equal(await lowerTo(2), PASSED)
  },
)
