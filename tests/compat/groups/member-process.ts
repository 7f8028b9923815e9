/**
 * A client process that runs group members, with the records that they received. The process reads commands and prints
 * records as JSON lines (clients/member-commands.ts).
 */
import { systemClock } from '@ottla/base/time'
import { Child } from '../../support/child.ts'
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

export class MemberProcess implements AsyncDisposable {
  readonly #child: Child
  /** The received records, in arrival order. */
  readonly deliveries: Delivery[] = []
  #reportedFailures = ''

  constructor({ command, args }: Program) {
    this.#child = new Child([command, ...args], { stdin: 'pipe', onLine: (line) => this.#take(JSON.parse(line)) })
  }

  /** The latest error messages of the process. */
  get failures(): string {
    return this.#child.errors.slice(-ERRORS_CHARS_MAX) + this.#reportedFailures
  }

  send(command: Command): void {
    this.#child.write(`${JSON.stringify(command)}\n`)
  }

  async kill(): Promise<void> {
    await this.#child.kill()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kill()
  }

  #take(report: MemberReport): void {
    if ('record' in report) this.deliveries.push({ ...report, atMs: systemClock.wallMs() })
    else if ('failed' in report)
      this.#reportedFailures = `${this.#reportedFailures}${report.member}: ${report.failed}\n`.slice(-ERRORS_CHARS_MAX)
  }
}
