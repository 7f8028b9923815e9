/** The standard process metrics that monitoring systems expect. */
import fs from 'node:fs'
import { getHeapStatistics } from 'node:v8'
import { openFilesMax } from '../process/process-limits.ts'
import { schedulerStats } from '../process/scheduler-stats.ts'
import { systemClock } from '../time/clock.ts'

export interface ProcessStats {
  readonly cpuSeconds: number
  /** The start time of the process, in seconds since the Unix epoch. */
  readonly startSeconds: number
  /** The number of open files, or -1 if the system does not report it. */
  readonly openFiles: number
  readonly openFilesMax: number
  /** The JavaScript heap of the calling thread. */
  readonly heapBytes: number
  readonly heapBytesMax: number
  readonly coreWaitSeconds: number
}

export function processStats(): ProcessStats {
  const { user, system } = process.cpuUsage()
  const heap = getHeapStatistics()
  return {
    cpuSeconds: (user + system) / 1e6,
    startSeconds: Math.round(systemClock.wallMs() / 1000 - process.uptime()),
    openFiles: openFiles(),
    openFilesMax: openFilesMax(),
    heapBytes: heap.used_heap_size,
    heapBytesMax: heap.heap_size_limit,
    coreWaitSeconds: schedulerStats().coreWaitMs / 1000,
  }
}

function openFiles(): number {
  try {
    // Listing 15,000 descriptors takes 50 ms. Linux 6.2 and later report their number as the directory's size.
    return fs.statSync('/proc/self/fd').size || fs.readdirSync('/proc/self/fd').length
  } catch {
    return -1
  }
}
