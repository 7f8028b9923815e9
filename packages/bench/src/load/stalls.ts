/**
 * The soak preloads this into a broker (`--import`). It adds a line to the broker's log for each long garbage
 * collection and each delay of the event loop. `time` is the end of the stall.
 */
import { PerformanceObserver } from 'node:perf_hooks'
import { isMainThread } from 'node:worker_threads'

const COLLECTION_MS_MIN = 2
const DELAY_MS_MIN = 5
const TICK_MS = 5
/** The names of `perf_hooks.constants.NODE_PERFORMANCE_GC_…`, by value. */
const COLLECTIONS: Readonly<Record<number, string>> = { 1: 'minor', 4: 'major', 8: 'incremental', 16: 'weak callbacks' }

function report(message: string, { startMs, durationMs }: { startMs: number; durationMs: number }): void {
  const time = new Date(Date.now() - performance.now() + startMs + durationMs)
  process.stderr.write(`${JSON.stringify({ time, message, durationMs })}\n`)
}

function watchCollections(): void {
  new PerformanceObserver((list) => {
    for (const entry of list.getEntries()) {
      if (entry.duration < COLLECTION_MS_MIN) continue
      const { kind } = (entry as unknown as { detail: { kind: number } }).detail
      report(`Garbage collection (${COLLECTIONS[kind] ?? kind})`, {
        startMs: entry.startTime,
        durationMs: entry.duration,
      })
    }
  }).observe({ entryTypes: ['gc'] })
}

/** The thread's CPU time distinguishes a long turn from a thread that was blocked or preempted. */
function watchEventLoop(): void {
  const read = () => {
    const { user, system } = process.threadCpuUsage()
    return { atMs: performance.now(), cpuMs: (user + system) / 1000 }
  }
  let last = read()
  setInterval(() => {
    const now = read()
    const delay = { startMs: last.atMs + TICK_MS, durationMs: now.atMs - last.atMs - TICK_MS }
    if (delay.durationMs >= DELAY_MS_MIN)
      report(`Event loop delay (${Math.round(now.cpuMs - last.cpuMs)} ms of CPU time)`, delay)
    last = now
  }, TICK_MS).unref()
}

if (isMainThread) {
  watchCollections()
  watchEventLoop()
}
