/** A short version of run.ts: one broker is killed, and restarts with a certificate from another CA. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CertificateAuthority } from '../../support/certificates.ts'
import { needs } from '../../support/debian.ts'
import { SecurityFixture } from './security-fixture.ts'
import { SteadyLoad } from './steady-load.ts'

const VICTIM = 1

test('a secured cluster loses no records when a broker is killed and restarts with a certificate from another CA', {
  ...(await needs('etcd-server', 'openssl', 'python3-confluent-kafka')),
}, async () => {
  using old = await CertificateAuthority.make()
  using next = await CertificateAuthority.make()
  const trusted = [old, next]
  await using cluster = await SecurityFixture.start(old, trusted)
  try {
    await using client = await cluster.openClient(trusted)
    await using load = await SteadyLoad.start(cluster, { client, trusted })
    await load.during(async () => {
      await cluster.brokers.broker(VICTIM).kill()
      await cluster.files.certify(`broker-${VICTIM}`, next)
      await cluster.brokers.restart(VICTIM)
    })
    assert.ok((await load.finish(client)) > 0)
  } catch (error) {
    throw new Error(`The brokers' logs are\n${cluster.brokers.logs}`, { cause: error })
  }
})
