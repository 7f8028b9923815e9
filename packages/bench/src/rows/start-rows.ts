/** Startup benchmarks: the time until a broker process serves requests, its idle resource usage, and embedded broker startup. */

import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { NODE26 } from '../../../../tests/support/processes.ts'
import { numberOf, runGenerator } from '../child.ts'
import { sourceFile } from '../paths.ts'
import { sampleProcess } from '../process-sample.ts'
import type { Group, Outcome, Row, RowRun } from '../row.ts'
import { summarize } from '../statistics.ts'
import type { LiveBroker } from '../systems/system-under-test.ts'

interface Start {
  readonly index: number
  readonly isLast: boolean
}

const STARTS = { full: 3, quick: 2 }
/** A broker is considered idle after this time without requests. */
const SETTLE_MS = 2000
/** The period over which the CPU usage of an idle broker is measured. */
const IDLE_MS = { full: 10_000, quick: 3000 }
const TOPICS = 100
const RUN_MS_MAX = 60_000
const MEGABYTE = 1e6
/** The factor by which Ottla must start faster, and use less memory, than other brokers. */
const START_REQUIRED = 2

const IDLE_CPU = 'idle CPU per second ms'
const START_ROW = { durability: null, required: START_REQUIRED, quick: true } as const

export function startGroup(): Group {
  return { name: 'start', hasBroker: false, rows: [emptyRow(), topicsRow(), memoryRow()] }
}

function emptyRow(): Row {
  return {
    ...START_ROW,
    name: 'start of a broker on an empty directory',
    metrics: [
      { name: 'ready after ms', target: { atMost: 400 } },
      { name: 'idle MB', target: { atMost: 100 } },
      { name: IDLE_CPU },
    ],
    run: async (run) => await measureStarts(run, async ({ index }) => await run.startBroker(`empty-${index}`)),
  }
}

/** Measures broker startup with existing data after a clean shutdown. */
function topicsRow(): Row {
  return {
    ...START_ROW,
    name: `start of a broker with ${TOPICS} topics`,
    metrics: [{ name: 'ready after ms' }, { name: 'idle MB' }, { name: IDLE_CPU }],
    run: async (run) => {
      const start = async (keepsData: boolean) => await run.startBroker('topics', { keepsData })
      await makeTopics(start)
      return await measureStarts(run, async ({ isLast }) => await start(!isLast))
    },
  }
}

function memoryRow(): Row {
  return {
    name: 'Broker.start in memory, in a program that has loaded it',
    metrics: [{ name: 'first ms', target: { atMost: 50 } }, { name: 'later ms' }],
    durability: null,
    systems: ['ottla'],
    quick: true,
    run: async () => {
      const argv = [sourceFile('load/in-memory-start.ts')]
      const result = await runGenerator(NODE26, argv, { timeoutMs: RUN_MS_MAX })
      const metrics = { 'first ms': numberOf(result, 'firstMs'), 'later ms': numberOf(result, 'laterMs') }
      return { metrics, messages: 0, bytes: 0, loadCpuPerMillion: null }
    },
  }
}

/** Measures several consecutive broker startups. The last broker keeps running until it is idle. */
async function measureStarts(run: RowRun, start: (which: Start) => Promise<LiveBroker>): Promise<Outcome> {
  const readyMs: number[] = []
  let idle = { residentBytes: Number.NaN, cpuMs: Number.NaN }
  const starts = run.quick ? STARTS.quick : STARTS.full
  for (let i = 1; i <= starts; i++) {
    await using broker = await start({ index: i, isLast: i === starts })
    readyMs.push(broker.readyMs)
    if (i === starts) idle = await watchIdle(run, broker.pid)
  }
  const metrics = {
    'ready after ms': summarize(readyMs).median,
    'idle MB': idle.residentBytes / MEGABYTE,
    [IDLE_CPU]: idle.cpuMs,
  }
  return { metrics, messages: 0, bytes: 0, loadCpuPerMillion: null }
}

/** Measures an idle broker's memory and its CPU time per second. The CPU time is NaN if the system does not report it. */
async function watchIdle({ ports, quick }: RowRun, pid: number): Promise<{ residentBytes: number; cpuMs: number }> {
  await ports.timers.sleep(SETTLE_MS)
  const idleMs = quick ? IDLE_MS.quick : IDLE_MS.full
  const before = sampleProcess(ports.disk, pid)
  await ports.timers.sleep(idleMs)
  const after = sampleProcess(ports.disk, pid)
  if (before === null || after === null) return { residentBytes: Number.NaN, cpuMs: Number.NaN }
  return {
    residentBytes: after.residentBytes,
    cpuMs: ((after.cpuSeconds - before.cpuSeconds) / (idleMs / 1000)) * 1000,
  }
}

async function makeTopics(start: (keepsData: boolean) => Promise<LiveBroker>): Promise<void> {
  await using broker = await start(true)
  await using client = await openClient({ bootstrap: broker.bootstrap })
  const topics = Array.from({ length: TOPICS }, (_, index) => ({
    name: `topic-${index}`,
    partitions: 1,
    replicationFactor: 1,
  }))
  for (const { error } of await createTopics(client, topics)) if (error !== null) throw error
}
