/**
 * Watches a broker during the soak: its log, its metrics, its files, and what Linux reports about it and the machine.
 */
import { existsSync, globSync, readFileSync } from 'node:fs'
import { systemClock, systemTimers } from '@ottla/base/time'
import type { BrokerProcess } from '../../../../tests/support/broker-process.ts'
import { numberText } from '../tables.ts'
import type { Event, Observations, Reading } from './peaks.ts'

const SYSTEM_INTERVAL_MS = 100
/** A scrape takes a turn of the broker's event loop, so it is rarer. */
const METRICS_INTERVAL_MS = 500
const COUNTER = /^ottla_((?:log|journal|cleaner|remote)_\w+)_total(?:\{.*\})? (\S+)$/gm
const CHECKPOINT = /^ottla_journal_checkpoint_seconds\S* (\S+)$/m
/**
 * A checkpoint begins a journal file, a roll begins a segment, and compaction writes a segment under a temporary name.
 */
const FILES = ['.ottla_journal_*', '*/*.log*']
/** The length of a tick in `/proc/stat`. */
const TICK_MS = 10

/** Observes until the signal aborts. Rejects if the broker exits. */
export async function observe(
  broker: BrokerProcess,
  { directory, signal }: { directory: string; signal: AbortSignal },
): Promise<Observations> {
  const [events, system, metrics]: [Event[], Reading[], Reading[]] = [[], [], []]
  const every = async (intervalMs: number, look: (sinceMs: number) => unknown): Promise<void> => {
    let lastMs = systemClock.wallMs()
    // The last look comes after the signal, so that a peak at the very end has a reading after it.
    for (let isLast = false; !isLast; await systemTimers.sleep(intervalMs)) {
      const sinceMs = lastMs
      isLast = signal.aborted
      lastMs = systemClock.wallMs()
      await look(sinceMs)
    }
  }
  const note = (text: string, sinceMs: number): void => {
    const endMs = systemClock.wallMs()
    events.push({ text, endMs, durationMs: endMs - sinceMs })
  }
  let files = new Set<string>()
  let checkpointSeconds = '0'
  await Promise.all([
    every(SYSTEM_INTERVAL_MS, (sinceMs) => {
      system.push({ atMs: systemClock.wallMs(), counters: systemCounters(broker.pid) })
      const now = new Set(globSync(FILES, { cwd: directory }))
      for (const file of now.difference(files)) note(`${file} appeared`, sinceMs)
      for (const file of files.difference(now)) note(`${file} disappeared`, sinceMs)
      files = now
    }),
    every(METRICS_INTERVAL_MS, async (sinceMs) => {
      const text = await (await fetch(`${broker.httpUrl}/metrics`)).text()
      metrics.push({ atMs: systemClock.wallMs(), counters: metricCounters(text) })
      const [, seconds = '0'] = CHECKPOINT.exec(text) ?? []
      if (seconds !== checkpointSeconds) note(`A checkpoint of ${numberText(Number(seconds) * 1000)} ms ended`, sinceMs)
      checkpointSeconds = seconds
    }),
  ])
  return { events: [...events, ...broker.logLines.flatMap(eventsOfLine)], readings: { system, metrics } }
}

/** Sums each counter of background work over its labels. */
export function metricCounters(text: string): Record<string, number> {
  const counters: Record<string, number> = {}
  for (const [, name, value] of text.matchAll(COUNTER)) counters[name!] = (counters[name!] ?? 0) + Number(value)
  return counters
}

/**
 * Parses a line of the broker or of load/stalls.ts. Other output, such as a warning of Node, has no time, and yields no
 * event.
 */
export function eventsOfLine(line: string): Event[] {
  if (!line.startsWith('{')) return []
  const { time, message, event, topic, partition, durationMs = null } = JSON.parse(line)
  const text = [message, event && `(${event})`, topic && `${topic}-${partition ?? '*'}`].filter(Boolean).join(' ')
  return [{ text, endMs: Date.parse(time), durationMs }]
}

function systemCounters(pid: number): Record<string, number> {
  // A kernel may lack the accounting of pressure or of I/O.
  const field = (path: string, pattern: RegExp): number =>
    existsSync(path) ? Number(pattern.exec(readFileSync(path, 'utf8'))?.[1] ?? 0) : 0
  return {
    'event loop ran ms': field(`/proc/${pid}/schedstat`, /^(\d+)/) / 1e6,
    'event loop awaited a core ms': field(`/proc/${pid}/schedstat`, /^\d+ (\d+)/) / 1e6,
    'broker read MB': field(`/proc/${pid}/io`, /^rchar: (\d+)/m) / 1e6,
    'broker wrote MB': field(`/proc/${pid}/io`, /^wchar: (\d+)/m) / 1e6,
    'disks wrote MB': (field('/proc/vmstat', /^pgpgout (\d+)/m) * 1024) / 1e6,
    'tasks awaited I/O ms': field('/proc/pressure/io', /^some .* total=(\d+)/) / 1000,
    'hypervisor stole ms': field('/proc/stat', /^cpu +(?:\d+ ){7}(\d+)/) * TICK_MS,
  }
}
