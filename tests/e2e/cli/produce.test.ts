/** Tests `ottla produce` with each kind of input, and what it reports when it fails or its input ends early. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { MemoryDisk } from '@ottla/base/disk'
import type { Stdio } from '@ottla/base/terminal'
import { systemClock } from '@ottla/base/time'
import { Broker } from '@ottla/broker'
import { fakeStreams } from '@ottla/cli/testing/cli-fixture.ts'
import { runCommand } from '@ottla/cli/testing/internals.ts'
import { openClient } from '@ottla/client'
import { createTopics, listOffsets } from '@ottla/client/admin'
import { ottlaAt } from '../../support/ottla-command.ts'

/** Produces this input to a new topic. Returns how the command ended, and how many records the topic has afterwards. */
async function produced(
  input: (interrupt: () => void) => AsyncIterable<Buffer>,
  configs: Record<string, string> = {},
  terminals: Partial<Stdio> = {},
) {
  await using broker = await Broker.start({ storage: 'memory', port: 0 })
  await using client = await openClient({ bootstrap: broker.bootstrap })
  await createTopics(client, [{ name: 't', partitions: 1, configs }])
  const interrupted = new AbortController()
  let printed = ''
  // Each clock read advances by a second, so that every progress step is shown.
  let nowMs = 0
  const clock = { ...systemClock, monotonicMs: () => (nowMs += 1000) }
  const streams = fakeStreams({
    input: () => input(() => interrupted.abort(new Error('Interrupted'))),
    writeError: (text) => {
      printed += text
    },
    ...terminals,
  })
  const code = await runCommand(['produce', 't', '--json'], {
    streams,
    clock,
    disk: new MemoryDisk(),
    signal: interrupted.signal,
    openClient: async () => await openClient({ bootstrap: broker.bootstrap }),
  })
  const [end] = await listOffsets(client, [{ topic: 't', partition: 0, at: 'end' }])
  return { code, printed, stored: end?.offset }
}

test('produces the lines before an invalid line, and reports the count in the error', async () => {
  const done = await produced(async function* () {
    yield Buffer.from('{"value":"1"}\n{"value":"2"}\n')
    yield Buffer.from('{"value":"3"}\nbad\n{"value":"5"}\n')
  })
  assert.deepEqual([done.code, done.stored], [1, 3])
  assert.match(done.printed, /Line 4: it is not a JSON[\s\S]*3 of 3 records were stored/)
  const nothing = await produced(async function* () {
    yield Buffer.from('bad\n')
  })
  assert.match(nothing.printed, /^ottla: Line 1: it is not a JSON.*\n$/)
})

test('produces the lines read before an interrupt, and prints the count', async () => {
  const done = await produced(async function* (interrupt) {
    yield Buffer.from('{"value":"1"}\n{"value":"2"}\n')
    interrupt()
    await deferred<void>().promise
  })
  assert.deepEqual([done.code, done.stored], [130, 2])
  assert.match(done.printed, /Interrupted[\s\S]*2 of 2 records were stored/)
})

test('accepts a record up to the maximum size that its topic allows', async () => {
  const line = Buffer.from(`{"value":"${'a'.repeat(4_000_000)}"}\n`)
  const input = async function* () {
    yield line
  }
  const done = await produced(input, { 'max.message.bytes': '5000000' })
  assert.deepEqual([done.code, done.stored], [0, 1], done.printed)
  const rejected = await produced(input)
  assert.match(rejected.printed, /MESSAGE_TOO_LARGE.*max\.message\.bytes/)
})

test('progress output does not interleave with typed input', async () => {
  const input = async function* () {
    yield Buffer.from('{"value":"1"}\n')
    yield Buffer.from('{"value":"2"}\n')
  }
  const done = await produced(input, {}, { inputIsTerminal: true, errorIsTerminal: true })
  assert.equal(
    done.printed,
    'Each line that you type becomes a record. Press Ctrl+D to finish.\n2 records stored in t\n',
  )
  assert.match((await produced(input, {}, { errorIsTerminal: true })).printed, /records\/s/)
})

async function withTopics(partitions: Record<string, number>, configs: Record<string, string> = {}) {
  const broker = await Broker.start({ storage: 'memory', port: 0 })
  await using client = await openClient({ bootstrap: broker.bootstrap })
  const topics = Object.entries(partitions).map(([name, count]) => ({ name, partitions: count, configs }))
  await createTopics(client, topics)
  return { ottla: ottlaAt(broker.bootstrap), [Symbol.asyncDispose]: () => broker.close() }
}

const jsonLines = (records: readonly object[]): string => records.map((one) => `${JSON.stringify(one)}\n`).join('')

test('a copy into fewer partitions stops at the first line that does not fit, and works with --repartition', async () => {
  await using cluster = await withTopics({ copy: 2, whole: 2 })
  const { ottla } = cluster
  const file = jsonLines([0, 1, 0, 2, 0, 3].map((partition, n) => ({ partition, key: `k${n % 3}`, value: `${n}` })))
  const text = await ottla(['produce', 'copy', '--json'], { file, code: 1 })
  assert.match(
    text,
    /^ottla: Line 4: .*partition 2.*\n.*--repartition\n3 of 4 records were stored\nNot stored: line 4\n/,
  )
  assert.match(text, /stopped before line 5/)
  assert.deepEqual((await ottla(['consume', 'copy'])).split('\n').toSorted(), ['', '0', '1', '2'])
  assert.equal(await ottla(['produce', 'whole', '--json', '--repartition'], { file }), '')
  const placed = (await ottla(['consume', 'whole', '-F', '%k %p\\n'])).trim().split('\n')
  assert.deepEqual([placed.length, new Set(placed).size], [6, 3])
})

test('names the line that does not fit in a topic that the command creates, or that is the first', async () => {
  await using cluster = await withTopics({ t: 1 })
  const produce = (topic: string, ...partitions: number[]) => {
    const file = jsonLines(partitions.map((partition) => ({ partition, value: 'a' })))
    return cluster.ottla(['produce', topic, '--json'], { file, code: 1 })
  }
  assert.match(await produce('new', 0, 5, 0), /Line 2: .*\n1 of 2 records were stored\n.*before line 3/s)
  assert.match(await produce('t', 5, 0), /Line 1: .*\nNo record was acknowledged\n.*before line 2/s)
})

test('no line after a record that is too large is sent', async () => {
  await using cluster = await withTopics({ t: 1 })
  const text = await cluster.ottla(['produce', 't'], { file: `a\nb\n${'x'.repeat(2_000_000)}\nc\n`, code: 1 })
  assert.match(text, /Line 3: .*MESSAGE_TOO_LARGE.*\n2 of 3 records were stored\nNot stored: line 3\n.*before line 4/)
  assert.equal(await cluster.ottla(['consume', 't']), 'a\nb\n')
})

test('names each line that the broker has rejected among stored ones', async () => {
  await using cluster = await withTopics({ t: 1 }, { 'cleanup.policy': 'compact' })
  const text = await cluster.ottla(['produce', 't', '-K', ':'], { file: 'a:1\nx\nb:2\ny\nz\nc:3\n', code: 1 })
  assert.match(
    text,
    /Line 2: .*INVALID_RECORD.*\n3 of 6 records were stored\nNot stored: lines 2, 4-5\n.* --ignore-lines 1,3,6\n$/,
  )
  assert.equal(await cluster.ottla(['consume', 't']), '1\n2\n3\n')
  const corrected = 'a:1\nx:4\nb:2\ny:5\nz:6\nc:3\n'
  await cluster.ottla(['produce', 't', '-K', ':', '--ignore-lines', '1,3,6'], { file: corrected })
  assert.equal(await cluster.ottla(['consume', 't']), '1\n2\n3\n4\n5\n6\n')
})

test('--key is the key of records without one, and a separator that no line has gets a warning', async () => {
  await using cluster = await withTopics({ t: 1 })
  const { ottla } = cluster
  assert.equal(await ottla(['produce', 't', '--key', 'k', '-K', ':'], { file: 'a:1\n2\n' }), '')
  await ottla(['produce', 't', '--key', 'j', '--json'], { file: jsonLines([{ value: '3' }, { key: 'b', value: '4' }]) })
  assert.match(await ottla(['produce', 't', '-k', '|'], { file: '5\n' }), /No line has the key separator "\|".*--key/)
  assert.equal(await ottla(['consume', 't', '-F', '%k=%v ']), 'a=1 k=2 j=3 b=4 =5 ')
})

test('--whole sends the bytes of a file unchanged, and --json takes any JSON as it is written', async () => {
  await using cluster = await withTopics({ t: 1 })
  const { ottla } = cluster
  const bytes = Buffer.from([0xff, 0xfe, 13, 10, 0, 10])
  await ottla(['produce', 't', '--whole', '--file', '/a.bin'], { files: { '/a.bin': bytes } })
  await ottla(['produce', 't', '--json'], { file: '{"key":7,"value":{"id":12345678901234567890,"a":[1.10]}}' })
  await ottla(['produce', 't', '--json', '--whole'], { file: '\ufeff{\r\n "value": [1]\r\n}\r\n' })
  const records = (await ottla(['consume', 't', '--json'])).trim().split('\n')
  assert.deepEqual(
    records.map((line) => JSON.parse(line)).map(({ key, value }) => [key, value]),
    [
      [null, { base64: bytes.toString('base64') }],
      ['7', '{"id":12345678901234567890,"a":[1.10]}'],
      [null, '[1]'],
    ],
  )
  const file = jsonLines([{ value: 'a', timestamp: 1_700_000_000 }])
  assert.match(await ottla(['produce', 't', '--json'], { file, code: 1 }), /Line 1: the timestamp looks like seconds/)
  const meant = [{ timestamp: '1970-01-20T16:13:20Z' }, { timestamp: 1_700_000_000, offset: 4 }]
  await ottla(['produce', 't', '--json'], { file: jsonLines(meant.map((fields) => ({ value: 'a', ...fields }))) })
})

test('sends more lines from one read than may be pending at once', async () => {
  await using cluster = await withTopics({ t: 1 })
  await cluster.ottla(['produce', 't'], { file: '\n'.repeat(120_000) })
  assert.match(await cluster.ottla(['topic', 'offsets', 't']), /\b120000\b/)
})

test('stops at a timestamp that the topic would delete at once, also if the first record creates it', async () => {
  const settings = { 'log.retention.time.basis': 'timestamp', 'log.retention.hours': '48' }
  await using broker = await Broker.start({ storage: 'memory', port: 0, settings })
  const ottla = ottlaAt(broker.bootstrap)
  await ottla(['topic', 'create', 'aging'])
  await ottla(['topic', 'create', 'kept', '--config', 'retention.time.basis=append'])
  await ottla(['topic', 'create', 'longer', '--config', `retention.ms=${96 * 3_600_000}`])
  const [recent, old] = [1, 72].map((hours) => new Date(Date.now() - hours * 3_600_000).toISOString())
  const inputs = (at: string | undefined) => ({
    '--json': `{"value":"a","timestamp":"${at}"}`,
    '--timestamp-field at': `{"at":"${at}"}`,
    '--csv --timestamp-field at': `at\n${at}\n`,
  })
  for (const [options, file] of Object.entries(inputs(old))) {
    for (const topic of ['aging', 'absent'])
      assert.match(
        await ottla(`produce ${topic} ${options}`.split(' '), { file, code: 1 }),
        new RegExp(`Line \\d: the topic "${topic}" would delete a record of ${old?.slice(0, 10)}.*basis=append`),
      )
    for (const topic of ['kept', 'longer']) await ottla(`produce ${topic} ${options}`.split(' '), { file })
  }
  assert.equal(await ottla(['consume', 'aging']), '')
  for (const [options, file] of Object.entries(inputs(recent)))
    await ottla(`produce aging ${options}`.split(' '), { file })
  for (const topic of ['aging', 'kept', 'longer'])
    assert.equal((await ottla(['consume', topic])).match(/\n/g)?.length, 3)
})
