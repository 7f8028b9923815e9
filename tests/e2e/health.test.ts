/**
 * A broker of `ottla start` exports the judgement of `ottla top`, although no user may do anything without credentials.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { test } from 'node:test'
import { issued } from '@ottla/base/testing/certificates.ts'
import { systemClock } from '@ottla/base/time'
import { openClient } from '@ottla/client'
import { alterGroupOffsets, createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { BrokerProcess } from '../support/broker-process.ts'
import { ottlaAt } from '../support/ottla-command.ts'
import { reservePort } from '../support/ports.ts'
import { TempDirectory } from '../support/temp-directory.ts'
import { waitUntil } from '../support/wait-until.ts'

const SETTINGS = [
  'listeners=SASL_PLAINTEXT://127.0.0.1:0',
  'inter.broker.listener.name=SASL_PLAINTEXT',
  'sasl.enabled.mechanisms=SCRAM-SHA-256',
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users=User:admin',
  'offsets.topic.num.partitions=1',
]

test("a stopped group's problem and age are in the metrics after a restart", async () => {
  using directory = new TempDirectory('health')
  const user = ['--add-scram', directory.write('users', ['SCRAM-SHA-256=[name=admin,password=secret]'])]
  const args = ['--http', '127.0.0.1:0', ...user, ...SETTINGS.flatMap((one) => ['--set', one])]
  const start = () => BrokerProcess.start({ dataDir: directory.of('data'), listen: null, args })
  {
    await using broker = await start()
    const sasl = { mechanism: 'SCRAM-SHA-256', username: 'admin', password: 'secret' } as const
    await using client = await openClient({ bootstrap: broker.bootstrap, sasl })
    await createTopics(client, [{ name: 'orders', partitions: 1 }])
    await using producer = new Producer(client)
    await producer.send('orders', { value: 'v', timestampMs: systemClock.wallMs() - 3_600_000 })
    await alterGroupOffsets(client, 'billing', { offsets: [{ topic: 'orders', partition: 0, offset: 0 }] })
  }
  await using broker = await start()
  const metrics = await waitUntil('the judgement', async () => {
    const text = await (await fetch(`${broker.httpUrl}/metrics`)).text()
    return text.includes('ottla_group_stuck{')
      ? { found: text }
      : { missing: `${text.match(/^ottla_(health|group).*/gm)}` }
  })
  assert.match(metrics, /^ottla_problem\{kind="group-stuck",severity="error",subject="billing"\} 1$/m)
  assert.match(metrics, /^ottla_group_lag_seconds\{consumergroup="billing"\} 3[6-9]\d\d$/m)
  assert.match(metrics, /^ottla_health_unknown\{part="cluster"\} 0$/m)
})

test("the expiry of an identity provider's CA is announced", async () => {
  using directory = new TempDirectory('health')
  const port = await reservePort()
  await using _provider = createServer((socket) => socket.destroy()).listen(port, '127.0.0.1')
  const ca = directory.write('ca.pem', [issued('provider-ca', { ca: true, days: 20 }).chain])
  const settings = [
    'listeners=PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0',
    'sasl.enabled.mechanisms=OAUTHBEARER',
    'sasl.oauthbearer.expected.audience=ottla',
    'sasl.oauthbearer.expected.issuer=provider',
    `sasl.oauthbearer.jwks.endpoint.url=https://127.0.0.1:${port}/keys`,
    `listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config=OAuthBearerLoginModule required ssl.truststore.type="PEM" ssl.truststore.location="${ca}";`,
  ]
  const args = ['--http', '127.0.0.1:0', ...settings.flatMap((one) => ['--set', one])]
  await using broker = await BrokerProcess.start({ dataDir: directory.of('data'), listen: null, args })
  const warning =
    /CN=provider-ca.* of the identity provider of listener SASL_PLAINTEXT expires at .* restart the broker/
  await waitUntil('the warning', () => broker.logLines.some((line) => warning.test(line)))
})

test('a producer that is too old is a problem, and is not logged for each connection', async () => {
  using directory = new TempDirectory('health')
  await using broker = await BrokerProcess.start({ dataDir: directory.of('data') })
  const headerOfProduce2 = Buffer.concat([Buffer.from('0000001100000002000000010007', 'hex'), Buffer.from('shipper')])
  for (let i = 0; i < 20; i++) await once(connect(broker.port, '127.0.0.1').end(headerOfProduce2).resume(), 'close')
  assert.match(
    await ottlaAt(broker.bootstrap)(['top']),
    /The client "shipper" at 127.0.0.1 is too old, so its Produce requests/,
  )
  assert.ok(broker.logLines.filter((line) => line.includes('shipper')).length < 10)
})
