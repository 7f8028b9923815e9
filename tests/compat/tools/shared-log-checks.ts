/**
 * Ottla and Apache Kafka share a log. Kafka serves the files that Ottla wrote, and appends to them. Then Ottla serves
 * them again. The check compares the fetched batches byte for byte. It also checks that each broker accepts further
 * writes from an idempotent producer that started on the other broker.
 */
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, rmSync } from 'node:fs'
import { batchesIn, batchRecordCount } from '@ottla/protocol/records'
import { allBatches } from '../../support/all-batches.ts'
import { ApacheKafka, SERVER_JVM } from '../../support/apache-kafka.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { connect, createTopic } from '../../support/requests.ts'
import { CODECS } from '../../support/round-trip-clients.ts'
import { IdempotentProducer, passForeignIds } from './idempotent-producer.ts'
import { complaints, loggerArgs } from './kafka-log.ts'
import { exchangeFiles } from './log-exchange.ts'
import type { ToolCheck } from './tool-check.ts'
import { linesOf } from './tool-output.ts'
import type { ToolSession } from './tool-session.ts'

const TOPIC = 'shared-log'
const PARTITIONS = 3
/** The number of records per codec. They contain random letters, so that every partition has several segments. */
const RECORDS = 1_500
const RECORD_BYTES = 1_500
const SEGMENT_BYTES = '1048576'
/** A producer has at most this many batches in flight, and a broker retains the metadata of this many per producer. */
const BATCHES = 5
/** The console consumer exits after this time without a record. */
const IDLE_MS_MAX = '30000'
/** An upper bound on the number of producers in any of these checks. */
const PRODUCERS_MAX = 20

type Ending = 'stopped' | 'killed'

export const SHARED_LOG_CHECKS: readonly ToolCheck[] = (['stopped', 'killed'] as const).map((ending) => ({
  name: `Apache Kafka serves and continues Ottla's files: Ottla ${ending}`,
  run: (session: ToolSession) => toKafkaAndBack(session, ending),
}))

async function toKafkaAndBack(session: ToolSession, ending: Ending): Promise<void> {
  const dataDir = session.directory.of(`ottla-${ending}`)
  const kafkaDirectory = session.directory.of(`kafka-${ending}`)
  const producer = new IdempotentProducer(TOPIC)
  const written = await writtenByOttla(session, { dataDir, producer, ending })
  const places = { ottla: dataDir, kafka: `${kafkaDirectory}/data`, topic: TOPIC, partitions: PARTITIONS }
  await emptyKafkaTopic(session, kafkaDirectory)
  exchangeFiles({ ...places, from: places.ottla, to: places.kafka })
  // A log without this file was not shut down cleanly. The next broker must recover it.
  if (ending === 'killed') rmSync(`${places.kafka}/.kafka_cleanshutdown`)
  session.note(`copied the partitions of a ${ending} Ottla to Kafka`)
  const continued = await continuedByKafka(session, { directory: kafkaDirectory, producer, written })
  exchangeFiles({ ...places, from: places.kafka, to: places.ottla })
  if (ending === 'killed') rmSync(`${dataDir}/.kafka_cleanshutdown`, { force: true })
  session.note('copied the partitions back to Ottla')
  await servedByOttla(session, { dataDir, producer, continued })
}

interface Written {
  /** All batches of each partition. */
  readonly batches: readonly Buffer[]
}

async function writtenByOttla(
  session: ToolSession,
  options: { dataDir: string; producer: IdempotentProducer; ending: Ending },
): Promise<Written> {
  await using broker = await BrokerProcess.start({ dataDir: options.dataDir })
  await using connection = await connect(broker)
  await createTopic(connection, { name: TOPIC, partitions: PARTITIONS, configs: { 'segment.bytes': SEGMENT_BYTES } })
  const here = session.at(broker, options.dataDir)
  for (const codec of CODECS) await perf(here, [`compression.type=${codec}`])
  await options.producer.begin(connection)
  await options.producer.send(connection, BATCHES)
  const batches = await allBatches(connection, TOPIC, PARTITIONS)
  await (options.ending === 'stopped' ? broker.stop() : broker.kill())
  return { batches }
}

/** Kafka creates a topic of the same name and partition count. Its files are then replaced. */
async function emptyKafkaTopic(session: ToolSession, directory: string): Promise<void> {
  mkdirSync(directory)
  await using kafka = await ApacheKafka.start({ directory })
  const here = session.at(kafka, kafka.dataDirectory)
  const config = ['--config', `segment.bytes=${SEGMENT_BYTES}`]
  await here.succeed('kafka-topics', ['--create', '--topic', TOPIC, '--partitions', String(PARTITIONS), ...config])
  await kafka.stop()
}

async function continuedByKafka(
  session: ToolSession,
  options: { directory: string; producer: IdempotentProducer; written: Written },
): Promise<Written> {
  const { directory, producer, written } = options
  const log = `${directory}/kafka.log`
  await using kafka = await ApacheKafka.start({ directory, jvm: [...SERVER_JVM, ...(await loggerArgs(log))] })
  await using connection = await connect(kafka)
  const served = await allBatches(connection, TOPIC, PARTITIONS)
  assert.deepEqual(served, written.batches, 'Kafka serves what Ottla served')
  const here = session.at(kafka, kafka.dataDirectory)
  await allValuesConsumed(here, served)
  assert.equal(
    await producer.resendNewest(connection),
    'duplicate',
    'Kafka recognizes a producer’s latest batch as a duplicate',
  )
  await producer.send(connection, BATCHES)
  await passForeignIds(connection, PRODUCERS_MAX)
  await perf(here, ['compression.type=lz4'])
  const batches = await allBatches(connection, TOPIC, PARTITIONS)
  for (const [partition, batch] of batches.entries()) {
    const before = written.batches[partition]!
    assert(batch.subarray(0, before.length).equals(before), 'Kafka appends after the existing records')
  }
  await kafka.stop()
  const warnings = complaints(readFileSync(log, 'utf8'), TOPIC)
  session.note("warnings and errors of Kafka's log about the topic", warnings.join('\n'))
  assert.deepEqual(warnings, [], 'Kafka logs no warning or error about the files')
  return { batches }
}

async function servedByOttla(
  session: ToolSession,
  options: { dataDir: string; producer: IdempotentProducer; continued: Written },
): Promise<void> {
  const { dataDir, producer, continued } = options
  await using broker = await BrokerProcess.start({ dataDir })
  await using connection = await connect(broker)
  const served = await allBatches(connection, TOPIC, PARTITIONS)
  assert.deepEqual(served, continued.batches, 'Ottla serves what Kafka served')
  assert.equal(
    await producer.resendNewest(connection),
    'duplicate',
    'Ottla recognizes a producer’s latest batch as a duplicate',
  )
  await producer.send(connection, BATCHES)
  await passForeignIds(connection, PRODUCERS_MAX)
  await perf(session.at(broker, dataDir), ['compression.type=zstd'])
  const warnings = broker.logLines.filter(
    (line) => /"level":"(warn|error)"/.test(line) && !line.includes('cluster.created'),
  )
  session.note("warnings and errors of Ottla's log", warnings.join('\n'))
  assert.deepEqual(warnings, [], 'Ottla logs no warning or error about the files')
  await broker.stop()
}

async function perf(session: ToolSession, properties: readonly string[]): Promise<void> {
  const load = ['--num-records', String(RECORDS), '--record-size', String(RECORD_BYTES), '--throughput', '-1']
  const args = ['--topic', TOPIC, ...load, '--command-property', 'acks=all', ...properties]
  await session.succeed('kafka-producer-perf-test', args)
}

/** The values have a known length, except those of the idempotent producer. */
async function allValuesConsumed(session: ToolSession, served: readonly Buffer[]): Promise<void> {
  let count = 0
  for (const [partition, bytes] of served.entries()) {
    const records = [...batchesIn(bytes)].reduce((sum, batch) => sum + batchRecordCount(batch, 0), 0)
    const bounds = ['--max-messages', String(records), '--timeout-ms', IDLE_MS_MAX]
    const args = ['--topic', TOPIC, '--partition', String(partition), '--offset', 'earliest', ...bounds]
    const lines = linesOf(await session.succeed('kafka-console-consumer', args))
    count += lines.filter((line) => line.length === RECORD_BYTES).length
  }
  assert.equal(count, RECORDS * CODECS.length, 'The console consumer sees each record once')
}
