/** librdkafka logs in with each mechanism, in turns with and without TLS. run.ts tries everything with all clients, by hand. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { needs } from '../../support/debian.ts'
import { CONFLUENT } from './login-clients.ts'
import { nameOf, trialsOf, tryLogin } from './login-trial.ts'
import { type Mechanism, SaslFixture } from './sasl-fixture.ts'

const WITH_TLS: readonly Mechanism[] = ['SCRAM-SHA-256', 'OAUTHBEARER']

test('the right login is served, and a wrong one told and logged without its secret', {
  ...(await needs('python3-confluent-kafka', 'openssl')),
}, async (t) => {
  await using broker = await SaslFixture.start()
  const inTurns = trialsOf([CONFLUENT]).filter(({ mechanism, hasTls }) => hasTls === WITH_TLS.includes(mechanism))
  for (const trial of inTurns) {
    await t.test(nameOf(trial), async () => assert.deepEqual((await tryLogin(trial, broker)).faults, []))
  }
})
