/** kafka-configs and kafka-client-metrics. */

import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect } from 'node:tls'
import { reservePort } from '../../../support/ports.ts'
import { writeKeyStore } from '../../../support/secured-broker.ts'
import { waitUntil } from '../../../support/wait-until.ts'
import { type Action, actionsOf, explained, lacks, wording } from '../action.ts'
import { BROKER_NAME } from '../clusters.ts'
import type { Side } from '../side.ts'

const configs = actionsOf('kafka-configs')
const metrics = actionsOf('kafka-client-metrics')
const ALTER = 'kafka-configs --alter'
const DESCRIBE = 'kafka-configs --describe'
const COMPLETED = /Completed updating/

const MIN_ISR = {
  reason: `Kafka ${explained('stores `min.insync.replicas`', 'mininsyncreplicas-is-an-ordinary-setting')} as a default of the cluster by itself`,
  text: /^min\.insync\.replicas=2 .*=\{DYNAMIC_DEFAULT_BROKER_CONFIG:min\.insync\.replicas=2\}$|DYNAMIC_DEFAULT_BROKER_CONFIG:min\.insync\.replicas=2, /,
}

/** The names in Kafka's recorded responses to DescribeConfigs. */
const KAFKA_SETTINGS = new Set(
  Array.from(
    readFileSync(new URL('../../oracle/recorded/32-describe-configs.ndjson', import.meta.url), 'utf8').matchAll(
      /"name":"([\w.]+)"/g,
    ),
    ([, name]) => name,
  ),
)
const OWN_SETTINGS = `Ottla also lists ${explained('its own settings', 'ottlas-own-settings')}`

/** Sets, describes and deletes settings, given as `name=value,…`. */
async function roundTrip(side: Side, entity: string, settings: string): Promise<void> {
  const names = settings.replaceAll(/=(\[.*?\]|[^,]*)/g, '')
  const last = new RegExp(`\\b${names.split(',').at(-1)}=`)
  await side.run(`${ALTER} ${entity} --add-config ${settings}`, COMPLETED)
  await side.until(`${DESCRIBE} ${entity}`, last)
  await side.run(`${ALTER} ${entity} --delete-config ${names}`, COMPLETED)
  await side.until(`${DESCRIBE} ${entity}`, lacks(last))
}

/** Compares the settings that Kafka has. Ottla must list all of them, and its own too. */
async function describeAll(side: Side, entity: string): Promise<void> {
  const command = `${DESCRIBE} ${entity} --all`
  const isCompared = (line: string): boolean =>
    side.name === 'Kafka' || /^listener\.name\.|^[^=]*$/.test(line) || KAFKA_SETTINGS.has(line.split('=')[0]!)
  const view = (output: string): string => output.split('\n').filter(isCompared).join('\n')
  await side.run(command, /^min\.insync\.replicas=2/m, { view })
  await side.differently(command, { Kafka: lacks(/write\.caching=/), Ottla: /write\.caching=/ })
}

async function servedSerial(side: Side, port: number): Promise<string> {
  const socket = connect({ host: '127.0.0.1', port, ca: readFileSync(side.ca.cert) })
  try {
    await once(socket, 'secureConnect')
    return socket.getPeerX509Certificate()!.serialNumber
  } catch {
    return 'none'
  } finally {
    socket.destroy()
  }
}

export const CONFIG_ACTIONS: readonly Action[] = [
  configs(
    '`topics`',
    async (side) => {
      await side.topic('configured')
      const topic = '--entity-type topics --entity-name configured'
      await roundTrip(side, topic, 'cleanup.policy=[compact,delete],segment.ms=5000000')
      await side.run(
        `${ALTER} ${topic} --add-config-file ${side.file('topic.properties', 'max.message.bytes=2000')}`,
        COMPLETED,
      )
      await side.until(`${DESCRIBE} ${topic}`, /max\.message\.bytes=2000/)
      await side.run(`${ALTER} ${topic} --delete-config no.such.setting`, COMPLETED)
      await side.fail(
        `${ALTER} ${topic} --add-config no.such.setting=1`,
        /Unknown topic config name: no\.such\.setting/,
      )
      await side.fail(
        `${ALTER} ${topic} --add-config retention.ms=soon`,
        /InvalidConfigurationException: Invalid value soon/,
      )
      await side.fail(`${ALTER} ${topic} --add-config retention.ms=1`, /TopicAuthorizationException/, { as: 'guest' })
    },
    wording(),
  ),
  configs('`topics`, `--all`', (side) => describeAll(side, '--topic configured'), { reason: OWN_SETTINGS }, MIN_ISR),
  configs(
    '`brokers`, one or `--entity-default`',
    async (side) => {
      await roundTrip(side, '--entity-type brokers --entity-name 2', 'log.cleaner.backoff.ms=20000')
      await roundTrip(side, '--entity-type brokers --entity-default', 'log.retention.ms=777777777')
      await side.run(`${ALTER} --broker 2 --delete-config no.such.setting`, COMPLETED)
      await side.fail(`${ALTER} --broker 2 --add-config log.dirs=/elsewhere`, /Cannot update these configs dynamically/)
      await side.differently(`${ALTER} --broker 2 --add-config no.such.setting=1`, {
        Kafka: COMPLETED,
        Ottla: /InvalidRequestException: Unknown broker config name: no\.such\.setting/,
      })
      await side.run(`${ALTER} --broker 2 --delete-config no.such.setting`, COMPLETED)
    },
    {
      reason: 'Setting an unknown name is [rejected](#unknown-settings-are-rejected), because there are no plug-ins',
    },
    MIN_ISR,
    wording(),
  ),
  configs(
    '`brokers`, `--all`',
    (side) => describeAll(side, '--broker 2'),
    { reason: OWN_SETTINGS },
    MIN_ISR,
    { reason: '`super.users` is shown', text: /^super\.users=.*/ },
    {
      reason: `The settings of KRaft are ${explained('unset', 'addresses-and-directories-belong-to-each-broker')}`,
      text: /^(process\.roles|controller\.(listener\.names|quorum\.voters))=.*/,
    },
  ),
  configs(
    '`brokers`, a listener’s certificate',
    async (side) => {
      const renewed = await side.ca.certify(BROKER_NAME)
      const { serialNumber } = new X509Certificate(readFileSync(renewed.cert))
      const store = writeKeyStore(side.directory, 'renewed', renewed)
      const change = `${ALTER} --broker 2 --add-config listener.name.secured.ssl.keystore.location`
      await side.fail(`${change}=${side.directory.of('absent')}`, /Invalid\w+Exception/)
      await side.run(`${change}=${store}`, COMPLETED)
      await waitUntil(
        'the new certificate',
        async () => (await servedSerial(side, side.node(2).securedPort)) === serialNumber,
      )
      await side.until(`${DESCRIBE} --broker 2`, /listener\.name\.secured\.ssl\.keystore\.location=/)
      await side.run(`${ALTER} --broker 2 --delete-config listener.name.secured.ssl.keystore.location`, COMPLETED)
    },
    wording(),
  ),
  configs('`brokers`, a listener’s connection limits', (side) =>
    roundTrip(
      side,
      '--broker 2',
      'listener.name.secured.max.connection.creation.rate=500,listener.name.secured.max.connections=900',
    ),
  ),
  configs('`brokers`, adding and removing a listener', async (side) => {
    const [port, { plaintextPort, securedPort }] = [await reservePort(), side.node(2)]
    const listeners = `PLAINTEXT://127.0.0.1:${plaintextPort},SECURED://127.0.0.1:${securedPort}`
    const protocols = 'PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECURED:SASL_SSL,ADDED:SSL'
    const added = `listeners=[${listeners},ADDED://127.0.0.1:${port}],listener.security.protocol.map=[${protocols}]`
    await side.run(`${ALTER} --broker 2 --add-config ${added}`, COMPLETED)
    await waitUntil('the listener to open', async () => (await servedSerial(side, port)) !== 'none')
    await side.run(`${ALTER} --broker 2 --delete-config listeners,listener.security.protocol.map`, COMPLETED)
    await waitUntil('the listener to close', async () => (await servedSerial(side, port)) === 'none')
  }),
  configs(
    '`broker-loggers`',
    async (side) => {
      const loggers = '--entity-type broker-loggers --entity-name 2'
      const root = { view: (output: string) => /^root=.*/m.exec(output)![0] }
      for (const level of ['WARN', 'INFO']) {
        await side.run(`${ALTER} ${loggers} --add-config root=${level}`, COMPLETED)
        await side.run(`${DESCRIBE} ${loggers}`, new RegExp(`^root=${level} `, 'm'), root)
      }
      await side.fail(`${ALTER} ${loggers} --add-config root=LOUD`, /InvalidConfigurationException/)
      await side.fail(
        `${ALTER} ${loggers} --delete-config root`,
        /Removing the log level of the root logger is not allowed/,
      )
      await side.fail(`${ALTER} ${loggers} --add-config root=DEBUG`, /ClusterAuthorizationException/, { as: 'guest' })
      const part = { Kafka: /Invalid broker logger\(s\): cleaner/, Ottla: COMPLETED }
      await side.differently(`${ALTER} ${loggers} --add-config cleaner=TRACE`, part)
      await side.differently(`${DESCRIBE} ${loggers}`, { Kafka: lacks(/^cleaner=/m), Ottla: /^cleaner=TRACE /m })
      await side.differently(`${ALTER} ${loggers} --delete-config cleaner`, part)
      await side.differently(`${DESCRIBE} ${loggers}`, { Kafka: lacks(/^cleaner=/m), Ottla: /^cleaner=INFO /m })
    },
    {
      reason:
        'Besides `root`, the [loggers](../../docs/operate/configuration.md#logging-signals-and-exit-codes) are parts of the broker instead of Java classes',
    },
    wording(),
  ),
  configs('`users`, SCRAM credentials', async (side) => {
    await roundTrip(side, '--entity-type users --entity-name alice', 'SCRAM-SHA-512=[iterations=8192,password=hers]')
    await side.fail(
      `${ALTER} --user alice --add-config SCRAM-SHA-256=[iterations=1,password=hers]`,
      /less than the minimum 4096/,
    )
  }),
  configs('`users`, `clients` and `ips`, quotas', async (side) => {
    const rates = 'producer_byte_rate=90000000,consumer_byte_rate=80000000'
    for (const entity of [
      '--user alice',
      '--user-defaults',
      '--client app',
      '--client-defaults',
      '--user alice --client app',
    ])
      await roundTrip(side, entity, rates)
    for (const entity of ['--ip 10.0.0.1', '--ip-defaults'])
      await roundTrip(side, entity, 'connection_creation_rate=500')
    await side.run(`${ALTER} --user operator --add-config controller_mutation_rate=0.2`, COMPLETED)
    await side.until(`${DESCRIBE} --entity-type users`, /controller_mutation_rate=0\.2/)
    await side.run('kafka-topics --create --topic quota --partitions 5', /Created/)
    await side.fail('kafka-topics --create --topic beyond-quota --partitions 1', /quota/)
    await side.run(`${ALTER} --user operator --delete-config controller_mutation_rate`, COMPLETED)
  }),
  configs(
    '`groups`',
    async (side) => {
      await roundTrip(side, '--entity-type groups --entity-name tuned', 'consumer.session.timeout.ms=50000')
      await side.fail(
        `${ALTER} --group tuned --add-config consumer.session.timeout.ms=1`,
        /InvalidConfigurationException/,
      )
    },
    wording(),
  ),
  configs('`groups`, `--all`', (side) =>
    side.run(`${DESCRIBE} --group tuned --all`, /^consumer\.session\.timeout\.ms=45000/m),
  ),
  configs(
    '`client-metrics`',
    async (side) => {
      const subscription = '--entity-type client-metrics --entity-name configured'
      await roundTrip(side, subscription, 'interval.ms=10000,metrics=org.apache.kafka.')
      await side.fail(`${ALTER} ${subscription} --add-config interval.ms=1`, /Invalid value 1 for/)
    },
    wording(),
  ),
  metrics('`--alter`', async (side) => {
    const settings = '--metrics org.apache.kafka.producer. --interval 60000 --match client_id=none'
    await side.run(`kafka-client-metrics --alter --name producers ${settings}`, /Altered client metrics config/)
  }),
  metrics('`--list`', (side) => side.until('kafka-client-metrics --list', /^producers$/m)),
  metrics('`--describe`', (side) =>
    side.until('kafka-client-metrics --describe --name producers', /interval\.ms=60000/),
  ),
  metrics('`--delete`', async (side) => {
    await side.run('kafka-client-metrics --delete --name producers', /Deleted client metrics config/)
    await side.until('kafka-client-metrics --list', lacks(/producers/))
  }),
]
