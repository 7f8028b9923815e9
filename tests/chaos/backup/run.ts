/** `npm run interop -- backup [PART…]`: checks `ottla backup` with real processes, under load and with faults. */
import assert from 'node:assert/strict'
import { rowsOf } from '@ottla/backup/testing/backup-fixture.ts'
import { type Client, openClient } from '@ottla/client'
import { alterGroupOffsets, createTopics, deleteRecords, groupPositions } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { ApacheKafka, kafkaObstacle } from '../../support/apache-kafka.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { assertAtLeast } from '../../support/least-work.ts'
import { OTTLA, succeed } from '../../support/processes.ts'
import { runParts, SkipError } from '../../support/run-parts.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { emergencies, killedReplacement } from './emergencies.ts'
import { killedCreate, killedRestore, otherFaults } from './faults.ts'
import { measure } from './measure.ts'
import { underLoad } from './under-load.ts'

const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const
const PARTITIONS = 6
const MB = 1_000_000

async function fromKafka(): Promise<string> {
  const obstacle = kafkaObstacle()
  if (obstacle !== null) throw new SkipError(obstacle)
  using directory = new TempDirectory('kafka')
  const settings = {
    'share.coordinator.state.topic.replication.factor': '1',
    'share.coordinator.state.topic.min.isr': '1',
  }
  await using kafka = await ApacheKafka.start({ directory: directory.path, settings })
  await using source = await openClient({ bootstrap: kafka.bootstrap })
  await createTopics(source, [
    { name: 'orders', partitions: 3, configs: { 'retention.ms': '-1', preallocate: 'false' } },
  ])
  const path = directory.of('backups')
  const backUp = () => succeed(OTTLA, ['backup', 'create', path, '-b', kafka.bootstrap])
  for (const compression of CODECS) {
    await using producer = new Producer(source, { compression, transactionalId: 'shop' })
    for (const outcome of ['committed', 'aborted']) {
      const transaction = producer.transaction(async (open) => {
        await Promise.all(
          Array.from({ length: 200 }, (_, index) => open.send('orders', { key: `${index}`, value: outcome })),
        )
        if (outcome === 'aborted') throw new Error(outcome)
      })
      await (outcome === 'aborted' ? assert.rejects(transaction, /^Error: aborted/) : transaction)
    }
    if (compression === 'snappy') await backUp()
  }
  await deleteRecords(source, [{ topic: 'orders', partition: 0, beforeOffset: 5 }])
  const offsets = [0, 1, 2].map((partition) => ({ topic: 'orders', partition, offset: 10 + partition }))
  for (const [groupId, share] of [
    ['billing', false],
    ['jobs', true],
  ] as const)
    await alterGroupOffsets(source, groupId, { offsets, share })
  await backUp()
  await using broker = await BrokerProcess.start({ dataDir: directory.of('ottla') })
  await succeed(OTTLA, ['backup', 'restore', path, '--execute', '-b', broker.bootstrap])
  await using restored = await openClient({ bootstrap: broker.bootstrap })
  const stateOf = async (client: Client) => ({
    rows: await rowsOf(client, 'orders'),
    offsets: await Array.fromAsync(['billing', 'jobs'], async (groupId) =>
      (await groupPositions(client, groupId, {})).map(({ offset }) => offset).sort(),
    ),
  })
  const state = await stateOf(restored)
  assert.deepEqual(state, await stateOf(source))
  assert.deepEqual(state.offsets, [
    [10, 11, 12],
    [10, 11, 12],
  ])
  assertAtLeast(900, { records: state.rows.length })
  return `${state.rows.length} committed records, a consumer group and a share group`
}

async function cost(): Promise<string> {
  using directory = new TempDirectory('cost')
  await using broker = await BrokerProcess.start({ dataDir: directory.of('data') })
  await using client = await openClient({ bootstrap: broker.bootstrap })
  await createTopics(client, [{ name: 'orders', partitions: PARTITIONS }])
  await using producer = new Producer(client)
  const value = Buffer.alloc(1000, 'x')
  const fill = async (megabytes: number) => {
    for (let done = 0; done < megabytes; done++)
      await Promise.all(
        Array.from({ length: 1000 }, (_, index) => producer.send('orders', { partition: index % PARTITIONS, value })),
      )
  }
  const backUp = (name: string) =>
    measure([OTTLA, 'backup', 'create', directory.of(name), '--json', '-b', broker.bootstrap])
  await fill(100)
  const small = await backUp('small')
  await fill(900)
  const first = await backUp('large')
  const copy = await measure([
    'sh',
    '-c',
    'cp -a "$0" "$1" && sync "$1"/*/*/*',
    directory.of('large'),
    directory.of('copy'),
  ])
  await fill(10)
  const second = await backUp('large')
  const read = second.readBytes / first.readBytes
  const stored = JSON.parse(second.output).newBytes / JSON.parse(first.output).newBytes
  assert.ok(first.readBytes > 1000 * MB && read <= 0.05 && stored <= 0.05, `Read ${read}, stored ${stored}`)
  // The heap and the compiled code grow for the first seconds of any run.
  assert.ok(first.peakMb <= 1.25 * small.peakMb, `${small.peakMb} MB, and ${first.peakMb} MB for ten times the data`)
  return [
    `After 1 % of new records, a backup read ${(100 * read).toFixed(1)} % and stored ${(100 * stored).toFixed(1)} % of the first`,
    `Memory: ${small.peakMb} MB for 100 MB of records, and ${first.peakMb} MB for 1 GB`,
    `1 GB took ${first.seconds.toFixed(1)} s, and ${copy.seconds.toFixed(1)} s with cp -a and fsyncs`,
  ].join('. ')
}

// Each directory and process of two clusters has a listener that removes it when this process exits.
process.setMaxListeners(100)
await runParts(
  [
    { name: 'load', run: underLoad },
    { name: 'killed-create', run: killedCreate },
    { name: 'killed-restore', run: killedRestore },
    { name: 'killed-replacement', run: killedReplacement },
    { name: 'emergencies', run: emergencies },
    { name: 'faults', run: otherFaults },
    { name: 'kafka', run: fromKafka },
    { name: 'cost', run: cost },
  ],
  { wanted: process.argv.slice(2) },
)
