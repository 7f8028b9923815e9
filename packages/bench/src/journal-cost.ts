/**
 * Prints the costs of `log.journal` (sync-latency.ts measures its benefit): the bytes that a broker writes to the disk for each byte
 * that it receives with `acks=all`, and the CPU time of a restart after SIGKILL under load.
 *
 *   scripts/node26 packages/bench/src/journal-cost.ts [--partitions 1,10,1000] [--value-bytes 100,16000] [--sync-ms 0,2] [--seconds 5]
 *                                                     [--starts 5] [--data DIR]
 *
 * Each request has a record for each partition, and eight connections send requests sequentially. `--sync-ms` is added to the disk's
 * fsync latency under load. The startup time is the median of `--starts` startups on copies of the same data. With
 * `--starts 0` nothing is killed. Linux only.
 */
import { tmpdir } from 'node:os'
import { parseArgs } from 'node:util'
import { NodeDisk } from '@ottla/base/disk'
import { systemTimers } from '@ottla/base/time'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { BrokerProcess } from '../../../tests/support/broker-process.ts'
import { numberOf, runCommand, runGenerator } from './child.ts'
import { produceErrorAt, produceToEachFrame } from './frames.ts'
import { buildGenerators, type Generators, programOf } from './generators.ts'
import { loadDirectory } from './paths.ts'
import { cpuSecondsOf } from './process-cpu.ts'
import { summarize } from './statistics.ts'

const TOPIC = 'each'
const COMMAND_MS_MAX = 120_000
/** The load duration before the kill. It fills the journal with batches from all partitions. */
const SECONDS_BEFORE_KILL = 2

const { values } = parseArgs({
  options: {
    partitions: { type: 'string', default: '1,10,1000' },
    'value-bytes': { type: 'string', default: '100,16000' },
    'sync-ms': { type: 'string', default: '0,2' },
    seconds: { type: 'string', default: '5' },
    starts: { type: 'string', default: '5' },
    data: { type: 'string', default: tmpdir() },
  },
})
const starts = Number(values.starts)
const disk = new NodeDisk()
const directory = `${values.data}/ottla-journal-cost-${process.pid}`
const dataDir = `${directory}/data`
const killedDir = `${directory}/killed`
const library = `${directory}/slow-disk.so`
disk.makeDirectory(directory)
try {
  const generators = await buildGenerators(disk, directory)
  await runCommand('cc', ['-shared', '-fPIC', '-o', library, `${loadDirectory}slow-disk.c`, '-ldl'], {
    timeoutMs: COMMAND_MS_MAX,
  })
  console.log('sync ms  partitions  value bytes  journal  requests/s  written/received  start CPU s')
  for (const syncMs of numbersOf('sync-ms')) {
    for (const partitions of numbersOf('partitions')) {
      for (const valueBytes of numbersOf('value-bytes')) {
        for (const journal of [false, true]) {
          const cells = await measure({ syncMs, partitions, valueBytes, journal }, generators)
          const line = [`${syncMs}`.padStart(7), `${partitions}`.padStart(10), `${valueBytes}`.padStart(11)]
          console.log([...line, (journal ? 'on' : 'off').padStart(7), ...cells].join('  '))
        }
      }
    }
  }
} finally {
  await disk.removeTree(directory)
}

interface Conditions {
  readonly syncMs: number
  readonly partitions: number
  readonly valueBytes: number
  readonly journal: boolean
}

async function measure({ syncMs, partitions, valueBytes, journal }: Conditions, generators: Generators) {
  disk.makeDirectory(dataDir)
  const args = ['--set', `log.journal=${journal}`, '--log-level', 'warn']
  const slowness = [`LD_PRELOAD=${library}`, `SLOW_DIRECTORY=${dataDir}`, `SLOW_MS=${syncMs}`]
  const wrapper = syncMs > 0 ? ['env', ...slowness] : []
  try {
    await using broker = await BrokerProcess.start({ dataDir, args, wrapper })
    await createTopic(broker.bootstrap, partitions)
    const frames = `${directory}/frames`
    const frame = produceToEachFrame({ topic: TOPIC, partitions, valueBytes })
    disk.replaceFile(frames, frame)
    const load = async (seconds: string | number) => {
      const target = ['-b', broker.bootstrap, '-f', frames, '-e', `${produceErrorAt(TOPIC)}`]
      const argv = [...target, '-c', '8', '-t', `${seconds}`]
      return await runGenerator(programOf(generators, 'raw-produce'), argv, { timeoutMs: COMMAND_MS_MAX })
    }
    // Run a short load first, because the first batches of a segment are never written to the journal.
    await load(1)
    const before = writtenBytesOf(broker.pid)
    const result = await load(values.seconds)
    const written = writtenBytesOf(broker.pid) - before
    const cells = [
      (numberOf(result, 'requests') / numberOf(result, 'seconds')).toFixed(1).padStart(10),
      (written / numberOf(result, 'allRequests') / frame.length).toFixed(2).padStart(16),
    ]
    if (starts === 0) return cells
    const killed = load(SECONDS_BEFORE_KILL * 2).catch(() => {})
    await systemTimers.sleep(SECONDS_BEFORE_KILL * 1000)
    await broker.kill()
    await killed
    return [...cells, (await startCpuSeconds(args)).toFixed(2).padStart(11)]
  } finally {
    await disk.removeTree(dataDir)
  }
}

/** Returns the median CPU time of several broker startups after an unclean shutdown. */
async function startCpuSeconds(args: readonly string[]): Promise<number> {
  disk.rename(dataDir, killedDir)
  try {
    const seconds: number[] = []
    for (let i = 0; i < starts; i++) {
      await runCommand('cp', ['-a', killedDir, dataDir], { timeoutMs: COMMAND_MS_MAX })
      const broker = await BrokerProcess.start({ dataDir, args })
      seconds.push(cpuSecondsOf(disk, broker.pid))
      await broker.kill()
      await disk.removeTree(dataDir)
    }
    return summarize(seconds).median
  } finally {
    await disk.removeTree(killedDir)
  }
}

async function createTopic(bootstrap: string, partitions: number): Promise<void> {
  await using client = await openClient({ bootstrap })
  const [created] = await createTopics(client, [{ name: TOPIC, partitions, replicationFactor: 1 }])
  if (created!.error !== null) throw created!.error
}

/** The bytes that the process has written to disk, including pending writeback. */
function writtenBytesOf(pid: number): number {
  return Number(/^write_bytes: (\d+)$/m.exec(disk.readFile(`/proc/${pid}/io`).toString())![1])
}

function numbersOf(option: 'partitions' | 'value-bytes' | 'sync-ms'): number[] {
  return values[option].split(',').map(Number)
}
