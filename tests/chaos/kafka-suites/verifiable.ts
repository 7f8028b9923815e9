/** Runs Kafka's verifiable producer and consumers, and its TransactionalMessageCopier between them. */
import assert from 'node:assert/strict'
import { Kafka } from '@ottla/client/kafka'
import type { Child } from '../../support/child.ts'
import { assertAtLeast } from '../../support/least-work.ts'
import type { FailingCluster } from './failing-cluster.ts'
import { END, History } from './histories.ts'

interface Verifiable {
  readonly name: string
  readonly child: Child
  readonly history: History
}

const INPUT = 'input'
const OUTPUT = 'output'
const PARTITIONS = 3
const RECORDS_MIN = 1000
/** A copier on a busy machine keeps up with this rate. */
const RECORDS_PER_SECOND = '300'
const TRANSACTION_RECORDS = '25'

/** A classic group, a group of KIP-848 and a share group each read what the producer writes. */
export async function produceAndConsume(cluster: FailingCluster): Promise<string> {
  await cluster.createTopics([INPUT], PARTITIONS)
  const producer = startProducer(cluster)
  const share = ['--topic', INPUT, '--group-id', 'share', '--verbose', '--acknowledgement-mode', 'sync']
  const consumers = [
    ...['classic', 'consumer'].map((protocol) => startConsumer(cluster, { topic: INPUT, group: protocol, protocol })),
    start(cluster, 'the share group', ['VerifiableShareConsumer', ...share, '--offset-reset-strategy', 'earliest']),
  ]
  const faults = await cluster.failDuring({ untilProgress: () => untilProgress([producer, ...consumers]) })
  await producer.child.stop()
  await verify(cluster, { topic: INPUT, producer, consumers })
  return `${producer.history.count} records; ${faults}`
}

/** The copiers abort a third of their transactions. A `read_committed` consumer reads their output meanwhile. */
export async function copy(cluster: FailingCluster, { isGroup }: { isGroup: boolean }): Promise<string> {
  await cluster.createTopics([INPUT, OUTPUT], PARTITIONS)
  const producer = startProducer(cluster)
  const consumer = startConsumer(cluster, { topic: OUTPUT, group: 'concurrent' })
  const isDone = new AbortController()
  const copiers = Array.from({ length: isGroup ? 2 : PARTITIONS }, (_, index) =>
    keepCopying(cluster, { index, isGroup, signal: isDone.signal }),
  )
  const work = async (): Promise<string> => {
    const faults = await cluster.failDuring({ untilProgress: () => untilProgress([producer, consumer]) })
    await producer.child.stop()
    await untilRead(consumer, producer)
    return faults
  }
  const faults = await Promise.race([work(), ...copiers]).finally(() => isDone.abort())
  await Promise.all(copiers)
  await verify(cluster, { topic: OUTPUT, producer, consumers: [consumer] })
  return `${producer.history.count} records; ${faults}`
}

/** A copier exits when it has copied the records that existed at its start, so it is started again. */
async function keepCopying(
  cluster: FailingCluster,
  { index, isGroup, signal }: { index: number; isGroup: boolean; signal: AbortSignal },
): Promise<void> {
  while (!signal.aborted) {
    const copier = cluster.java([
      ...['tools.TransactionalMessageCopier', '--broker-list', cluster.bootstrap, '--enable-random-aborts'],
      ...['--input-topic', INPUT, '--input-partition', `${index}`, '--output-topic', OUTPUT],
      ...['--transactional-id', `copier-${index}`, '--consumer-group', 'copiers'],
      ...['--transaction-size', TRANSACTION_RECORDS, ...(isGroup ? ['--group-mode', '--use-group-metadata'] : [])],
    ])
    const stop = (): void => copier.signal('SIGTERM')
    signal.addEventListener('abort', stop)
    const { exitCode } = await copier.exited
    signal.removeEventListener('abort', stop)
    assert.ok(exitCode === 0 || signal.aborted, `Copier ${index} has failed:\n${copier.errors}`)
  }
}

/** Checks a new consumer of the whole topic, and then the consumers that read it during the faults. */
async function verify(
  cluster: FailingCluster,
  { topic, producer, consumers }: { topic: string; producer: Verifiable; consumers: readonly Verifiable[] },
): Promise<void> {
  const check = ({ name, history }: Verifiable): void => {
    const problems = history.problemsBeside(producer.history, { isCopy: topic !== INPUT })
    assert.ok(problems.length === 0, `Wrong records in ${name}: ${problems.slice(0, 10).join('; ')}`)
  }
  assertAtLeast(RECORDS_MIN, { 'acknowledged records': producer.history.count })
  await cluster.plantLoss(topic, consumers[0]!.history.firstOffsetOf(0) + 1)
  await using ender = await new Kafka({ brokers: cluster.bootstrap }).producer()
  for (let partition = 0; partition < PARTITIONS; partition++) await ender.send(topic, { partition, value: END })
  const last = startConsumer(cluster, { topic, group: 'afterwards' })
  for (const consumer of [last, ...consumers]) {
    const { name, child, history } = consumer
    await child.until(`${name} to reach the end`, () => history.endedPartitions.size === PARTITIONS)
    // A share group delivers records out of order after a lost response.
    if (consumer !== last) await untilRead(consumer, producer)
    check(consumer)
  }
}

async function untilRead({ name, child, history }: Verifiable, { history: written }: Verifiable): Promise<void> {
  const check = () => history.count >= written.count || { missing: `${written.count - history.count} are missing` }
  await child.until(`${name} to read all records`, check)
}

async function untilProgress(clients: readonly Verifiable[]): Promise<void> {
  const counts = clients.map(({ history }) => history.count)
  for (const [index, { name, child, history }] of clients.entries())
    await child.until(`progress of ${name}`, () => history.count > counts[index]!)
}

function startProducer(cluster: FailingCluster): Verifiable {
  // By default the tool does not retry, and is not idempotent.
  const settings = cluster.properties(['enable.idempotence=true', 'retries=2147483647', 'compression.type=zstd'])
  // The keys spread the records evenly, even while a broker is down.
  const load = ['--topic', INPUT, '--throughput', RECORDS_PER_SECOND, '--repeating-keys', '100']
  return start(cluster, 'the producer', ['VerifiableProducer', ...load, '--command-config', settings])
}

function startConsumer(
  cluster: FailingCluster,
  { topic, group, protocol = 'classic' }: { topic: string; group: string; protocol?: string },
): Verifiable {
  return start(cluster, `the group "${group}"`, [
    ...['VerifiableConsumer', '--topic', topic, '--group-id', group, '--group-protocol', protocol, '--verbose'],
    ...['--command-config', cluster.properties(['isolation.level=read_committed'])],
  ])
}

function start(cluster: FailingCluster, name: string, [tool, ...args]: readonly string[]): Verifiable {
  const history = new History()
  const onLine = (line: string): void => history.add(JSON.parse(line))
  const child = cluster.java([`tools.${tool}`, '--bootstrap-server', cluster.bootstrap, ...args], { onLine })
  return { name, child, history }
}
