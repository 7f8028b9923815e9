/**
 * Every producer writes a real file with every codec, and every reader reads it. Each pair of producer and codec has
 * its own topic. The readers rotate, so that each reader is tested with each codec and each producer.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { after, before, describe, test } from 'node:test'
import { batchAttributes, batchesIn, batchRecordCount, codecOf, compressionOf } from '@ottla/protocol/records'
import { BrokerProcess } from '../../support/broker-process.ts'
import { needs } from '../../support/debian.ts'
import { connect, createTopic } from '../../support/requests.ts'
import { CODECS, type CodecName, READERS, type Reader, WRITERS, type Writer } from '../../support/round-trip-clients.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { difference } from './same-lines.ts'

const PARTITIONS = 2
/**
 * librdkafka sends a batch uncompressed if the codec does not make it smaller. This happens only to batches with few
 * records.
 */
const PLAIN_RECORDS_MAX = 10

const PACKAGE = 'edict'
const PATH = '/usr/share/edict/edict'
const LINES_MIN = 10_000
const BYTES_MIN = 1_000_000
const NEWLINE = 10

const file = await dataFile()
const tools = await needs('kcat', 'python3-confluent-kafka')
const skip = 'skip' in file ? file.skip : tools.skip

describe('a sample file is unchanged after it is produced and consumed', {
  concurrency: 2,
  ...(skip !== undefined && { skip }),
}, () => {
  const directory = new TempDirectory('round-trip')
  const dataDir = directory.of('data')
  const path = directory.of('lines')
  let broker: BrokerProcess

  before(async () => {
    if (!('skip' in file)) writeFileSync(path, file.content)
    broker = await BrokerProcess.start({ dataDir })
  })

  after(async () => {
    await broker[Symbol.asyncDispose]()
    directory[Symbol.dispose]()
  })

  test('the sample file is large enough for the round trips', (context) => {
    assert(!('skip' in file))
    context.diagnostic(
      `${file.path} of Debian's ${file.package}: ${file.lines.length} lines, ${file.content.length} bytes`,
    )
  })

  for (const [w, writer] of WRITERS.entries()) {
    for (const [c, codec] of CODECS.entries()) {
      const reader = READERS[(w + c) % READERS.length]!
      test(`${reader.name} reads what ${writer.name} wrote with ${codec}`, async () =>
        await journey({ writer, codec, reader }))
    }
  }

  async function journey({
    writer,
    codec,
    reader,
  }: {
    writer: Writer
    codec: CodecName
    reader: Reader
  }): Promise<void> {
    assert(!('skip' in file))
    const topic = `${codec}.${writer.name}`.replace(/[^a-z0-9.-]/g, '-')
    const connection = await connect(broker)
    await createTopic(connection, { name: topic, partitions: PARTITIONS })
    await connection[Symbol.asyncDispose]()
    const way = { bootstrap: broker.bootstrap, topic, partitions: PARTITIONS }
    await writer.write(way, codec, path)
    const contents = await reader.read(way, directory.of(topic))
    assert.equal(difference(file.lines, contents), null)
    checkCodec(topic, codec)
  }

  /** Checks the stored batches: a client silently sends uncompressed batches if a required API version is missing. */
  function checkCodec(topic: string, codec: CodecName): void {
    const batches = storedBatches(topic)
    assert(
      batches.some((batch) => batch.count > PLAIN_RECORDS_MAX),
      'Large batches are compressed with the codec',
    )
    const other = batches.filter((batch) => batch.codec !== codec)
    const excused = other.filter((batch) => batch.codec === 'none' && batch.count <= PLAIN_RECORDS_MAX)
    assert.deepEqual(other, excused, `Every batch of "${topic}" is compressed with ${codec}`)
  }

  function storedBatches(topic: string): StoredBatch[] {
    const segments = Array.from({ length: PARTITIONS }, (_, partition) =>
      segmentsOf(`${dataDir}/${topic}-${partition}`),
    )
    const batches = segments.flat().flatMap((segment) => [...batchesIn(readFileSync(segment))])
    return batches.map((batch) => ({
      codec: codecOf(compressionOf(batchAttributes(batch, 0))),
      count: batchRecordCount(batch, 0),
    }))
  }
})

interface StoredBatch {
  readonly codec: string | undefined
  readonly count: number
}

function segmentsOf(folder: string): string[] {
  const names = readdirSync(folder).filter((name) => name.endsWith('.log'))
  return names.map((name) => `${folder}/${name}`)
}

interface DataFile {
  readonly path: string
  /** The Debian package that contains the file. */
  readonly package: string
  /** The first lines of the file: at least LINES_MIN lines and BYTES_MIN bytes. */
  readonly content: Buffer
  /** The lines without their newlines. Each character is one byte (Latin-1). */
  readonly lines: readonly string[]
}

/**
 * Real data for round trips: at least the first 10,000 lines and 1 MB of the Japanese-English dictionary EDICT, from a
 * small Debian package (4 MB download, 19 MB, 267,381 lines). It is encoded in EUC-JP, so most lines are not valid
 * UTF-8, and code that treats bytes as text corrupts them. Returns the file, or `test` options with a skip reason if it
 * is missing. Throws if it is missing and CI=true.
 */
async function dataFile(): Promise<DataFile | { readonly skip: string }> {
  const { skip } = await needs(PACKAGE)
  return skip === undefined ? read(PATH, PACKAGE) : { skip }
}

/** Every line ends in a newline, and none is empty: some producers that read lines drop empty lines. */
function read(path: string, tool: string): DataFile {
  const whole = readFileSync(path)
  let [lineCount, end] = [0, 0]
  for (; lineCount < LINES_MIN || end < BYTES_MIN; lineCount++) {
    const next = whole.indexOf(NEWLINE, end) + 1
    if (next === 0) break
    if (next === end + 1) throw new Error(`Cannot use ${path}: it has empty lines`)
    end = next
  }
  const content = whole.subarray(0, end)
  return { path, package: tool, content, lines: content.toString('latin1', 0, end - 1).split('\n') }
}
