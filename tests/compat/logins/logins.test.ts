/**
 * librdkafka authenticates with each mechanism, alternately with and without TLS. The manual run.ts covers all
 * combinations and clients.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { needs } from '../../support/debian.ts'
import { CONFLUENT } from './login-clients.ts'
import { nameOf, runTrial, trialsOf } from './login-trial.ts'
import { type Mechanism, SaslFixture } from './sasl-fixture.ts'

const WITH_TLS: readonly Mechanism[] = ['SCRAM-SHA-256', 'OAUTHBEARER']

test('valid credentials are accepted, and authentication failures are reported to the client and logged without secrets', {
  ...(await needs('python3-confluent-kafka', 'openssl')),
}, async (t) => {
  await using broker = await SaslFixture.start()
  const inTurns = trialsOf([CONFLUENT]).filter(({ mechanism, hasTls }) => hasTls === WITH_TLS.includes(mechanism))
  for (const trial of inTurns) {
    await t.test(nameOf(trial), async () => assert.deepEqual((await runTrial(trial, broker)).faults, []))
  }
})
