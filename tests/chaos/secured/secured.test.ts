/**
 * Clients produce and consume continuously while a secured cluster's brokers are killed, and its certificates are
 * rotated to another CA. No acknowledged record may be lost, duplicated or reordered.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { CertificateAuthority } from '../../support/certificates.ts'
import { needs } from '../../support/debian.ts'
import { BROKER_IDS, SecurityFixture } from './security-fixture.ts'
import { SteadyLoad } from './steady-load.ts'

const VICTIM = 1
const RELOADED = /reloaded its certificates/

interface Authorities {
  readonly old: CertificateAuthority
  readonly next: CertificateAuthority
}

async function rotatesOneBroker(cluster: SecurityFixture, { old, next }: Authorities): Promise<void> {
  const trusted = [old, next]
  await using client = await cluster.openClient(trusted)
  await using load = await SteadyLoad.start(cluster, { client, trusted })
  await load.during(async () => {
    await cluster.brokers.broker(VICTIM).kill()
    await cluster.files.certify(`broker-${VICTIM}`, next)
    await cluster.brokers.restart(VICTIM)
  })
  assert.ok((await load.finish(client)) > 0)
}

async function rotatesEverything(cluster: SecurityFixture, { old, next }: Authorities, t: TestContext): Promise<void> {
  const { brokers, files } = cluster
  const both = [old, next]
  await using client = await cluster.openClient(both)
  await using load = await SteadyLoad.start(cluster, { client, trusted: both })
  const restartAll = async (by: 'kill' | 'stop'): Promise<void> => {
    for (const id of BROKER_IDS) {
      assert.equal((await brokers.broker(id)[by]()).exitCode, by === 'stop' ? 0 : null)
      await brokers.restart(id)
      await load.flows()
    }
  }
  // etcd loads its trust store only at startup. Its restart also makes the brokers reconnect.
  const trust = async (authorities: readonly CertificateAuthority[]): Promise<void> => {
    await untilReloaded(cluster, () => files.trust(authorities))
    await cluster.restartEtcd()
  }
  const certifyAll = async (): Promise<void> => {
    await untilReloaded(cluster, async () => {
      for (const id of BROKER_IDS) await files.certify(`broker-${id}`, next)
    })
    await files.certify('etcd', next)
  }
  const steps = {
    'each broker is killed': () => restartAll('kill'),
    'each broker is restarted': () => restartAll('stop'),
    'a second CA is trusted': () => trust(both),
    'all certificates are rotated to the second CA': certifyAll,
    'the first CA is no longer trusted': () => trust([next]),
  }
  for (const [name, act] of Object.entries(steps)) {
    const gaps = Object.entries(await load.during(act)).map(([kind, ms]) => `${kind} ${ms} ms`)
    t.diagnostic(`${name}: without an acknowledgement for ${gaps.join(', ')} at most`)
  }
  await using later = await cluster.openClient([next])
  await assert.rejects(cluster.openClient([old]), /not trusted/)
  assert.ok((await load.finish(later)) > 0)
}

/** Changes files, and waits for the running brokers to reload them. */
async function untilReloaded({ brokers }: SecurityFixture, change: () => Promise<void> | void): Promise<void> {
  const before = BROKER_IDS.map((id) => brokers.broker(id).logLines.length)
  await change()
  for (const [i, id] of BROKER_IDS.entries()) {
    let from = before[i]!
    for (let line = ''; !RELOADED.test(line);) [line = ''] = await brokers.broker(id).logLinesFrom(from++, 1)
  }
}

const event = IS_NIGHTLY
  ? 'each broker is killed and restarted, and the CA is replaced'
  : 'a broker is killed and restarts with a certificate from another CA'

test(`a secured cluster loses no records when ${event}`, {
  ...(await needs('etcd-server', 'openssl', 'python3-confluent-kafka')),
}, async (t) => {
  using old = await CertificateAuthority.make()
  using next = await CertificateAuthority.make()
  await using cluster = await SecurityFixture.start(old, IS_NIGHTLY ? [old] : [old, next])
  try {
    await (IS_NIGHTLY ? rotatesEverything : rotatesOneBroker)(cluster, { old, next }, t)
  } catch (error) {
    throw new Error(`The brokers' logs are\n${cluster.brokers.logs}`, { cause: error })
  }
})
