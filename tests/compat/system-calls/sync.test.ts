/**
 * `kill -9` preserves the page cache, so it cannot prove that data was fsynced. These tests therefore run a broker
 * under strace. Each acks=all response must be sent after the completion of an fsync that began after its batch was
 * written.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { after, test } from 'node:test'
import { decodeResponse, encodeRequest, errorName } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { needs } from '../../support/debian.ts'
import { RawConnection } from '../../support/raw-connection.ts'
import { HEADER } from '../../support/raw-frames.ts'
import { batchOf, connect, createTopic } from '../../support/requests.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { TRACED_CALLS, type TracedReply, tracedReplies } from './sync-trace.ts'

const TOPIC = 'traced'
const PARTITIONS = 3
const BATCHES = 25
/** The partition count is high enough that the broker uses the journal regardless of the disk's speed. */
const JOURNALED = 24
/** The last version in which requests identify topics by name. */
const VERSION = 12

const directory = new TempDirectory('sync')
after(() => directory[Symbol.dispose]())
const options = await needs('strace')

test('each acks=all response is sent only after its batch is fsynced', options, async (context) => {
  const replies = await traceOf({ name: 'all', acks: -1, args: ['--set', 'log.journal=false'] })
  assert.equal(replies.length, PARTITIONS * BATCHES)
  for (const { written, synced } of replies) {
    assert(written > 0)
    assert(
      synced >= written,
      `${written} bytes were written, but only ${synced} were synced when the response was sent`,
    )
  }
  context.diagnostic(`${replies.length} replies, ${PARTITIONS} partitions at once`)
})

test('each acks=all response is sent only after its batch is fsynced to the journal', options, async () => {
  const args = ['--set', 'log.journal=true']
  // With several requests in flight, the next group commit may already be in progress.
  const replies = await traceOf({ name: 'journal', acks: -1, args, perRequest: JOURNALED })
  assert.equal(replies.length, BATCHES)
  for (const { written, synced, journal } of replies)
    assert(
      synced >= written || (journal.written > 0 && journal.synced >= journal.written),
      'The batch is synced in the segment or journal',
    )
  assert(
    replies.some(({ written, synced }) => synced < written),
    'Some batches are synced only in the journal',
  )
})

test('acks=1 responses do not wait for an fsync', options, async () => {
  const replies = await traceOf({ name: 'one', acks: 1 })
  assert(
    replies.some(({ written, synced }) => synced < written),
    'The trace must show responses that precede their fsync',
  )
})

test('acks=all responses do not wait for an fsync when write caching is enabled', options, async () => {
  const replies = await traceOf({ name: 'cached', acks: -1, args: ['--set', 'log.write.caching=true'] })
  assert(
    replies.some(({ written, synced }) => synced < written),
    'The trace must show responses that precede their fsync',
  )
})

interface BytesAtReply {
  readonly written: number
  readonly synced: number
}

interface LogAtReply extends BytesAtReply {
  readonly journal: BytesAtReply
}

interface Run {
  readonly name: string
  readonly acks: -1 | 1
  readonly args?: readonly string[]
  /** One connection sends a batch to this many partitions at once. Default: one connection for each of `PARTITIONS`. */
  readonly perRequest?: number
}

/** For each response: how many bytes of the partition's log had been written and synced when the response was sent. */
async function traceOf({ name, acks, args = [], perRequest }: Run): Promise<LogAtReply[]> {
  const tracePath = directory.of(`${name}.trace`)
  const dataDir = directory.of(name)
  // With -D, strace is not the parent of the broker, so that signals reach the broker.
  const wrapper = ['strace', '-D', '-f', '-yy', '-s', '0', '-o', tracePath, '-e', `trace=${TRACED_CALLS}`]
  await using broker = await BrokerProcess.start({ dataDir, args, wrapper })
  const ports = await produceToEach(broker, { acks, perRequest })
  await broker.stop()
  const replies = tracedReplies(readFileSync(tracePath, 'utf8'))
  return replies
    .filter(({ clientPort }) => ports.includes(clientPort))
    .map((reply) => {
      return logAt(reply, `${dataDir}/${TOPIC}-${ports.indexOf(reply.clientPort)}/${'0'.repeat(20)}.log`)
    })
}

function logAt({ written, synced }: TracedReply, log: string): LogAtReply {
  const at = (path: string): BytesAtReply => ({ written: written.get(path) ?? 0, synced: synced.get(path) ?? 0 })
  return { ...at(log), journal: at(written.keys().find((path) => path.includes('/.ottla_journal_')) ?? '') }
}

/**
 * Each connection has one request in flight, and its requests start with a different partition. Returns the
 * connections' ports.
 */
async function produceToEach(
  broker: BrokerProcess,
  { acks, perRequest }: { acks: number; perRequest: number | undefined },
): Promise<number[]> {
  await using admin = await connect(broker)
  await createTopic(admin, { name: TOPIC, partitions: perRequest ?? PARTITIONS })
  const all = Array.from({ length: perRequest ?? PARTITIONS }, (_, partition) => partition)
  return await Promise.all(
    (perRequest === undefined ? all.map((partition) => [partition]) : [all]).map(async (partitions) => {
      using client = await RawConnection.open(broker)
      for (let batch = 0; batch < BATCHES; batch++)
        await produceOne(client, { partitions, acks, value: `record ${batch}` })
      return client.localPort
    }),
  )
}

async function produceOne(
  client: RawConnection,
  { partitions, acks, value }: { partitions: readonly number[]; acks: number; value: string },
): Promise<void> {
  const partitionData = partitions.map((index) => ({ index, records: batchOf([value]) }))
  const topicData = [{ name: TOPIC, partitionData }]
  for (const part of encodeRequest(Produce, VERSION, HEADER, { acks, timeoutMs: 30_000, topicData })) client.write(part)
  const frame = await client.frame()
  assert(frame !== null)
  const { responses } = decodeResponse(Produce, VERSION, frame)
  for (const { errorCode } of responses[0]!.partitionResponses) assert.equal(errorName(errorCode), 'NONE')
}
