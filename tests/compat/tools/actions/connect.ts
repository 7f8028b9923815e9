/** Kafka Connect, with the connectors in ../connectors. Its REST server listens on 127.0.0.1. */
import { existsSync, globSync, mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { kafkaJars } from '../../../support/apache-kafka.ts'
import { JAVAC_OPTIONS } from '../../../support/java-compiler.ts'
import { reservePort } from '../../../support/ports.ts'
import { succeed } from '../../../support/processes.ts'
import { waitUntil } from '../../../support/wait-until.ts'
import { type Action, actionsOf } from '../action.ts'
import type { CommandOptions, Side } from '../side.ts'

const BARE = { isBare: true }
const START = { timeoutMs: 110_000, intervalMs: 250 }
const CONVERTER = 'org.apache.kafka.connect.storage.StringConverter'
/** Scanning the class path for plug-ins would take most of a worker's time. */
const DISCOVERY = 'plugin.discovery=service_load'

/** Compiles the connectors. Returns the options that run a worker with them. */
async function withConnectors({ directory }: Side): Promise<CommandOptions> {
  const classes = directory.of('classes')
  mkdirSync(join(classes, 'META-INF/services'), { recursive: true })
  directory.write('classes/META-INF/services/org.apache.kafka.connect.source.SourceConnector', ['LineSource'])
  directory.write('classes/META-INF/services/org.apache.kafka.connect.sink.SinkConnector', ['LineSink'])
  const sources = globSync(join(import.meta.dirname, '../connectors/*.java'))
  await succeed('javac', [...JAVAC_OPTIONS, '-cp', join(await kafkaJars(), '*'), '-d', classes, ...sources])
  return { ...BARE, classes }
}

async function worker(side: Side, more: readonly string[]): Promise<{ path: string; url: string }> {
  const url = `http://127.0.0.1:${await reservePort()}`
  const path = side.directory.write('worker.properties', [
    ...[`bootstrap.servers=${side.bootstrap}`, `listeners=${url}`, DISCOVERY, ...more],
    ...[`key.converter=${CONVERTER}`, `value.converter=${CONVERTER}`],
    ...['', 'producer.', 'consumer.', 'admin.'].flatMap((prefix) => side.clientSettings().map((line) => prefix + line)),
  ])
  return { path, url }
}

const DISTRIBUTED = [
  ...[
    'group.id=workers',
    'exactly.once.source.support=enabled',
    'offset.storage.partitions=2',
    'status.storage.partitions=2',
  ],
  ...['config', 'offset', 'status'].map((name) => `${name}.storage.topic=connect-${name}`),
]

/** Two connectors that copy lines through a topic into a file. `copied` resolves when the copy is complete. */
async function pipeline(side: Side, topic: string) {
  await side.topic(topic)
  const output = side.directory.of(`${topic}.out`)
  const connectors = [
    { name: `${topic}-source`, config: { 'connector.class': 'LineSource', lines: 'first,second,third', topic } },
    { name: `${topic}-sink`, config: { 'connector.class': 'LineSink', file: output, topics: topic } },
  ]
  const copied = async (): Promise<void> => {
    await waitUntil('the copy', () => existsSync(output) && readFileSync(output, 'utf8').includes('third'), START)
    side.note('the copy', readFileSync(output, 'utf8'))
  }
  return { connectors, copied }
}

export const CONNECT_ACTIONS: readonly Action[] = [
  actionsOf('connect-standalone')('a source and a sink', async (side) => {
    const { connectors, copied } = await pipeline(side, 'standalone')
    const { path } = await worker(side, [`offset.storage.file.filename=${side.directory.of('connect.offsets')}`])
    const files = connectors.map((connector) => side.file(`${connector.name}.json`, connector))
    await using _ = side.background(`connect-standalone ${path} ${files.join(' ')}`, await side.once(withConnectors))
    await copied()
  }),
  actionsOf('connect-internal-topics')('`create`', async (side) => {
    const { path } = await worker(side, DISTRIBUTED)
    await side.run(
      `connect-internal-topics create --worker-config ${path}`,
      /Created internal topic: connect-status/,
      BARE,
    )
    await side.until(
      'kafka-topics --describe --topic connect-.* --topics-with-overrides',
      /(cleanup\.policy=compact.*){3}/s,
    )
  }),
  actionsOf('connect-distributed')('an exactly-once source and a sink', async (side) => {
    const { connectors, copied } = await pipeline(side, 'distributed')
    const { path, url } = await worker(side, DISTRIBUTED)
    await using _ = side.background(`connect-distributed ${path}`, await side.once(withConnectors))
    for (const { name, config } of connectors) {
      const request = { method: 'PUT', headers: { 'content-type': 'application/json' }, body: JSON.stringify(config) }
      const isCreated = () =>
        fetch(`${url}/connectors/${name}/config`, request).then(
          ({ ok }) => ok,
          () => false,
        )
      await waitUntil(`the connector ${name}`, isCreated, START)
    }
    await copied()
  }),
]
