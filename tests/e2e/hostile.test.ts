/**
 * Sends invalid input to a broker process. For each kind of input, the broker returns Kafka's error or closes the
 * connection, logs one line, and keeps serving another client's connection.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { systemClock } from '@ottla/base/time'
import { decodeResponse, type ErrorName, encodeRequest, errorName } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import {
  BatchBuilder,
  batchAttributes,
  CODECS,
  type Codec,
  compressionNumber,
  compressionOf,
  readRecords,
} from '@ottla/protocol/records'
import { everyApi } from '@ottla/protocol/testing/every-api.ts'
import { RawConnection } from '../support/raw-connection.ts'
import { framed, HEADER, halved, headerBytes, int32 } from '../support/raw-frames.ts'
import { batchOf, connect, createTopic, endOffset, fetchOnce, produce } from '../support/requests.ts'
import * as bad from './bad-batches.ts'
import { BadInputFixture } from './bad-input-fixture.ts'

/** Kafka's default of socket.request.max.bytes. */
const FRAME_BYTES_MAX = 104_857_600

let fixture: BadInputFixture

before(async () => {
  fixture = await BadInputFixture.start()
  await fixture.createTopic()
})

after(async () => {
  await fixture[Symbol.asyncDispose]()
})

const CLOSING: Readonly<Record<string, Buffer>> = {
  'a garbage frame': framed(Buffer.from('GET / HTTP/1.1\r\nHost: kafka\r\n\r\n')),
  'a non-Kafka protocol': Buffer.from('SSH-2.0-OpenSSH_9.2\r\n'),
  'a frame of random bytes': framed(Buffer.from('f3b1a7c09d5e2244887766aa01ff', 'hex')),
  'an empty frame': int32(0),
  'an oversized frame': int32(FRAME_BYTES_MAX + 1),
  'a frame with the maximum int32 size': int32(0x7fff_ffff),
  'a negative frame size': int32(-1),
  'an unknown API': framed(headerBytes({ key: 999, version: 0 })),
  'a negative API key': framed(headerBytes({ key: -1, version: 0 })),
  'a request with a header but no body': framed(headerBytes({ key: Metadata.key, version: 1 })),
  'an array length that exceeds any frame': framed(
    Buffer.concat([headerBytes({ key: Metadata.key, version: 1 }), int32(0x7fff_ffff)]),
  ),
  'a truncated Metadata request': halved(encodeRequest(Metadata, 13, HEADER, { topics: [{ name: 'some-topic' }] })),
  'a truncated CreateTopics request': halved(encodeRequest(CreateTopics, 7, HEADER, newTopic('some-topic'))),
}

for (const [kind, bytes] of Object.entries(CLOSING)) {
  test(`${kind} closes the connection and is logged once`, async () => {
    await fixture.closesOn(bytes)
    await fixture.servesBystander()
    await fixture.assertOneLogLine()
  })
}

const REJECTED: Readonly<Record<string, readonly [ErrorName, () => Promise<ErrorName>]>> = {
  'a wrong checksum': ['CORRUPT_MESSAGE', () => produced(bad.wrongCrc())],
  'a malformed record': ['INVALID_RECORD', () => produced(bad.brokenRecord())],
  'a batch with a wrong record count': ['INVALID_RECORD', () => produced(bad.wrongCount())],
  'a batch without records': ['INVALID_RECORD', () => produced(bad.noRecords())],
  'corrupt compressed data': ['INVALID_RECORD', () => produced(bad.brokenCompression())],
  'a control batch': ['INVALID_RECORD', () => produced(bad.controlBatch())],
  'a batch with magic 0': ['INVALID_RECORD', () => produced(bad.oldMagic(0))],
  'a batch with magic 1': ['INVALID_RECORD', () => produced(bad.oldMagic(1))],
  'a second batch for the same partition': ['INVALID_RECORD', () => produced(bad.twoBatches())],
  'data that is not a record batch': ['INVALID_RECORD', () => produced(Buffer.from('this is no batch'))],
  'a batch that is too large': ['MESSAGE_TOO_LARGE', () => produced(bad.tooLarge())],
  'an unknown topic': ['UNKNOWN_TOPIC_OR_PARTITION', () => produced(batchOf(['value']), 'nowhere')],
  'an invalid topic name in Metadata': ['INVALID_TOPIC_EXCEPTION', () => described('no/such name')],
  'an invalid topic name in CreateTopics': ['INVALID_TOPIC_EXCEPTION', () => created('no/such name')],
  'the topic name ".."': ['INVALID_TOPIC_EXCEPTION', () => created('..')],
  'a topic name of 250 characters': ['INVALID_TOPIC_EXCEPTION', () => created('n'.repeat(250))],
}

for (const [kind, [error, provoke]] of Object.entries(REJECTED)) {
  test(`${kind} is rejected with ${error} and logged once`, async () => {
    const { bystander, topic } = fixture
    const endBefore = await endOffset(bystander, topic)
    assert.equal(await provoke(), error)
    assert.equal(await endOffset(bystander, topic), endBefore, 'Nothing was written')
    await fixture.servesBystander()
    await fixture.assertOneLogLine()
  })
}

test('an unknown topic in Metadata is not logged, because clients ask for a topic before they create it', async () => {
  assert.equal(await described('nowhere'), 'UNKNOWN_TOPIC_OR_PARTITION')
  assert.equal(await created('no/such name either'), 'INVALID_TOPIC_EXCEPTION')
  await fixture.assertOneLogLine()
})

test('an invalid batch sent with acks=0 closes the connection and is logged once', async () => {
  await using client = await connect(fixture.broker)
  void produce(client, { topic: fixture.topic, acks: 0 }, bad.wrongCrc()).catch(() => {})
  await client.closed
  await fixture.servesBystander()
  await fixture.assertOneLogLine()
})

test('the broker cleans up the connection of a client that disconnects in the middle of a frame', async () => {
  const client = await RawConnection.open(fixture.broker)
  client.write(Buffer.concat([int32(1_000_000), Buffer.alloc(500_000)]))
  client.end()
  await client.closed
  await fixture.servesBystander()
  assert.deepEqual(await fixture.newLogLines(), [])
})

test('the broker does not respond to any API version that it does not advertise', async (context) => {
  const { apiKeys } = await fixture.bystander.request(ApiVersions, {}, { versionMax: 2 })
  const lastVersions = new Map(apiKeys.map(({ apiKey, maxVersion }) => [apiKey, maxVersion]))
  let count = 0
  for (const [key, { name, servedVersions }] of everyApi) {
    for (const version of unsupportedVersions(servedVersions, lastVersions.get(key))) {
      if (key === ApiVersions.key) continue
      // A client that is too old is also reported as a problem, and its further connections are not logged.
      await fixture.closesOn(framed(headerBytes({ key, version }, `client-${count}`)))
      const lines = (await fixture.newLogLines()).filter((line) => !line.includes('request.client-outdated'))
      assert.equal(lines.length, 1, `${name} version ${version} is logged exactly once:\n${lines.join('\n')}`)
      count++
    }
  }
  await fixture.servesBystander()
  context.diagnostic(`${count} requests of ${everyApi.size} APIs, ${lastVersions.size} of them served`)
})

test('ApiVersions with an unknown version gets a version 0 response with the supported versions', async () => {
  const frame = await fixture.responseTo(framed(headerBytes({ key: ApiVersions.key, version: 99 })))
  assert(frame !== null)
  const { errorCode, apiKeys } = decodeResponse(ApiVersions, 0, frame)
  assert.equal(errorName(errorCode), 'UNSUPPORTED_VERSION')
  const [minVersion, maxVersion] = ApiVersions.versions
  assert.deepEqual(apiKeys, [{ apiKey: ApiVersions.key, minVersion, maxVersion }])
})

test('highly compressed batches are validated in a worker thread, and stored or rejected like others', async () => {
  const zeros = (codec: Codec, bytes: number): Buffer => {
    const builder = new BatchBuilder({ codec, bytesMax: 2 ** 30 })
    builder.append({ timestampMs: systemClock.wallMs(), key: null, value: Buffer.alloc(bytes) })
    return Buffer.from(builder.build())
  }
  await using client = await connect(fixture.broker)
  await createTopic(client, { name: 'recompressed', configs: { 'compression.type': 'zstd' } })
  await fixture.newLogLines()
  for (const codec of CODECS.slice(1)) assert.equal(await produced(zeros(codec, 5_000_000), 'recompressed'), 'NONE')
  assert.equal(await produced(zeros('zstd', 70_000_000), 'recompressed'), 'MESSAGE_TOO_LARGE')
  const { batches } = await fetchOnce(client, { topic: 'recompressed', offset: 0 })
  assert.deepEqual(
    batches.map((batch) => [compressionOf(batchAttributes(batch, 0)), readRecords(batch)[0]!.value!.length]),
    Array.from({ length: 4 }, () => [compressionNumber('zstd'), 5_000_000]),
  )
  // Check that no warning was logged, which would indicate that the worker thread failed.
  assert.deepEqual(
    (await fixture.newLogLines()).filter((line) => line.includes('thread')),
    [],
  )
})

/**
 * For an API that is served, the versions just below and above the advertised range. For other APIs, the first and last
 * version that Kafka defines.
 */
function unsupportedVersions([first, last]: readonly [number, number], advertisedLast: number | undefined): number[] {
  if (advertisedLast === undefined) return [first, last]
  return [first - 1, advertisedLast + 1].filter((version) => version >= 0)
}

async function produced(records: Buffer, topic = fixture.topic): Promise<ErrorName> {
  await using client = await connect(fixture.broker)
  return (await produce(client, { topic }, records)).error
}

async function described(name: string): Promise<ErrorName> {
  await using client = await connect(fixture.broker)
  const { topics } = await client.request(Metadata, { topics: [{ name }], allowAutoTopicCreation: false })
  return errorName(topics[0]!.errorCode)
}

async function created(name: string): Promise<ErrorName> {
  await using client = await connect(fixture.broker)
  const { topics } = await client.request(CreateTopics, newTopic(name))
  return errorName(topics[0]!.errorCode)
}

function newTopic(name: string) {
  return { topics: [{ name, numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }] }
}
