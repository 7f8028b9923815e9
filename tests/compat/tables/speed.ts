/**
 * Measures the CPU time and peak memory with which `ottla table sync` and Iceberg's Connect sink copy a backlog of JSON
 * records of 1 KB into a directory. Both figures include the start of the process. The sink has the JVM options of
 * `connect-standalone.sh`, and one task. It has less to do: it writes neither keys nor offsets, and does not partition
 * the table.
 */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { seededRandom } from '@ottla/base'
import { BatchBuilder } from '@ottla/protocol/records'
import { BrokerProcess } from '../../support/broker-process.ts'
import { Child } from '../../support/child.ts'
import { reservePort } from '../../support/ports.ts'
import { cpuSecondsOf, OTTLA, peakResidentBytes } from '../../support/processes.ts'
import { connect, createTopic, produce } from '../../support/requests.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { installedJars } from './oracles.ts'

const PARTITIONS = 4
const BATCH_RECORDS = 250
/** The topic repeats these records. They are more than a row group of either writer holds. */
const DISTINCT_RECORDS = 200_000
const RECORD_BYTES = 1_000
const COMMIT_MS = 30_000
const RUN_MS_MAX = 3_600_000
const WORDS = 'please leave the parcel with a neighbour if nobody is at home and call before noon'.split(' ')

const { values, positionals } = parseArgs({
  options: { records: { type: 'string', default: '1000000,10000000' } },
  allowPositionals: true,
})
const writers = positionals.length > 0 ? positionals : ['ottla', 'sink']
const counts = values.records.split(',').map(Number)
assert.ok(
  counts.every((count) => count > 0 && count % BATCH_RECORDS === 0),
  `--records takes multiples of ${BATCH_RECORDS}`,
)

function batchesOf(count: number): Buffer[] {
  const random = seededRandom(1)
  const below = (limit: number): number => random.below(limit)
  const phrases = Array.from({ length: 64 }, () =>
    Array.from({ length: 10 }, () => WORDS[below(WORDS.length)]).join(' '),
  )
  const startMs = Date.now() - 3_600_000
  return Array.from({ length: count / BATCH_RECORDS }, (_, batch) => {
    const builder = new BatchBuilder({ codec: 'zstd' })
    for (let id = batch * BATCH_RECORDS; id < (batch + 1) * BATCH_RECORDS; id++) {
      const order = {
        id,
        customer: `customer-${below(1e6)}`,
        country: ['DE', 'FR', 'JP', 'US'][below(4)],
        paid: below(2) === 0,
        status: WORDS[below(5)],
        total: below(1e5) + 0.25,
        created: new Date(startMs + id).toISOString(),
        address: {
          street: `${below(500)} ${WORDS[below(WORDS.length)]} street`,
          city: `city-${below(300)}`,
          zip: below(1e5),
        },
        items: Array.from({ length: 3 }, () => ({
          sku: `sku-${below(1e4)}`,
          quantity: 1 + below(5),
          price: below(100) + 0.5,
        })),
        note: '',
      }
      const noteLength = RECORD_BYTES - JSON.stringify(order).length
      while (order.note.length < noteLength) order.note += `${phrases[below(phrases.length)]} `
      const value = JSON.stringify({ ...order, note: order.note.slice(0, noteLength) })
      builder.append({ timestampMs: startMs + id, key: `order-${id}`, value })
    }
    return Buffer.from(builder.build())
  })
}

function rowsIn(table: string): number {
  const hint = `${table}/metadata/version-hint.text`
  if (!existsSync(hint)) return 0
  const metadata = JSON.parse(
    readFileSync(`${table}/metadata/v${readFileSync(hint, 'utf8').trim()}.metadata.json`, 'utf8'),
  )
  return Number(metadata.snapshots?.at(-1)?.summary['total-records'] ?? 0)
}

/** Runs a writer until it exits, or until `isDone`. */
async function measure(command: string[], { log, isDone }: { log: string; isDone: () => boolean }) {
  const output = openSync(log, 'w')
  await using child = new Child(command, { stdout: output, stderr: output })
  let usage = { cpuSeconds: 0, peakBytes: 0 }
  const hasEnded = (): boolean => {
    if (!child.isRunning) return true
    try {
      usage = { peakBytes: peakResidentBytes(child.pid), cpuSeconds: cpuSecondsOf(child.pid) }
      return isDone()
    } catch {
      // The process has just exited, or is replacing the version hint.
      return false
    }
  }
  await waitUntil('the writer', hasEnded, { timeoutMs: RUN_MS_MAX, intervalMs: 100 })
  return usage
}

async function sinkCommand(
  topic: string,
  { bootstrap, folder }: { bootstrap: string; folder: string },
): Promise<string[]> {
  const worker = {
    'bootstrap.servers': bootstrap,
    listeners: `http://127.0.0.1:${await reservePort()}`,
    'plugin.discovery': 'service_load',
    'offset.storage.file.filename': `${folder}/offsets`,
    'value.converter.schemas.enable': false,
    'key.converter': 'org.apache.kafka.connect.storage.StringConverter',
    'value.converter': 'org.apache.kafka.connect.json.JsonConverter',
    'consumer.isolation.level': 'read_committed',
  }
  const connector = {
    name: topic,
    topics: topic,
    'tasks.max': 1,
    'connector.class': 'org.apache.iceberg.connect.IcebergSinkConnector',
    'iceberg.catalog.type': 'hadoop',
    'iceberg.catalog.warehouse': `file://${folder}`,
    'iceberg.tables': `lake.${topic}`,
    'iceberg.tables.auto-create-enabled': true,
    'iceberg.tables.evolve-schema-enabled': true,
    'iceberg.control.topic': `${topic}-control`,
    'iceberg.control.commit.interval-ms': COMMIT_MS,
  }
  const files = Object.entries({ worker, connector }).map(([name, settings]) => {
    writeFileSync(
      `${folder}/${name}`,
      Object.entries(settings)
        .map((pair) => `${pair.join('=')}\n`)
        .join(''),
    )
    return `${folder}/${name}`
  })
  // With this manifest, the worker need not scan the class path for plug-ins.
  mkdirSync(`${folder}/META-INF/services`, { recursive: true })
  writeFileSync(`${folder}/META-INF/services/org.apache.kafka.connect.sink.SinkConnector`, connector['connector.class'])
  const jvm = ['-Xms256M', '-Xmx2G', '-XX:+UseG1GC', '-XX:MaxGCPauseMillis=20', '-XX:InitiatingHeapOccupancyPercent=35']
  const classPath = `${folder}:${await installedJars('sink-pom.xml')}`
  return ['java', ...jvm, '-cp', classPath, 'org.apache.kafka.connect.cli.ConnectStandalone', ...files]
}

using directory = new TempDirectory('table-speed')
await using broker = await BrokerProcess.start({ dataDir: directory.of('data') })
await using connection = await connect(broker)
const batches = batchesOf(Math.min(DISTINCT_RECORDS, Math.max(...counts)))
console.log('| writer | records | CPU-seconds | rows per CPU-second | peak memory |\n| --- | --- | --- | --- | --- |')
for (const count of counts) {
  const topic = `orders${count}`
  await createTopic(connection, { name: topic, partitions: PARTITIONS })
  await createTopic(connection, { name: `${topic}-control` })
  for (let i = 0; i < count / BATCH_RECORDS; i++)
    assert.equal(
      (await produce(connection, { topic, partition: i % PARTITIONS }, batches[i % batches.length]!)).error,
      'NONE',
    )
  for (const writer of writers) {
    const [folder, log] = [directory.of(writer), directory.of('log')]
    const table = `${folder}/lake/${topic}`
    mkdirSync(folder)
    const sync = `table sync ${topic} -b ${broker.bootstrap} --until caught-up --commit-every ${COMMIT_MS}`
    const command =
      writer === 'sink'
        ? await sinkCommand(topic, { bootstrap: broker.bootstrap, folder })
        : [OTTLA, ...sync.split(' '), '-w', `${folder}/lake`]
    const { cpuSeconds, peakBytes } = await measure(command, {
      log,
      isDone: () => writer === 'sink' && rowsIn(table) >= count,
    })
    assert.equal(rowsIn(table), count, readFileSync(log, 'utf8').slice(-5_000))
    const cells = [
      writer,
      count,
      cpuSeconds.toFixed(1),
      Math.round(count / cpuSeconds),
      `${Math.round(peakBytes / 1e6)} MB`,
    ]
    console.log(`| ${cells.join(' | ')} |`)
    rmSync(folder, { recursive: true })
  }
}
