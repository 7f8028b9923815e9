/**
 * Implements Gssapi with two child processes, which start on demand: one for the calls that contact the KDC, and one
 * for all others.
 *
 * Threads would not do. A thread that waits for the KDC inside the library cannot be terminated, and Node does not exit
 * before it returns. A process also contains a crash of the library, which parses the tokens of unauthenticated peers,
 * and a call that a system call filter forbids. The processes keep no state, so they can be killed at any time.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { existsSync } from 'node:fs'
import type { LimitUse } from '../counters.ts'
import { type Deferred, deferred } from '../deferred.ts'
import { errorMessageOf } from '../thrown.ts'
import type { Timer, Timers } from '../time/timers.ts'
import { type Gssapi, type GssapiCall, type GssapiCalls, GssapiError, type GssapiFailure } from './gssapi.ts'

/** The number of calls that may wait for one process. */
export const CALLS_MAX = 512
/** A process that spends this long on one call is killed. */
export const CALL_MS_MAX = 30_000
/** After a crash, calls fail for this long, so that a peer cannot make the owner start processes at its own pace. */
export const RESTART_BACKOFF_MS = 1_000
const IDLE_MS_MAX = { kdc: 5_000, local: 600_000 }
const OUTPUT_CHARS_MAX = 2_000

export interface CallMessage {
  readonly name: GssapiCall
  readonly input: unknown
}

export type ResultMessage =
  { readonly output: unknown } | { readonly failure: GssapiFailure & { readonly message: string } }

export class NodeGssapi implements Gssapi {
  readonly #kdc: LibraryProcess
  readonly #local: LibraryProcess

  constructor(timers: Timers) {
    this.#kdc = new LibraryProcess(timers, IDLE_MS_MAX.kdc)
    this.#local = new LibraryProcess(timers, IDLE_MS_MAX.local)
  }

  get limit(): LimitUse {
    return { name: 'kerberos_calls', used: this.#local.callCount, max: CALLS_MAX }
  }

  async call<Name extends GssapiCall>(
    name: Name,
    input: Parameters<GssapiCalls[Name]>[0],
  ): Promise<ReturnType<GssapiCalls[Name]>> {
    const runner = name === 'fetchTicket' ? this.#kdc : this.#local
    return (await runner.call({ name, input })) as ReturnType<GssapiCalls[Name]>
  }

  [Symbol.dispose](): void {
    this.#kdc[Symbol.dispose]()
    this.#local[Symbol.dispose]()
  }
}

class LibraryProcess implements Disposable {
  readonly #timers: Timers
  readonly #idleMsMax: number
  #child: ChildProcess | null = null
  /** The calls that have no result yet, oldest first. The process responds in this order. */
  readonly #calls: Deferred<unknown>[] = []
  /** The timeout of the oldest call, the idle timeout, or the backoff. */
  #timer: Timer | null = null
  /** Set during the backoff, and after disposal. */
  #failure: GssapiError | null = null

  constructor(timers: Timers, idleMsMax: number) {
    this.#timers = timers
    this.#idleMsMax = idleMsMax
  }

  get callCount(): number {
    return this.#calls.length
  }

  call(message: CallMessage): Promise<unknown> {
    if (this.#failure !== null) throw this.#failure
    if (this.#calls.length >= CALLS_MAX) throw transient(`${CALLS_MAX} calls already wait for the Kerberos library`)
    this.#child ??= this.#start()
    const result = deferred<unknown>()
    if (this.#calls.push(result) === 1) this.#watch(this.#child)
    // If the process has failed, its `error` or `close` event rejects the call.
    if (this.#child.connected) this.#child.send(message, () => {})
    return result.promise
  }

  [Symbol.dispose](): void {
    this.#failure = transient('the Kerberos library has been closed')
    this.#stop(this.#failure)
  }

  #start(): ChildProcess {
    const child = startProcess()
    let output = ''
    child.stderr?.on('data', (chunk: Buffer) => {
      output = (output + chunk.toString()).slice(0, OUTPUT_CHARS_MAX)
    })
    const lost = (how: string): void => {
      if (this.#child === child) this.#crashed(how)
    }
    child.on('error', (error) => lost(error.message))
    child.on('close', (code, signal) => lost(exitText({ code, signal, output })))
    child.on('message', (result: ResultMessage) => {
      if (this.#child !== child) return
      const call = this.#calls.shift()!
      if ('output' in result) call.resolve(result.output)
      else call.reject(new GssapiError(result.failure.message, result.failure))
      this.#watch(child)
    })
    return child
  }

  /** Restarts the timer. The child keeps this process alive only while a caller waits. */
  #watch(child: ChildProcess): void {
    const isIdle = this.#calls.length === 0
    for (const handle of [child, child.channel, child.stderr as Pick<ChildProcess, 'ref' | 'unref'> | null])
      handle?.[isIdle ? 'unref' : 'ref']?.()
    this.#timer?.cancel()
    this.#timer = this.#timers.after(isIdle ? this.#idleMsMax : CALL_MS_MAX, () =>
      this.#stop(transient(`the Kerberos library has not responded in ${CALL_MS_MAX} ms`)),
    )
  }

  #crashed(how: string): void {
    this.#failure = transient(`the process of the Kerberos library has failed: ${how}`)
    this.#stop(this.#failure)
    this.#timer = this.#timers.after(RESTART_BACKOFF_MS, () => {
      this.#failure = null
    })
  }

  #stop(reason: GssapiError): void {
    this.#timer?.cancel()
    this.#child?.kill('SIGKILL')
    this.#child = null
    for (const call of this.#calls.splice(0)) call.reject(reason)
  }
}

function startProcess(): ChildProcess {
  // A single executable would run the application again.
  if (process.getBuiltinModule('node:sea')?.isSea()) throw new GssapiError('a single executable cannot use Kerberos')
  const main = new URL('./library-process-main.ts', import.meta.url)
  if (!existsSync(main))
    throw new GssapiError(`Kerberos cannot run in a bundle: leave the package ottla out of it (${main} is missing)`)
  try {
    return fork(main, ['ottla-kerberos'], {
      execArgv: [],
      // The parent's options may load an agent, or open a debugger's port.
      env: { ...process.env, NODE_OPTIONS: '', NODE_NO_WARNINGS: '1' },
      serialization: 'advanced',
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    })
  } catch (error) {
    throw transient(`cannot start a process for the Kerberos library: ${errorMessageOf(error)}`)
  }
}

function exitText({ code, signal, output }: { code: number | null; signal: string | null; output: string }): string {
  if (signal === 'SIGSYS')
    return 'a system call filter has killed it. Under systemd, add SystemCallFilter=@system-service'
  const [error] = /^\w*Error\b.*/m.exec(output) ?? []
  return signal ?? error ?? `exit code ${code}`
}

function transient(message: string): GssapiError {
  return new GssapiError(message, { isTransient: true })
}
