/** A program that runs beside a test, until the test stops it. processes.ts runs programs to completion. */
import { type ChildProcess, spawn } from 'node:child_process'
import { deferred, Notifier } from '@ottla/base'
import { systemTimers, withTimeout } from '@ottla/base/time'
import { HANG_MS, type WaitOptions, waitUntil } from './wait-until.ts'

/** A stream is collected, discarded, shared with this process, or written to a file descriptor. */
type Destination = 'pipe' | 'ignore' | 'inherit' | number

type Checked = boolean | { readonly missing: string }

export interface ChildOptions {
  readonly cwd?: string
  /** Added to this process's environment. Undefined removes a variable. */
  readonly env?: NodeJS.ProcessEnv
  /** 'pipe' allows `write` and `endInput`. Default: 'ignore'. */
  readonly stdin?: 'pipe' | 'ignore'
  /** Default: 'pipe'. */
  readonly stdout?: Destination
  /** Default: 'pipe'. */
  readonly stderr?: Destination
  /** Receives each complete line of the standard output, which is then not collected. */
  readonly onLine?: (line: string) => void
  /** Kills the process after this time. Default: no timeout. */
  readonly timeoutMs?: number
  /** Gives the process its own process group. */
  readonly detached?: boolean
  readonly uid?: number
  readonly gid?: number
}

export interface Exit {
  readonly exitCode: number | null
  readonly signal: NodeJS.Signals | null
}

/** Collected text that exceeds this length loses its older half. */
const COLLECTED_CHARS_MAX = 10_000_000
const SHOWN_CHARS_MAX = 20_000

/** A test that fails before disposing its children must not leak them. */
const running = new Set<Child>()
process.once('exit', () => {
  for (const child of running) child.endWithParent()
})

export class Child implements AsyncDisposable {
  readonly command: string
  /** Resolves when the process has exited, and its pipes are closed. Rejects if it could not be started. */
  readonly exited: Promise<Exit>
  readonly #process: ChildProcess
  readonly #changes = new Notifier()
  readonly #collected = { output: '', errors: '', printed: '' }

  constructor([command, ...args]: readonly string[], options: ChildOptions = {}) {
    const { stdin = 'ignore', stdout = 'pipe', stderr = 'pipe', env, onLine, timeoutMs, ...others } = options
    const { promise, resolve, reject } = deferred<Exit>()
    this.command = [command, ...args].join(' ')
    this.exited = promise
    this.#process = spawn(command!, args, {
      ...others,
      env: { ...process.env, ...env },
      stdio: [stdin, stdout, stderr],
      timeout: timeoutMs,
      killSignal: 'SIGKILL',
    })
    running.add(this)
    // A process may exit before its input is written.
    this.#process.stdin?.on('error', () => {})
    this.#process.stdout?.setEncoding('utf8').on('data', onLine ? splitLines(onLine) : this.#collector('output'))
    this.#process.stderr?.setEncoding('utf8').on('data', this.#collector('errors'))
    this.#process.on('error', reject).on('close', (exitCode, signal) => {
      running.delete(this)
      resolve({ exitCode, signal })
      this.#changes.notifyAll()
    })
  }

  get pid(): number {
    return this.#process.pid!
  }

  get isRunning(): boolean {
    return this.#process.exitCode === null && this.#process.signalCode === null
  }

  /** The standard output so far. */
  get output(): string {
    return this.#collected.output
  }

  /** The standard error so far. */
  get errors(): string {
    return this.#collected.errors
  }

  /** Both streams so far, in the order in which they arrived. */
  get printed(): string {
    return this.#collected.printed
  }

  write(text: string): void {
    this.#process.stdin!.write(text)
  }

  endInput(): void {
    this.#process.stdin!.end()
  }

  /** Resolves as soon as the standard output or the standard error matches. Rejects if the process exits first. */
  async untilPrinted(pattern: RegExp): Promise<RegExpExecArray> {
    const what = String(pattern)
    const match = await this.watchOutput(what, () => pattern.exec(this.output) ?? pattern.exec(this.errors))
    if (match === null) throw this.#failure(`exited without printing ${what}`)
    return match
  }

  /** Like `waitUntil`, but also rejects if the process exits first. */
  async until(what: string, check: () => Checked | Promise<Checked>, options?: WaitOptions): Promise<void> {
    if (!this.#hasStarted) await this.exited
    const checkRunning = async () => {
      const hadEnded = !running.has(this)
      const result = await check()
      if (result !== true && hadEnded) throw this.#failure(`exited during the wait for ${what}`)
      return result
    }
    await waitUntil(what, checkRunning, options)
  }

  signal(name: NodeJS.Signals): void {
    this.#process.kill(name)
  }

  /** Sends the signal, and waits for the process to exit. */
  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<Exit> {
    this.signal(signal)
    return await this.exited
  }

  /** Unlike a power failure, this preserves the page cache. */
  kill(): Promise<Exit> {
    return this.stop('SIGKILL')
  }

  /** Called if this process exits first, so it cannot wait. */
  endWithParent(): void {
    this.signal('SIGKILL')
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#hasStarted) await this.kill()
  }

  /**
   * Resolves with the first result of `find` that is not null, or with null once the output has ended. A timeout kills
   * the process.
   */
  protected async watchOutput<T>(what: string, find: () => T | null, timeoutMs = HANG_MS): Promise<T | null> {
    if (!this.#hasStarted) await this.exited
    const watch = async (): Promise<T | null> => {
      while (find() === null && running.has(this)) await this.#changes.wait()
      return find()
    }
    const onTimeout = (): never => {
      this.signal('SIGKILL')
      throw this.#failure(`did not print ${what} within ${timeoutMs} ms`)
    }
    return await withTimeout(watch, { timers: systemTimers, timeoutMs, onTimeout })
  }

  /** If this is false, `exited` rejects with the reason. */
  get #hasStarted(): boolean {
    return this.#process.pid !== undefined
  }

  #collector(stream: 'output' | 'errors'): (text: string) => void {
    return (text) => {
      for (const name of [stream, 'printed'] as const) {
        const all = this.#collected[name] + text
        this.#collected[name] = all.length > COLLECTED_CHARS_MAX ? all.slice(-COLLECTED_CHARS_MAX / 2) : all
      }
      this.#changes.notifyAll()
    }
  }

  #failure(what: string): Error {
    return new Error(`"${this.command}" ${what}\n${this.printed.slice(-SHOWN_CHARS_MAX)}`)
  }
}

/** Unlike `readline`, this drops a last line that has no line break, as a kill can leave it. */
function splitLines(onLine: (line: string) => void): (text: string) => void {
  let rest = ''
  return (text) => {
    const lines = (rest + text).split('\n')
    rest = lines.pop()!
    for (const line of lines) onLine(line)
  }
}
