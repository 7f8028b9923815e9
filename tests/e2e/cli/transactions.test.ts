/** Tests the `ottla transaction` commands against two in-process brokers. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { deferred } from '@ottla/base'
import { MemoryDisk } from '@ottla/base/disk'
import { systemClock } from '@ottla/base/time'
import { LocalCluster } from '@ottla/broker/local-cluster'
import { fakeStreams } from '@ottla/cli/testing/cli-fixture.ts'
import { runCommand } from '@ottla/cli/testing/internals.ts'
import { openClient } from '@ottla/client'
import { createTopics, listOffsets } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { fakeCluster, metadataResponse, settled } from '@ottla/client/testing/fake-broker.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { WriteTxnMarkers } from '@ottla/protocol/apis/27-write-txn-markers.ts'
import { DescribeProducers } from '@ottla/protocol/apis/61-describe-producers.ts'
import { ListTransactions } from '@ottla/protocol/apis/66-list-transactions.ts'
import { leaveTransactionOpen, UNVERIFIED_SETTINGS } from '../../support/open-transaction.ts'
import { ottlaAt } from '../../support/ottla-command.ts'
import { waitUntil } from '../../support/wait-until.ts'

const HOUR_MS = 3_600_000
const cluster = await LocalCluster.start({ brokers: 2, storage: 'memory', port: 0, settings: UNVERIFIED_SETTINGS })
const { bootstrap } = cluster
const client = await openClient({ bootstrap })
const ottla = ottlaAt(bootstrap)
after(async () => {
  await client[Symbol.asyncDispose]()
  await cluster[Symbol.asyncDispose]()
})

/** Partition 0 is on broker 1, partition 1 on broker 2. */
async function createTopic(name: string): Promise<void> {
  const [created] = await createTopics(client, [{ name, assignments: [[1], [2]] }])
  assert.equal(created!.error, null)
}

/** Begins a transaction with one old record in partition 0. It stays open until `end` is called. */
async function openTransaction(transactionalId: string, topic: string) {
  const producer = new Producer(client, { transactionalId })
  const [written, ending] = [deferred<void>(), deferred<void>()]
  const whole = producer.transaction(async (transaction) => {
    await transaction.send(topic, { partition: 0, value: 'x', timestampMs: systemClock.wallMs() - HOUR_MS })
    written.resolve()
    await ending.promise
  })
  await Promise.race([written.promise, whole])
  const end = async (): Promise<void> => {
    ending.resolve()
    await whole
    await producer[Symbol.asyncDispose]()
  }
  return { end }
}

async function leaveOpen(topic: string, partition = 0) {
  const { leaderId } = client.metadata.leader(topic, partition) ?? { leaderId: partition + 1 }
  return await leaveTransactionOpen(await client.connections.to(leaderId, 'main'), { topic, partition, ageMs: HOUR_MS })
}

async function stableEnd(topic: string): Promise<number> {
  const [end] = await listOffsets(client, [{ topic, partition: 0, at: 'end' }], { isolation: 'read_committed' })
  return end!.offset
}

test('transactions are listed by state, age and pattern, and described with their partitions', async () => {
  await createTopic('billed')
  const transaction = await openTransaction('billing-1', 'billed')
  assert.match(
    await ottla(['transaction', 'list']),
    /^ID +STATE +PRODUCER +COORDINATOR\nbilling-1 +Ongoing +\d+ +[12]\n$/,
  )
  const ids = async (...args: string[]): Promise<string[]> => {
    const rows: { transactionalId: string }[] = JSON.parse(await ottla(['transaction', 'list', '--json', ...args]))
    return rows.map(({ transactionalId }) => transactionalId)
  }
  assert.deepEqual(await ids('--state', 'ongoing', '--match', 'bill.*'), ['billing-1'])
  assert.deepEqual(await ids('--match', 'bill'), [])
  assert.deepEqual(await ids('--state', 'Empty'), [])
  assert.deepEqual(await ids('--older-than', 'PT1H'), [])
  const text = await ottla(['transaction', 'describe', 'billing-1'])
  assert.match(text, /state: +Ongoing\n[\s\S]*timeout: +\d+ s\n[\s\S]*billed +0\nNo event was seen/)
  await transaction.end()
  const [described] = JSON.parse(await ottla(['transaction', 'describe', 'billing-1', '--json']))
  assert.match(described.state, /Commit$/)
  assert.deepEqual(await ids('--older-than', 'PT0S', '--match', 'none'), [])
  assert.match(await ottla(['transaction', 'describe', 'nobody'], { code: 4 }), /transactional id "nobody"/)
})

/** Waits for this end offset, because the transaction markers are written after the producer receives its response. */
async function untilEnd(topic: string, offset: number): Promise<void> {
  const query = { topic, partition: 0, at: 'end' } as const
  await waitUntil(`offset ${offset} of ${topic}`, async () => (await listOffsets(client, [query]))[0]!.offset >= offset)
}

/**
 * Writes committed, aborted and plain records, with gaps between them. Returns the values of the committed and plain
 * records.
 */
async function mixedRecords(topic: string): Promise<string[]> {
  await createTopic(topic)
  await using producer = new Producer(client, { transactionalId: topic })
  await using plain = new Producer(client)
  for (const value of ['1', '2']) {
    await producer.transaction(async (transaction) => {
      const headers = [{ key: 'h', value }]
      await transaction.send(topic, { partition: 0, key: 'k', value: `committed ${value}`, headers })
    })
    const aborted = producer.transaction(async (transaction) => {
      await transaction.send(topic, { partition: 0, value: `aborted ${value}` })
      throw new Error('Aborted')
    })
    await assert.rejects(aborted, /Aborted/)
    await untilEnd(topic, (Number(value) - 1) * 5 + 4)
    await plain.send(topic, { partition: 0, value: `plain ${value}` })
  }
  return ['committed 1', 'plain 1', 'committed 2', 'plain 2']
}

test('exporting and importing a topic does not turn records of aborted or open transactions into committed records', async () => {
  const valid = await mixedRecords('exported')
  const open = await openTransaction('exported-late', 'exported')
  await using plain = new Producer(client)
  await plain.send('exported', { partition: 0, value: 'behind the open one' })
  const late = new Producer(client, { transactionalId: 'exported-behind' })
  await late.transaction(
    async (transaction) => void (await transaction.send('exported', { partition: 0, value: 'late' })),
  )
  await late[Symbol.asyncDispose]()
  await untilEnd('exported', 14)
  const committed = await ottla(['consume', 'exported', '--json'])
  assert.doesNotMatch(committed, /"aborted|"x"|behind the open one/)
  assert.match(committed, /Stopped at open transactions, at these offsets: exported:0 10\n/)
  const file = await ottla(['consume', 'exported', '--json', '--isolation', 'read_uncommitted'])
  const states = file
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line))
    .map(({ value, transaction = 'valid' }) => `${value}: ${transaction}`)
  assert.deepEqual(states, [
    ...['committed 1: valid', 'aborted 1: aborted', 'plain 1: valid', 'committed 2: valid', 'aborted 2: aborted'],
    ...['plain 2: valid', 'x: open', 'behind the open one: valid', 'late: valid'],
  ])
  await createTopic('imported')
  const printed = await ottla(['produce', 'imported', '--json'], { file })
  assert.match(printed, /^Skipped 1 record of open transactions\..*: exported:0 10\n$/)
  assert.equal(await ottla(['consume', 'imported']), `${[...valid, 'behind the open one', 'late'].join('\n')}\n`)
  assert.equal(await ottla(['consume', 'imported', '--format', '%k %h;', '--count', '1']), 'k h=1;')
  await open.end()
})

test('--from -N returns N records, regardless of offset gaps', async () => {
  const valid = await mixedRecords('newest')
  const lastValues = async (count: number, ...args: string[]): Promise<string[]> => {
    const text = await ottla(['consume', 'newest', '--from', `-${count}`, ...args])
    return text.trim().split('\n')
  }
  assert.deepEqual(await lastValues(1), ['plain 2'])
  assert.deepEqual(await lastValues(3, '--isolation', 'read_uncommitted'), ['committed 2', 'aborted 2', 'plain 2'])
  for (const count of [1, 2, 3, 4, 5]) {
    assert.deepEqual(await lastValues(count), valid.slice(-count), String(count))
  }
  await ottla(['group', 'reset-offsets', 'g', '--topic', 'newest:0', '--to', '-3', '--execute'])
  assert.match(await ottla(['consume', 'newest', '--group', 'g', '--count', '2']), /^committed 2\nplain 2\n/)
})

test('consume --json --follow reports that it is waiting for open transactions, and skips aborted records', async () => {
  await createTopic('followed')
  await leaveOpen('followed')
  const waiting = deferred<void>()
  const onOutput = (text: string): void => {
    if (text.includes('Waiting for open transactions to end, at these offsets: followed:0 0\n')) waiting.resolve()
  }
  const following = ottla(['consume', 'followed', '--json', '-f', '-n', '1'], { isHasty: true, onOutput })
  await Promise.race([waiting.promise, following])
  await ottla(['transaction', 'abort', 'followed:0', '--start-offset', '0', '--execute'])
  await ottla(['produce', 'followed', '-p', '0'], { file: 'valid\n' })
  assert.match(await following, /"valid","headers":\[\]}\n$/)
})

test('a hanging transaction is found and aborted, and read_committed consumers resume', async () => {
  await createTopic('hanging')
  const { startOffset, producerId } = await leaveOpen('hanging')
  const find = async (...args: string[]) => JSON.parse(await ottla(['transaction', 'find-hanging', '--json', ...args]))
  const found = await find('--topic', 'hanging')
  assert.deepEqual(
    found.map((row: Record<string, unknown>) => [row['partition'], row['transactionStartOffset'], row['producerId']]),
    [[0, startOffset, producerId]],
  )
  assert.deepEqual(await find('--broker', '1'), found)
  assert.deepEqual(await find('--broker', '2'), [])
  assert.deepEqual(await find('--topic', 'hanging:1'), [])
  assert.deepEqual(
    await find('--topic', 'hanging', '--max-transaction-timeout', '120'),
    [],
    'The transaction has not timed out yet',
  )
  assert.match(await ottla(['transaction', 'find-hanging', '--topic', 'hanging']), /hanging +0 +0 .* 60\nTo abort/)
  const abort = ['transaction', 'abort', 'hanging:0', '--start-offset', String(startOffset)]
  assert.match(await ottla(abort), /hanging +0 +0 [\s\S]*Nothing was changed: add --execute/)
  assert.equal(await stableEnd('hanging'), startOffset)
  assert.match(await ottla([...abort, '--execute']), /hanging +0 +0 [\s\S]*The transaction was aborted\.\n$/)
  assert.equal(await stableEnd('hanging'), startOffset + 2, 'The last stable offset is after the abort marker')
  assert.deepEqual(await find('--topic', 'hanging'), [])
  assert.match(await ottla(abort, { code: 4 }), /No open transaction/)
})

test('a transaction known to its coordinator is not reported as hanging or aborted, regardless of its age', async () => {
  await createTopic('slow')
  const transaction = await openTransaction('slow-1', 'slow')
  assert.equal(await ottla(['transaction', 'find-hanging', '--topic', 'slow', '--json']), '[]\n')
  const abort = ['transaction', 'abort', 'slow:0', '--start-offset', '0', '--execute']
  assert.match(await ottla(abort, { code: 1 }), /its coordinator will end it/)
  await transaction.end()
})

test('transaction commands reject invalid arguments and unknown brokers, topics and partitions', async () => {
  await createTopic('here')
  const cases: [args: string[], code: number, says: RegExp][] = [
    [['find-hanging'], 2, /Specify --broker or --topic/],
    [['find-hanging', '--broker', '9'], 4, /Broker 9 is not in the cluster/],
    [['find-hanging', '--topic', 'gone'], 4, /gone/],
    [['find-hanging', '--topic', 'here:7'], 4, /no partition 7/],
    [['abort', 'here', '--start-offset', '0'], 2, /not a single partition/],
    [['abort', 'here:0'], 2, /--start-offset/],
    [['abort', 'here:7', '--start-offset', '0'], 4, /no partition 7/],
    [['list', '--state', 'open'], 2, /not a transaction state: expected one of Empty, Ongoing/],
    [['list', '--match', '('], 2, /INVALID_REGULAR_EXPRESSION/],
  ]
  for (const [args, code, pattern] of cases) assert.match(await ottla(['transaction', ...args], { code }), pattern)
})

/** An open transaction in `t-0` that is an hour old. */
const PRODUCER = {
  producerId: 3,
  producerEpoch: 0,
  lastSequence: 0,
  coordinatorEpoch: -1,
  lastTimestamp: 0,
  currentTxnStartOffset: 5,
}

test('does not report a transaction as definitely hanging while a coordinator is unavailable', async () => {
  const { broker, open, time } = await fakeCluster()
  await time.run(HOUR_MS)
  broker.on(Metadata, ({ topics }) => {
    const names = topics?.map(({ name }) => name ?? '') ?? ['t']
    const response = metadataResponse({ names, partitions: 1 })
    const leaderless = {
      errorCode: 0,
      partitionIndex: 0,
      leaderId: -1,
      leaderEpoch: 1,
      replicaNodes: [2],
      isrNodes: [2],
    }
    const shown = response.topics.map((topic) =>
      topic.name === '__transaction_state' ? { ...topic, errorCode: 0, partitions: [leaderless] } : topic,
    )
    return { ...response, topics: shown }
  })
  broker.on(DescribeProducers, () => OPEN)
  const { said, exitCode } = run(['transaction', 'find-hanging', '--topic', 't'], { time, open })
  assert.equal(await settled(time, exitCode, 1000), 1)
  assert.match(
    said(),
    /Cannot determine which transactions are hanging: partition "__transaction_state-0" has no leader/,
  )
})

test('transaction abort reports success only after the partition confirms the abort, even if a response is lost or no leader exists', async () => {
  const { broker, open, time } = await fakeCluster()
  await time.run(HOUR_MS)
  const led = metadataResponse({ names: ['t'], partitions: 1 })
  const [topic] = led.topics
  const leaderless = { ...led, topics: [{ ...topic!, partitions: [{ ...topic!.partitions[0]!, leaderId: -1 }] }] }
  let [markers, leaderlessLookups] = [0, 0]
  broker.on(Metadata, ({ topics }) => {
    if (topics?.[0]?.name !== 't')
      return metadataResponse({ names: topics?.map(({ name }) => name ?? '') ?? [], partitions: 1 })
    return markers === 1 && leaderlessLookups++ < 5 ? leaderless : led
  })
  broker.on(DescribeProducers, () => (markers < 2 ? OPEN : { topics: [] }))
  broker.on(ListTransactions, () => ({ errorCode: 0, unknownStateFilters: [], transactionStates: [] }))
  const written = { producerId: 3, topics: [{ name: 't', partitions: [{ partitionIndex: 0, errorCode: 0 }] }] }
  broker.on(WriteTxnMarkers, () => (++markers === 1 ? 'hang-up' : { markers: [written] }))
  const args = ['transaction', 'abort', 't:0', '--start-offset', '5', '--execute']
  const { said, exitCode } = run(args, { time, open })
  assert.equal(await settled(time, exitCode, 60_000), 0, said())
  assert.match(said(), /The transaction was aborted/)
  assert.equal(markers, 2)
})

/** The producer state that `t-0` reports. */
const OPEN = { topics: [{ name: 't', partitions: [{ partitionIndex: 0, errorCode: 0, activeProducers: [PRODUCER] }] }] }

/** Runs a command on a scripted cluster. */
function run(args: readonly string[], { time, open }: Pick<Awaited<ReturnType<typeof fakeCluster>>, 'time' | 'open'>) {
  let printed = ''
  const write = (text: string | Uint8Array): null => {
    printed += String(text)
    return null
  }
  const streams = fakeStreams({ write, writeError: (text) => void write(text) })
  const { signal } = new AbortController()
  const context = { streams, clock: time, disk: new MemoryDisk(), openClient: open, signal }
  return { said: () => printed, exitCode: runCommand(args, context) }
}
