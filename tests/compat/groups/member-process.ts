/**
 * A client process that runs group members, with the records that they received. The process reads commands and prints records as JSON
 * lines (clients/member-commands.ts).
 */
import { type ChildProcessByStdio, spawn } from 'node:child_process'
import type { Readable, Writable } from 'node:stream'
import { deferred } from '@ottla/base'
import { systemClock } from '@ottla/base/time'
import type { Command, DeliveredRecord, MemberReport } from '../../support/clients/member-commands.ts'

export interface Program {
  readonly command: string
  readonly args: readonly string[]
}

export interface Delivery {
  /** The time at which the record reached the test process, in ms since the Unix epoch. */
  readonly atMs: number
  readonly member: string
  readonly record: DeliveredRecord
}

const ERRORS_CHARS_MAX = 4000

/** The running processes, which are killed on exit so that a failed test does not leak them. */
const alive = new Set<{ kill(signal: NodeJS.Signals): boolean }>()
process.once('exit', () => {
  for (const child of alive) child.kill('SIGKILL')
})

export class MemberProcess implements AsyncDisposable {
  readonly #child: ChildProcessByStdio<Writable, Readable, Readable>
  readonly #exited = deferred<void>()
  /** The received records, in arrival order. */
  readonly deliveries: Delivery[] = []
  /** The error messages of the process. */
  failures = ''
  #rest = ''

  constructor({ command, args }: Program) {
    this.#child = spawn(command, args, { stdio: ['pipe', 'pipe', 'pipe'] })
    alive.add(this.#child)
    this.#child.stdout.on('data', (chunk: Buffer) => this.#take(chunk.toString()))
    this.#child.stderr.on('data', (chunk: Buffer) => this.#complain(chunk.toString()))
    // Ignore write errors, which occur after the process was killed.
    this.#child.stdin.on('error', () => {})
    this.#child.on('error', (error) => this.#complain(error.message))
    this.#child.on('close', () => {
      alive.delete(this.#child)
      this.#exited.resolve()
    })
  }

  send(command: Command): void {
    this.#child.stdin.write(`${JSON.stringify(command)}\n`)
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL')
    await this.#exited.promise
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kill()
  }

  #take(text: string): void {
    const lines = (this.#rest + text).split('\n')
    this.#rest = lines.pop()!
    for (const line of lines) {
      const report = JSON.parse(line) as MemberReport
      if ('record' in report) this.deliveries.push({ ...report, atMs: systemClock.wallMs() })
      else if ('failed' in report) this.#complain(`${report.member}: ${report.failed}\n`)
    }
  }

  #complain(text: string): void {
    this.failures = (this.failures + text).slice(-ERRORS_CHARS_MAX)
  }
}
