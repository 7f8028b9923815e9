/** The real writeback thread: which calls it makes, and what happens if a filter forbids them. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { BrokerProcess } from '../../support/broker-process.ts'
import { compileC } from '../../support/c-compiler.ts'
import { needs } from '../../support/debian.ts'
import { batchOf, connect, createTopic, produce } from '../../support/requests.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'

const options = process.platform === 'linux' ? await needs('gcc', 'strace') : { skip: 'needs Linux' }

/** Sends batches that are small enough for the journal, until the condition holds. */
async function produceUntil(broker: BrokerProcess, what: string, condition: () => boolean) {
  await using connection = await connect(broker)
  await createTopic(connection, { name: 't' })
  const batch = batchOf([Buffer.alloc(50_000)])
  await waitUntil(what, async () => {
    assert.equal((await produce(connection, { topic: 't' }, batch)).error, 'NONE')
    return condition()
  })
}

test('a thread starts the writeback of a segment, with no flag that would consume an I/O error', options, async () => {
  using directory = new TempDirectory('writeback')
  const trace = directory.of('trace')
  const wrapper = ['strace', '-D', '-f', '-y', '-o', trace, '-e', 'trace=sync_file_range']
  await using broker = await BrokerProcess.start({ dataDir: directory.of('data'), wrapper })
  const calls = () => [
    ...readFileSync(trace, 'utf8').matchAll(/^(\d+) +sync_file_range\(.*\.log>, \d+, \d+, (.*)\) = 0$/gm),
  ]
  await produceUntil(broker, 'three calls', () => calls().length >= 3)
  for (const [, thread, flags] of calls())
    assert.deepEqual([Number(thread) === broker.pid, flags], [false, 'SYNC_FILE_RANGE_WRITE'])
  assert.deepEqual(await broker.stop(), { exitCode: 0, signal: null })
})

test(
  'a broker serves under a filter that kills for sync_file_range, and says what it does instead',
  options,
  async () => {
    using directory = new TempDirectory('writeback')
    const program = directory.of('kill-on-call')
    await compileC(['-o', program, `${import.meta.dirname}/kill-on-call.c`])
    await using broker = await BrokerProcess.start({
      dataDir: directory.of('data'),
      wrapper: [program, 'sync_file_range'],
    })
    const reason = /written back with fsyncs instead of sync_file_range: a system call filter kills the process/
    await produceUntil(broker, 'the log line', () => broker.logLines.some((line) => reason.test(line)))
    assert.deepEqual(await broker.stop(), { exitCode: 0, signal: null })
  },
)
