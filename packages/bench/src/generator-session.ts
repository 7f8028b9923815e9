/**
 * Runs a load generator that keeps its state across several measurements. It prints one line of JSON when
 * it is ready, and a line for each line that it reads from standard input.
 */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { deferred } from '@ottla/base'
import { systemTimers } from '@ottla/base/time'
import { COMPLAINT_LENGTH_MAX, CommandError, type GeneratorResult, parseResult } from './child.ts'
import { interruption } from './interruption.ts'

/** The generator is killed if it takes longer than this to print a line. */
const LINE_MS_MAX = 120_000

export class GeneratorSession implements AsyncDisposable {
  readonly #child: ChildProcessWithoutNullStreams
  readonly #lines: AsyncIterator<string>
  readonly #closed = deferred<void>()
  #errors = ''
  #greeting: GeneratorResult = {}

  /** Resolves when the load generator is ready. Rejects with CommandError. */
  static async start(file: string, argv: readonly (string | number)[]): Promise<GeneratorSession> {
    const session = new GeneratorSession(file, argv.map(String))
    session.#greeting = parseResult(file, await session.#nextLine())
    return session
  }

  private constructor(file: string, argv: readonly string[]) {
    this.#child = spawn(file, argv, { signal: interruption.signal, killSignal: 'SIGKILL' })
    this.#lines = createInterface({ input: this.#child.stdout })[Symbol.asyncIterator]()
    this.#child.stderr.on('data', (chunk: Buffer) => this.#note(chunk.toString()))
    this.#child.on('error', ({ message }) => this.#note(message))
    // Ignore write errors. They occur only if the load generator has exited, which the next read reports.
    this.#child.stdin.on('error', () => {})
    this.#child.on('close', () => this.#closed.resolve())
  }

  get pid(): number {
    return this.#child.pid!
  }

  /** The result that the load generator printed at startup. */
  get greeting(): GeneratorResult {
    return this.#greeting
  }

  /**
   * Writes a line to the load generator's standard input, and resolves with its next line. Rejects with CommandError.
   */
  async request(line: string): Promise<string> {
    this.#child.stdin.write(`${line}\n`)
    return await this.#nextLine()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#child.kill('SIGKILL')
    await this.#closed.promise
  }

  async #nextLine(): Promise<string> {
    const timeout = systemTimers.after(LINE_MS_MAX, () => {
      this.#note(`The generator printed nothing for ${LINE_MS_MAX} ms.`)
      this.#child.kill('SIGKILL')
    })
    try {
      const { done, value } = await this.#lines.next()
      if (done !== true) return value
      await this.#closed.promise
      throw new CommandError(`${this.#child.spawnfile} failed: ${this.#errors.trim()}`)
    } catch (error) {
      await this[Symbol.asyncDispose]()
      throw error
    } finally {
      timeout.cancel()
    }
  }

  #note(text: string): void {
    this.#errors = (this.#errors + text).slice(-COMPLAINT_LENGTH_MAX)
  }
}
