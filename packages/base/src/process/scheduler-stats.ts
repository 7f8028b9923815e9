/** Reads what the system's scheduler knows about the main thread, which shows why it has stalled. */
import { fs } from '../node-modules.ts'

/** What the main thread has done since the process started. */
export interface SchedulerStats {
  readonly cpuMs: number
  /** The time in which it could have run, but had no core. Only Linux reports it; it is 0 elsewhere. */
  readonly coreWaitMs: number
  readonly majorFaults: number
}

export function schedulerStats(): SchedulerStats {
  const { userCPUTime, systemCPUTime, majorPageFault: majorFaults } = process.resourceUsage()
  try {
    const [runningNs, waitingNs] = fs.readFileSync('/proc/self/schedstat', 'latin1').split(' ').map(Number)
    return { cpuMs: runningNs! / 1e6, coreWaitMs: waitingNs! / 1e6, majorFaults }
  } catch {
    return { cpuMs: (userCPUTime + systemCPUTime) / 1e3, coreWaitMs: 0, majorFaults }
  }
}
