/** Reads the CPU time, memory and file descriptors of processes from Linux's `/proc`. */
import { readdirSync, readFileSync } from 'node:fs'

export interface ThreadTime {
  readonly seconds: number
  /** Whether the thread is one of a JVM's compilers. */
  readonly isCompiler: boolean
}

/** The threads of some processes, by thread id. */
export type ThreadTimes = ReadonlyMap<string, ThreadTime>

/** USER_HZ: ticks per second in `/proc`, the same on every architecture that Node runs on. */
const TICKS_PER_SECOND = 100
/** The index of utime among the fields that follow the command name. Then come stime, cutime and cstime. */
const USER_TICKS_AT = 11
const COMPILER_THREAD = /^C[12] Compiler/

/** Reads the scheduler's statistics, which have a precision of nanoseconds. */
export function threadTimes(pids: readonly number[]): ThreadTimes {
  const threads = new Map<string, ThreadTime>()
  for (const pid of pids) {
    for (const id of readdirSync(`/proc/${pid}/task`)) {
      const read = (file: string): string => readFileSync(`/proc/${pid}/task/${id}/${file}`, 'utf8')
      try {
        const seconds = Number(read('schedstat').split(' ')[0]) / 1e9
        threads.set(id, { seconds, isCompiler: COMPILER_THREAD.test(read('comm')) })
      } catch (error) {
        // The thread may have exited since the directory was listed.
        if (!['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error
      }
    }
  }
  return threads
}

/**
 * Returns the CPU seconds between two readings. `compilers` is null without such threads. A thread that has exited is
 * not counted.
 */
export function spentBetween(before: ThreadTimes, after: ThreadTimes): { work: number; compilers: number | null } {
  let work = 0
  let compilers: number | null = null
  for (const [id, { seconds, isCompiler }] of after) {
    const spent = seconds - (before.get(id)?.seconds ?? 0)
    if (isCompiler) compilers = (compilers ?? 0) + spent
    else work += spent
  }
  return { work, compilers }
}

/**
 * Returns the CPU seconds of a process, including its exited threads, and those of the children that it has waited for.
 */
export function processSeconds(pid: number): { own: number; children: number } {
  return parseStat(readFileSync(`/proc/${pid}/stat`, 'utf8'))
}

export function parseStat(stat: string): { own: number; children: number } {
  // The command name is in parentheses, and can contain spaces and parentheses itself.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  const pairAt = (at: number): number => (Number(fields[at]) + Number(fields[at + 1])) / TICKS_PER_SECOND
  return { own: pairAt(USER_TICKS_AT), children: pairAt(USER_TICKS_AT + 2) }
}

/** Returns the resident memory in MB: the current size (VmRSS), or the largest since the process started (VmHWM). */
export function residentMegabytes(pid: number, field: 'VmRSS' | 'VmHWM' = 'VmRSS'): number {
  const [, kibibytes] = new RegExp(`^${field}:\\s*(\\d+) kB$`, 'm').exec(readFileSync(`/proc/${pid}/status`, 'utf8'))!
  return (Number(kibibytes) * 1024) / 1e6
}

export function openDescriptors(pid: number): number {
  return readdirSync(`/proc/${pid}/fd`).length
}
