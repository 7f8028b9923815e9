/**
 * Reads the CPU time and resident memory of another process from `/proc`. On systems other than Linux, no sample is available.
 */
import type { Disk } from '@ottla/base/disk'

export interface ProcessSample {
  /** User and system time of all threads since the process started. */
  readonly cpuSeconds: number
  readonly residentBytes: number
}

/** USER_HZ: ticks per second in `/proc`, the same on every architecture that Node runs on. */
const TICKS_PER_SECOND = 100
/** Indexes into the fields that follow the command name. Index 0 is field 3 of proc(5). */
const USER_TICKS_AT = 14 - 3
const SYSTEM_TICKS_AT = 15 - 3

/** Samples the process. Returns null if there is no `/proc` or no such process. */
export function sampleProcess(disk: Disk, pid: number): ProcessSample | null {
  const directory = `/proc/${pid}`
  if (!disk.exists(`${directory}/stat`)) return null
  return parseProcessSample(
    disk.readFile(`${directory}/stat`).toString(),
    disk.readFile(`${directory}/status`).toString(),
  )
}

export function parseProcessSample(stat: string, status: string): ProcessSample {
  // The command name is in parentheses, and can contain spaces and parentheses itself.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  return {
    cpuSeconds: (Number(fields[USER_TICKS_AT]) + Number(fields[SYSTEM_TICKS_AT])) / TICKS_PER_SECOND,
    residentBytes: statusBytes(status, 'VmRSS'),
  }
}

function statusBytes(status: string, name: string): number {
  const match = new RegExp(`^${name}:\\s*(\\d+) kB$`, 'm').exec(status)
  return match === null ? 0 : Number(match[1]) * 1024
}
