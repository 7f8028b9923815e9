/**
 * Runs one repetition of a workload against one broker: creates its topic with the required durability, waits for an idle
 * disk, and measures the broker's process.
 */

import { openClient } from '@ottla/client'
import { createTopics, deleteTopics } from '@ottla/client/admin'
import { runCommand } from './child.ts'
import { type LoopDelay, type LoopReading, loopDelayBetween } from './loop-delay.ts'
import { type ProcessSample, sampleProcess } from './process-sample.ts'
import type { Outcome, Row, RowRun, Sample, Surroundings } from './row.ts'
import type { LiveBroker, SystemUnderTest } from './systems/system-under-test.ts'

export interface MeasureOptions extends Surroundings {
  readonly progress: (line: string) => void
}

export interface Turn {
  readonly row: Row
  readonly system: SystemUnderTest
  /** The running broker that several workloads share, or null if this workload starts its own brokers. */
  readonly broker: LiveBroker | null
  /** The name of the topic, which is also used in file names. It is unique to each run of a workload. */
  readonly name: string
  readonly repetition: number
}

/** A snapshot of a process's metrics. */
interface Reading {
  readonly process: ProcessSample | null
  readonly loop: LoopReading | null
}

/** Pause between creating or filling the topic and starting the workload, in ms. */
const SETTLE_MS = 300
const SYNC_MS_MAX = 120_000
/** The workload fails if the files of deleted partitions are not removed within this time. */
const DELETE_MS_MAX = 60_000
const DELETE_RETRY_MS = 50
const MILLION = 1e6
const GIGABYTE = 1e9

export async function measureTurn(turn: Turn, options: MeasureOptions): Promise<Sample> {
  const { row, broker } = turn
  const run = rowRun(turn, options)
  if (broker === null || row.partitions === undefined) return toSample(turn, await row.run(run), null)
  await makeTopic(turn, broker)
  await row.prepare?.(run)
  // Flush the dirty pages of earlier workloads, whose writeback would slow down this workload.
  await runCommand('sync', [], { timeoutMs: SYNC_MS_MAX })
  await options.ports.timers.sleep(SETTLE_MS)
  const before = await readBroker(broker, options)
  const outcome = await row.run(run)
  const after = await readBroker(broker, options)
  await deleteTopic(turn, broker, options)
  return toSample(turn, outcome, { before, after })
}

function rowRun({ system, broker, name }: Turn, options: MeasureOptions): RowRun {
  const { ports, directory } = options
  return {
    ...options,
    system: { name: system.name, pid: broker?.pid ?? 0 },
    bootstrap: broker?.bootstrap ?? '',
    topic: name,
    startBroker: async (data, more = {}) =>
      await system.start({
        ...ports,
        ...more,
        dataDirectory: `${directory}/${name}-${system.name}-${data}`,
        watchesLoop: false,
      }),
  }
}

async function makeTopic({ row, system, name }: Turn, { bootstrap }: LiveBroker): Promise<void> {
  await using client = await openClient({ bootstrap })
  const durable = row.durability === null ? {} : system.topicConfigs[row.durability]
  // Remove deleted files immediately. Otherwise the kernel would write back their dirty pages during the next workload.
  const configs = { 'file.delete.delay.ms': '0', ...durable }
  const topic = { name, partitions: row.partitions!, replicationFactor: 1, configs }
  for (const { error } of await createTopics(client, [topic])) if (error !== null) throw error
}

/**
 * Deletes the topic, and resolves when its files are removed. Otherwise the kernel would write back a suspended broker's data during the
 * next workload.
 */
async function deleteTopic({ name }: Turn, broker: LiveBroker, { ports }: MeasureOptions): Promise<void> {
  await using client = await openClient({ bootstrap: broker.bootstrap })
  for (const { error } of await deleteTopics(client, [name])) if (error !== null) throw error
  const endMs = ports.clock.monotonicMs() + DELETE_MS_MAX
  while (ports.disk.list(broker.logDirectory).some((entry) => entry.name.startsWith(`${name}-`))) {
    if (ports.clock.monotonicMs() > endMs)
      throw new Error(`Cannot continue: the files of the deleted topic ${name} still exist`)
    await ports.timers.sleep(DELETE_RETRY_MS)
  }
}

async function readBroker(broker: LiveBroker, { ports }: MeasureOptions): Promise<Reading> {
  return { process: sampleProcess(ports.disk, broker.pid), loop: await broker.loopReading() }
}

function toSample(turn: Turn, outcome: Outcome, readings: { before: Reading; after: Reading } | null): Sample {
  const { metrics, messages, bytes, loadCpuPerMillion, latencies = null } = outcome
  const cpuSeconds = readings === null ? null : cpuBetween(readings.before, readings.after)
  return {
    system: turn.system.name,
    repetition: turn.repetition,
    metrics,
    latencies,
    loadCpuPerMillion,
    brokerCpuPerMillion: perUnit(cpuSeconds, messages, MILLION),
    brokerCpuPerGigabyte: perUnit(cpuSeconds, bytes, GIGABYTE),
    residentBytes: readings?.after.process?.residentBytes ?? null,
    loopDelay: readings === null ? null : loopBetween(readings.before, readings.after),
  }
}

function cpuBetween(before: Reading, after: Reading): number | null {
  return before.process === null || after.process === null ? null : after.process.cpuSeconds - before.process.cpuSeconds
}

function perUnit(seconds: number | null, count: number, unit: number): number | null {
  return seconds === null || count === 0 ? null : (seconds / count) * unit
}

function loopBetween(before: Reading, after: Reading): LoopDelay | null {
  return before.loop === null || after.loop === null ? null : loopDelayBetween(before.loop, after.loop)
}
