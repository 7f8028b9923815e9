/**
 * An operator changes a topic's `min.insync.replicas` while replicas leave and rejoin the ISR. The ELR depends on this
 * setting, and brokers apply each change at different times. At the end, the topic reverts to the cluster default.
 */
import { type Random, seededRandom } from '@ottla/base'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { Client } from '@ottla/client'
import { type ConfigChange, incrementalAlterConfigs } from '@ottla/client/admin'
import type { Events } from '../checkers/events.ts'
import type { Workload } from './workload.ts'

export interface MinimumsOptions {
  readonly time: FakeTime
  readonly seed: number | string
  readonly client: Client
  readonly events: Events
  readonly log: (line: string) => void
  readonly topic: string
  /** The lowest `min.insync.replicas` that is safe with the faults of this run. */
  readonly least: number
  readonly brokers: readonly number[]
}

const NAME = 'min.insync.replicas'
const PAUSE_MS_MAX = 1_500
const TIMEOUT_MS = 4_000

export class Minimums implements Workload {
  readonly #options: MinimumsOptions
  readonly #random: Random
  readonly #calm = new AbortController()
  readonly #stop = new AbortController()
  readonly #running: Promise<void>
  #isRestored = false

  constructor(options: MinimumsOptions) {
    this.#options = options
    this.#random = seededRandom(`minimums of ${options.seed}`)
    this.#running = this.#keepChanging()
  }

  quiesce(): void {
    this.#calm.abort()
  }

  unrest(): string | null {
    return this.#isRestored ? null : `${NAME} of ${this.#options.topic} is not reset to the default yet`
  }

  check(): string[] {
    return []
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#calm.abort()
    this.#stop.abort()
    await this.#running
  }

  async #keepChanging(): Promise<void> {
    const { brokers, least, events, log, topic } = this.#options
    while (await this.#pause(1 + this.#random.below(PAUSE_MS_MAX), this.#calm.signal)) {
      const value = String(least + this.#random.below(brokers.length - least + 1))
      if (!(await this.#change({ name: NAME, operation: 'set', value }))) continue
      events.count('minimum altered')
      log(`${topic} has ${NAME}=${value}`)
    }
    // Restore the default. An unacknowledged change that takes effect later is harmless, because all replicas are in
    // sync by then.
    do this.#isRestored = await this.#change({ name: NAME, operation: 'delete', value: null })
    while (!this.#isRestored && (await this.#pause(TIMEOUT_MS / 10, this.#stop.signal)))
  }

  /** Sleeps for `delayMs`. Returns false if the signal aborted the wait. */
  #pause(delayMs: number, signal: AbortSignal): Promise<boolean> {
    return this.#options.time.sleep(delayMs, { signal }).then(
      () => !signal.aborted,
      () => false,
    )
  }

  async #change(change: ConfigChange): Promise<boolean> {
    const { client, topic: name } = this.#options
    const changes = [{ resource: { type: 'topic', name }, changes: [change] }] as const
    const [done] = await incrementalAlterConfigs(client, changes, { timeoutMs: TIMEOUT_MS }).catch(() => [])
    return done?.error === null
  }
}
