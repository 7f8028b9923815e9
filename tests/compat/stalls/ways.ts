/**
 * The ways in which an application stalls. Each has a consumer whose handler sends one result for each record, without
 * awaiting it.
 */
import { execFileSync } from 'node:child_process'
import { writeSync } from 'node:fs'
import { Session } from 'node:inspector'
import { mock } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'

/** Below the default session timeouts, 30 s in kafkajs and 45 s in Ottla's client. */
const SHORT_MS = 20_000
/** Above every default timeout of a request or a send. */
export const LONG_MS = 130_000

export interface Step {
  /** Counts the handler's calls from 0. */
  readonly index: number
  /** The library's way to let a long handler keep its session. */
  heartbeat(): Promise<unknown>
}

export interface Way {
  readonly title: string
  readonly recordCount: number
  /** The partitions are consumed concurrently. Default: 1. */
  readonly partitions?: number
  /** Whether a member's session expires, after which its uncommitted records are delivered again. */
  readonly outlastsSession?: true
  /** Runs right after the application has begun to connect. */
  whileConnecting?(): unknown
  /** Runs in the handler, right after its send. */
  inHandler?(step: Step): unknown
}

export const LIBRARIES = ['client', 'adapter', 'kafkajs'] as const

/** The application's report to the runner. It is synchronous, because the process may be stopped next. */
export function report(line: string): void {
  for (;;) {
    try {
      return void writeSync(1, `${line}\n`)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error
      block(1)
    }
  }
}

function block(forMs: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, forMs)
}

/** The runner continues the process. */
function freeze(forMs: number): void {
  report(`frozen ${forMs}`)
  process.kill(process.pid, 'SIGSTOP')
}

function stopAtBreakpoint(): void {
  const session = new Session()
  session.connect()
  session.on('Debugger.paused', () => block(LONG_MS))
  session.post('Debugger.enable')
  // biome-ignore lint/suspicious/noDebugger: This is the breakpoint.
  debugger
  session.disconnect()
}

export const WAYS: readonly Way[] = [
  { title: 'Synchronous handler, 20 s for each record', recordCount: 6, inHandler: () => block(SHORT_MS) },
  {
    title: 'The same, for 4 records after 200 quick ones',
    recordCount: 204,
    inHandler: ({ index }) => index >= 200 && index < 204 && block(SHORT_MS),
  },
  {
    title: 'Three blocks of 20 s in a handler, with heartbeats',
    recordCount: 2,
    async inHandler({ heartbeat }) {
      for (let count = 0; count < 3; count++) {
        block(SHORT_MS)
        await heartbeat()
      }
    },
  },
  {
    title: '`execFileSync` for 20 s, on three partitions at once',
    recordCount: 6,
    partitions: 3,
    inHandler: () => execFileSync('sleep', [`${SHORT_MS / 1000}`]),
  },
  {
    title: 'Breakpoint in a handler, 130 s',
    outlastsSession: true,
    recordCount: 4,
    inHandler: ({ index }) => index === 1 && stopAtBreakpoint(),
  },
  { title: 'SIGSTOP, 20 s', recordCount: 4, inHandler: ({ index }) => index === 1 && freeze(SHORT_MS) },
  {
    title: 'SIGSTOP with a send in flight, 130 s',
    outlastsSession: true,
    recordCount: 4,
    async inHandler({ index }) {
      if (index !== 1) return
      await nextTurn()
      freeze(LONG_MS)
    },
  },
  {
    title: 'Frozen function: 130 s after the last, unawaited send',
    outlastsSession: true,
    recordCount: 4,
    inHandler: ({ index }) => index === 3 && process.nextTick(() => freeze(LONG_MS)),
  },
  {
    title: 'Frozen while connecting, 130 s',
    recordCount: 4,
    async whileConnecting() {
      await nextTurn()
      freeze(LONG_MS)
    },
  },
  { title: 'Fake timers that never advance', recordCount: 4, whileConnecting: () => mock.timers.enable() },
]
