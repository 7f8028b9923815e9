/**
 * A client that writes batches sequentially to a partition, and continues after errors. For each phase it records
 * the acknowledged batches, the errors, and the timings.
 */
import assert from 'node:assert/strict'
import { setTimeout as delay } from 'node:timers/promises'
import { systemClock } from '@ottla/base/time'
import type { BrokerConnection } from '@ottla/client/connection'
import type { ErrorName } from '@ottla/protocol'
import { recordsOf } from '../../support/partition-contents.ts'
import { type BrokerAddress, batchOf, connect, produce } from '../../support/requests.ts'
import { waitUntil } from '../../support/wait-until.ts'

/** The pause between a response and the next batch. */
const PAUSE_MS = 50
const PADDING = 'x'.repeat(100_000)

export interface Target {
  readonly topic: string
  readonly partition: number
}

/** The outcome of the batches whose responses arrived during this phase. */
export class Phase {
  acknowledged = 0
  readonly rejected = new Map<ErrorName, number>()
  slowestMs = 0

  get text(): string {
    const rejections = [...this.rejected].map(([error, count]) => `, ${count} × ${error}`).join('')
    return `${this.acknowledged} acknowledged${rejections}, slowest ${this.slowestMs.toFixed(0)} ms`
  }
}

export class SteadyLoad implements AsyncDisposable {
  readonly target: Target
  readonly #connection: BrokerConnection
  /** The sequence number of each acknowledged record, keyed by offset. */
  readonly #acknowledged = new Map<number, number>()
  readonly #running: Promise<void>
  #phase = new Phase()
  #isStopped = false
  #sent = 0

  /** Opens its own long-lived connection, because a broker without free file descriptors accepts no new connections. */
  static async start(address: BrokerAddress, target: Target): Promise<SteadyLoad> {
    return new SteadyLoad(await connect(address), target)
  }

  private constructor(connection: BrokerConnection, target: Target) {
    this.#connection = connection
    this.target = target
    this.#running = this.#run()
    // Prevent an unhandled rejection. `stop` rethrows the error.
    this.#running.catch(() => {})
  }

  /** Ends a phase and returns it. */
  endPhase(): Phase {
    const ended = this.#phase
    this.#phase = new Phase()
    return ended
  }

  /** Resolves with the time until the first acknowledgement of the current phase. */
  async untilAcknowledged(msMax: number): Promise<number> {
    const startMs = systemClock.monotonicMs()
    const what = `an acknowledgement from "${this.target.topic}-${this.target.partition}"`
    await waitUntil(what, () => this.#phase.acknowledged > 0, { timeoutMs: msMax, intervalMs: PAUSE_MS })
    return systemClock.monotonicMs() - startMs
  }

  /** Rejects if the connection broke. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#running
  }

  /** Checks that every acknowledged record is at its offset. Returns the record count. */
  async checkStored(connection: BrokerConnection): Promise<number> {
    const stored = new Map((await recordsOf(connection, this.target)).map(({ offset, value }) => [offset, value]))
    for (const [offset, number] of this.#acknowledged) {
      assert.equal(stored.get(offset)?.startsWith(`${number} `), true, `Record ${number} is at offset ${offset}`)
    }
    return this.#acknowledged.size
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true
    await this.#connection[Symbol.asyncDispose]()
    await this.#running.catch(() => {})
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      const number = this.#sent++
      const batch = batchOf([`${number} ${PADDING}`])
      const startMs = systemClock.monotonicMs()
      const { error, baseOffset } = await produce(this.#connection, this.target, batch)
      const phase = this.#phase
      phase.slowestMs = Math.max(phase.slowestMs, systemClock.monotonicMs() - startMs)
      if (error !== 'NONE') phase.rejected.set(error, (phase.rejected.get(error) ?? 0) + 1)
      else {
        phase.acknowledged++
        this.#acknowledged.set(baseOffset, number)
      }
      await delay(PAUSE_MS)
    }
  }
}
