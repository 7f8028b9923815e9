/** The real syncfs thread: which calls it makes, and what happens if the call fails or a filter forbids it. */
import assert from 'node:assert/strict'
import { readFileSync, statfsSync, writeFileSync } from 'node:fs'
import { release, tmpdir } from 'node:os'
import { test } from 'node:test'
import { syncfsObjection } from '@ottla/base/testing/internals.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { compileC } from '../../support/c-compiler.ts'
import { needs } from '../../support/debian.ts'
import { succeed } from '../../support/processes.ts'
import { batchOf, connect, createTopic, endOffset, produce } from '../../support/requests.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'

const PARTITIONS = 200
const skip = process.platform === 'linux' ? syncfsObjection(release(), statfsSync(tmpdir()).type) : 'needs Linux'
const options = skip === null ? await needs('gcc', 'strace') : { skip }

/**
 * Writes a record to each new partition, stops the broker, and reads the records' offsets in the next process. Returns
 * the first one's log.
 */
async function writeAndRestart(dataDir: string, wrapper: readonly string[]): Promise<string> {
  const partitions = Array.from({ length: PARTITIONS }, (_, index) => index)
  await using broker = await BrokerProcess.start({ dataDir, wrapper })
  {
    await using connection = await connect(broker)
    await createTopic(connection, { name: 't', partitions: PARTITIONS })
    const write = (partition: number) => produce(connection, { topic: 't', partition }, batchOf(['x']))
    await Promise.all(partitions.map((one) => waitUntil('a write', async () => (await write(one)).error === 'NONE')))
  }
  assert.deepEqual(await broker.stop(), { exitCode: 0, signal: null })
  await using next = await BrokerProcess.start({ dataDir })
  await using connection = await connect(next)
  for (const partition of partitions) assert.equal(await endOffset(connection, 't', partition), 1)
  return broker.logLines.join('\n')
}

/** Repeats the run until it calls syncfs, because the broker avoids that while other tests have many dirty pages. */
async function tracedRun(more: readonly string[]) {
  const run = { trace: '', log: '' }
  await waitUntil('the calls', async () => {
    using directory = new TempDirectory('syncfs')
    const calls = ['-e', 'trace=syncfs,fsync,fdatasync', ...more]
    const wrapper = ['strace', '-D', '-f', '--seccomp-bpf', '-y', '-o', directory.of('trace'), ...calls]
    run.log = await writeAndRestart(directory.of('data'), wrapper)
    run.trace = readFileSync(directory.of('trace'), 'utf8')
    return /syncfs\(\d/.test(run.trace)
  })
  return run
}

/** A log's time index is fsynced only when the log is closed. */
function closedWithFsyncs(trace: string): number {
  return trace.match(/fdatasync\(.*\.timeindex>/g)?.length ?? 0
}

test('a sync ends with a flush of the disk, and covers only the paths on its file system', options, async () => {
  using directory = new TempDirectory('syncfs')
  for (const name of ['anchor', 'file']) writeFileSync(directory.of(name), name)
  const strace = ['-f', '--seccomp-bpf', '-o', directory.of('trace'), '-e', 'trace=syncfs,fsync,fdatasync']
  const program = [process.execPath, `${import.meta.dirname}/syncfs-program.ts`, directory.of('anchor')]
  const paths = [directory.of('file'), directory.of('missing'), directory.path, '/proc/version']
  const { output } = await succeed('strace', [...strace, ...program, ...paths])
  assert.equal(`${output}`, 'durable unknown durable unknown\n')
  // strace installs a system call filter, whose trial uses the descriptor -1.
  const calls = readFileSync(directory.of('trace'), 'utf8').match(/\w*sync\w*(?=\(\d)/g)
  assert.deepEqual(calls, ['syncfs', 'fdatasync', 'syncfs', 'fdatasync'])
})

test('after one failed syncfs, each file gets its fsync', options, async () => {
  const failure = ['-e', 'inject=syncfs:error=EIO:when=1']
  const { trace, log } = await tracedRun(failure)
  assert.deepEqual([trace.match(/syncfs\(\d/g)!.length, closedWithFsyncs(trace)], [1, PARTITIONS])
  assert.match(log, /syncfs has failed, so files are fsynced one by one/)
})

test('a broker serves under a filter that kills for syncfs, and says what it does instead', options, async () => {
  using directory = new TempDirectory('syncfs')
  const program = directory.of('kill-on-call')
  await compileC(['-o', program, `${import.meta.dirname}/kill-on-call.c`])
  const log = await writeAndRestart(directory.of('data'), [program, 'syncfs'])
  assert.match(log, /instead of with syncfs: a system call filter kills the process/)
})
