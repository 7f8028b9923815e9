/**
 * The soak: one broker takes a steady load for minutes, on a topic with retention, a compacted one and a tiered one.
 * Segments are small and the checks frequent, so that each kind of background work happens several times a minute.
 */
import { readFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { useKeys } from '@ottla/base/testing/s3-fixture.ts'
import { BUCKET } from '@ottla/base/testing/s3-server.ts'
import { BrokerProcess } from '../../../../tests/support/broker-process.ts'
import { numberOf } from '../child.ts'
import { GeneratorSession } from '../generator-session.ts'
import { latenciesOf } from '../loads/paced.ts'
import { produceSteadily } from '../loads/steady.ts'
import { sourceFile } from '../paths.ts'
import type { Sample } from '../row.ts'
import type { Field } from '../systems/field.ts'
import type { Settings } from '../systems/system.ts'
import { createTopic } from '../systems/topics.ts'
import { sampleText } from '../tables.ts'
import { observe } from './observer.ts'
import { bySecond, findPeaks, type Latencies, type Observations, PEAK_MS_MIN, type Peak, peakText } from './peaks.ts'

export interface Soak {
  readonly megabytesPerSecond: number
  /** The percentiles of the whole run. */
  readonly latencies: Sample
  /** How often each kind of background work was done. */
  readonly work: Sample
  readonly seconds: readonly { readonly p50: number; readonly max: number }[]
  readonly peaks: readonly Peak[]
}

const LOAD = { partitions: 2, perSecond: 2000, valueBytes: 10_000, uncountedSeconds: 5 }
/** The compacted partitions keep 30 MB each. */
const KEYS = 18_000
const MIB = 1024 * 1024
/** A shorter soak has smaller segments, so that it still sees each kind of work. */
const FULL_SIZE_SECONDS = 120
const CHECK_INTERVAL_MS = '5000'
/** The log event of each kind of background work. */
const WORK = {
  deletions: 'retention.segments-deleted',
  compactions: 'cleaner.log-compacted',
  uploads: 'tiering.segment-uploaded',
}

export async function runSoak({ bench, ottla }: Field, minutes: number): Promise<Soak> {
  const command = await ottla.install()
  await bench.program('steady')
  // A real object store does not take the broker's cores, so this one gets the lowest priority.
  await using s3 = await GeneratorSession.start('nice', ['-n', 19, process.execPath, sourceFile('load/s3.ts')])
  const [directory, seconds] = [bench.newPath(), bench.count(minutes * 60)]
  await using broker = await startBroker(command, { directory, s3Port: numberOf(s3.greeting, 'port') })
  const [{ bootstrap, pid }, topics, path] = [broker, topicsOf(seconds), bench.newPath()]
  for (const [name, settings] of Object.entries(topics))
    await createTopic({ system: ottla, bootstrap, pids: [pid] }, name, { ...LOAD, durability: 'default', settings })
  await bench.settle()
  const done = new AbortController()
  const load = { ...LOAD, bootstrap, topics: Object.keys(topics), seconds }
  const [result, observations] = await Promise.all([
    produceSteadily(bench, { ...load, options: ['-k', KEYS, '-o', path] }).finally(() => done.abort()),
    observe(broker, { directory, signal: done.signal }),
  ])
  const latencies = readLatencies(path, numberOf(result, 'startMs'))
  return {
    megabytesPerSecond: (LOAD.perSecond * LOAD.valueBytes) / 1e6,
    latencies: latenciesOf(result),
    work: countWork(observations),
    seconds: bySecond(latencies),
    peaks: findPeaks(latencies, observations),
  }
}

/** Returns the list of all peaks, and then the summary. */
export function soakText(soak: Soak): string {
  return [...soak.peaks.map(peakText), `${soakSummary(soak)}\n${sampleText(soak.latencies)}`].join('\n\n')
}

export function soakSummary({ seconds, work, peaks }: Soak): string {
  return `${seconds.length} s with ${sampleText(work)}. Peaks above ${PEAK_MS_MIN} ms: ${peaks.length}.`
}

/** The sizes differ, so that the topics do not always roll together. */
function topicsOf(seconds: number): Record<string, Settings> {
  const size = (mebibytes: number): string =>
    `${Math.round(mebibytes * MIB * Math.min(1, seconds / FULL_SIZE_SECONDS))}`
  return {
    retained: { 'segment.bytes': size(80), 'retention.bytes': size(160) },
    compacted: { 'segment.bytes': size(48), 'cleanup.policy': 'compact' },
    tiered: {
      'segment.bytes': size(64),
      'remote.storage.enable': 'true',
      'local.retention.bytes': size(64),
      'retention.bytes': size(256),
    },
  }
}

async function startBroker(
  command: string,
  { directory, s3Port }: { directory: string; s3Port: number },
): Promise<BrokerProcess> {
  const settings = {
    'remote.log.storage.system.enable': 'true',
    'object.store': `s3://${BUCKET}/soak?endpoint=http://127.0.0.1:${s3Port}&region=us-east-1`,
    'log.initial.task.delay.ms': '0',
    'log.retention.check.interval.ms': CHECK_INTERVAL_MS,
    'log.cleaner.backoff.ms': CHECK_INTERVAL_MS,
    'remote.log.manager.task.interval.ms': CHECK_INTERVAL_MS,
  }
  // The broker inherits made-up credentials in place of the machine's.
  useKeys()
  return await BrokerProcess.start({
    ottla: command,
    dataDir: directory,
    wrapper: ['env', `NODE_OPTIONS=--import=${pathToFileURL(sourceFile('load/stalls.ts'))}`],
    args: [
      '--http',
      '127.0.0.1:0',
      ...Object.entries(settings).flatMap(([name, value]) => ['--set', `${name}=${value}`]),
    ],
  })
}

function readLatencies(path: string, startMs: number): Latencies {
  const times = new Float64Array(new Uint8Array(readFileSync(path)).buffer)
  const records = times.length / 2
  return {
    startMs,
    perSecond: LOAD.perSecond,
    acknowledgedMs: times.subarray(0, records),
    lateMs: times.subarray(records),
  }
}

function countWork({ events }: Observations): Sample {
  const count = (event: string): number => events.filter(({ text }) => text.includes(event)).length
  return Object.fromEntries(Object.entries(WORK).map(([kind, event]) => [kind, count(event)]))
}
