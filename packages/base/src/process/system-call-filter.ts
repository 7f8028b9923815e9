/**
 * Finds out whether a seccomp filter kills this process for a system call, as systemd's `SystemCallFilter` does by
 * default. The process cannot read its filter, and would not survive trying the call. So a child process, which
 * inherits the filter, tries it instead.
 */
import { fs } from '../node-modules.ts'

const TRIAL_MS_MAX = 30_000

/** The numbers of the calls on 64-bit Linux. */
const NUMBERS = {
  memfd_create: { x64: 319, arm64: 279 },
  socketpair: { x64: 53, arm64: 199 },
  mincore: { x64: 27, arm64: 232 },
  sendfile: { x64: 40, arm64: 71 },
  sendto: { x64: 44, arm64: 206 },
  sync_file_range: { x64: 277, arm64: 84 },
  syncfs: { x64: 306, arm64: 267 },
  cachestat: { x64: 451, arm64: 451 },
} as const

export type SystemCall = keyof typeof NUMBERS

/** The arguments are invalid, so the calls have no effect. PR_SET_DUMPABLE prevents a core dump. */
const TRIAL = `// ottla: trial of the system call filter
const signature = { arguments: ['i64', 'i64', 'i64', 'i64', 'i64'], return: 'i64' }
const { prctl, syscall } = require('node:ffi').dlopen(null, { prctl: signature, syscall: signature }).functions
prctl(4n, 0n, 0n, 0n, 0n)
for (const number of process.argv.slice(1)) syscall(BigInt(number), -1n, -1n, -1n, -1n)`

/** A process cannot lift its filter, so what a trial has found stays true. */
const fatalCalls = new Set<SystemCall>()

/**
 * Returns the first of these calls that kills the process, or null if none does. Throws if that is unknown. Needs
 * `node:ffi`, on x64 or arm64. Without a filter this is free. With one it waits about 40 ms for each child process, so
 * the event loop calls it only at startup.
 */
export function firstFatalCall(calls: readonly SystemCall[]): SystemCall | null {
  if (!/^Seccomp:\s+[12]$/m.test(fs.readFileSync('/proc/self/status', 'latin1'))) return null
  if (process.getBuiltinModule('node:sea').isSea())
    throw new Error('a single executable cannot test its system call filter')
  if (survives(calls)) return null
  const fatal = calls.slice(0, -1).find((call) => !survives([call])) ?? calls.at(-1)!
  // tidy-ignore state: The filter belongs to the process, so the result is the same for every broker in it.
  fatalCalls.add(fatal)
  return fatal
}

/** Whether `firstFatalCall` has returned this call. */
export function isKnownFatal(call: SystemCall): boolean {
  return fatalCalls.has(call)
}

function survives(calls: readonly SystemCall[]): boolean {
  const numbers = calls.map((name) => `${NUMBERS[name][process.arch as 'x64' | 'arm64']}`)
  const { status, signal, error } = process
    .getBuiltinModule('node:child_process')
    .spawnSync(process.execPath, ['--input-type=commonjs', '--eval', TRIAL, ...numbers], {
      env: { ...process.env, NODE_OPTIONS: '', ELECTRON_RUN_AS_NODE: '1' },
      // For a pipe, this process would call socketpair, which is one of the calls in question.
      stdio: 'ignore',
      timeout: TRIAL_MS_MAX,
      killSignal: 'SIGKILL',
    })
  if (error !== undefined) throw new Error(`the system call filter cannot be tested: ${error.message}`)
  if (status !== 0 && signal !== 'SIGSYS') throw new Error('the test of the system call filter has failed')
  return status === 0
}
