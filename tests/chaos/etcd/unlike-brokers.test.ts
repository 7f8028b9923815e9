/** A broker with another password or other audit settings has a session like any other, so the brokers must report it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BrokerCluster } from '../../support/broker-cluster.ts'
import { needs } from '../../support/debian.ts'
import { ottlaAt } from '../../support/ottla-command.ts'
import { outlast, waitUntil } from '../../support/wait-until.ts'

const JAAS = 'listener.name.peers.plain.sasl.jaas.config'
const settings = [
  'listeners=PLAINTEXT://127.0.0.1:0,PEERS://127.0.0.1:0',
  'listener.security.protocol.map=PLAINTEXT:PLAINTEXT,PEERS:SASL_PLAINTEXT',
  'inter.broker.listener.name=PEERS',
  'sasl.enabled.mechanisms=PLAIN',
  'sasl.mechanism.inter.broker.protocol=PLAIN',
  'audit.enable=true',
]

test(
  'a new broker with an old password and without the audit of reads is two problems',
  await needs('etcd-server'),
  async () => {
    const args = (id: number) => [
      ...[
        '--set',
        `${JAAS}=PlainLoginModule required username="b" password="${id === 1 ? 'new' : 'old'}" user_b="new";`,
      ],
      ...(id === 1 ? ['--set', 'audit.access.topics=salaries'] : []),
    ]
    await using cluster = await BrokerCluster.start({ brokers: 1, listen: () => null, settings, args })
    const ottla = ottlaAt(cluster.bootstrap.split(',')[0]!)
    await cluster.add(2)
    await waitUntil('the report', () =>
      cluster.broker(2).logLines.some((line) => line.includes('broker.peer-connection-failing')),
    )
    const problems: Record<string, string>[] = JSON.parse(await ottla(['top', '--json'])).problems
    const messagesOf = (wanted: string) =>
      problems.flatMap(({ kind, message }) => (kind === wanted ? [message] : [])).join('\n')
    assert.match(
      messagesOf('peer-connection'),
      /^Broker 2: Cannot connect to broker 1, .*authentication of "b" failed[^\n]*$/,
    )
    assert.match(messagesOf('settings-differ'), /differ from those of broker \d: audit\.access\.topics\./)
  },
)

test('a rollout of the audit is no problem on either broker', await needs('etcd-server'), async () => {
  let args: string[] = []
  await using cluster = await BrokerCluster.start({ brokers: 2, args: () => args })
  await cluster.broker(2).stop()
  args = ['--set', 'audit.enable=true']
  await cluster.restart(2)
  await outlast(11_000)
  for (const id of cluster.ids) {
    const log = cluster.broker(id).logLines.join('\n')
    assert.match(log, /security\.settings-differ/)
    assert.doesNotMatch(log, /security\.difference-lasts/)
  }
})
