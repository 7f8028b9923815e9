/**
 * Measures the time in which this thread's event loop was busy. Its growth in each second is the loop's utilization.
 */
import { performance } from 'node:perf_hooks'

/**
 * Returns the time since the start in which the loop did not wait for events. It includes the time in which the thread
 * waited for a core.
 */
export function eventLoopBusyMs(): number {
  return performance.eventLoopUtilization().active
}
