/**
 * One producer in its own process, and the results of its records.
 *
 * The program's arguments are `BOOTSTRAP TOPIC MODE [METADATA_AGE_MS]`. It prints `ready`, and then reads lines of
 * `KEY=VALUE` words. It sends each line's records at once, without waiting for earlier ones, and prints `KEY ok` or
 * `KEY ERROR` for each. Keys count from 0.
 */
import { Child } from '../../support/child.ts'
import { waitUntil } from '../../support/wait-until.ts'
import type { TestedClient } from './clients.ts'
import { harmInLog, NOTHING, type Outcome, sumOf } from './verdict.ts'

export interface SenderOptions {
  readonly bootstrap: string
  readonly topic: string
  readonly metadataAgeMs: number | undefined
}

/** Some clients allow only a second or two for their first connection, which a busy machine can exceed. */
const STARTS_MAX = 3

export class Sender implements AsyncDisposable {
  readonly topic: string
  /** The distinct errors of the failed records. */
  readonly errors = new Set<string>()
  readonly #child: Child
  readonly #pending = new Set<number>()
  /** The keys that have been acknowledged since the last audit. */
  #acknowledged: number[] = []
  /** The keys in the topic's earlier incarnations, in ascending order. One that returns counts as doubled. */
  #deleted: number[] = []
  #audited: Outcome = { ...NOTHING, runs: 1 }
  #sent = 0
  #failed = 0
  #isReady = false
  #isStuck = false

  static async start({ name, program, mode }: TestedClient, options: SenderOptions): Promise<Sender> {
    const { bootstrap, topic, metadataAgeMs } = options
    const command = [...(await program()), bootstrap, topic, mode, ...(metadataAgeMs ? [`${metadataAgeMs}`] : [])]
    for (let start = 1; ; start++) {
      const sender = new Sender(command, topic)
      await waitUntil(`the startup of ${name}`, () => sender.#isReady || !sender.#child.isRunning)
      if (sender.#isReady) return sender
      await sender.#child.exited
      if (start === STARTS_MAX) throw new Error(`Cannot start ${name}:\n${sender.#child.errors}`)
    }
  }

  private constructor(command: readonly string[], topic: string) {
    this.topic = topic
    this.#child = new Child(command, { stdin: 'pipe', onLine: (line) => this.#take(line) })
  }

  /** The number of records that have no result yet. */
  get pending(): number {
    return this.#pending.size
  }

  get outcome(): Outcome {
    return { ...this.#audited, failed: this.#failed, stuck: Number(this.#isStuck) }
  }

  send(values: readonly string[]): void {
    if (this.#isStuck) return
    const keys = values.map(() => this.#sent++)
    for (const key of keys) this.#pending.add(key)
    this.#child.write(`${keys.map((key, index) => `${key}=${values[index]}`).join(' ')}\n`)
  }

  /** Resolves when each record has a result. A producer that hangs or exits instead is stuck. */
  async flush(): Promise<void> {
    await this.#child
      .until('the results', () => this.pending === 0)
      .catch((error: Error) => this.abandon(error.message))
  }

  /** Ends the producer, and counts it as stuck. */
  async abandon(reason: string): Promise<void> {
    await this.#child.kill()
    this.#isStuck = true
    this.#failed += this.pending
    this.#pending.clear()
    this.errors.add(reason)
  }

  /** Compares the acknowledgements with the keys in each partition. Call it once for each incarnation of the topic. */
  audit(partitions: readonly (readonly number[])[]): void {
    this.#audited = sumOf([this.#audited, harmInLog(this.#acknowledged, [...partitions, this.#deleted])])
    this.#deleted = [...new Set(this.#deleted.concat(...partitions))].toSorted((a, b) => a - b)
    this.#acknowledged = []
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#child.kill()
  }

  #take(line: string): void {
    if (line === 'ready') this.#isReady = true
    const [, key, result] = /^(\d+) (.*)/.exec(line) ?? []
    if (!this.#pending.delete(Number(key))) return
    if (result === 'ok') this.#acknowledged.push(Number(key))
    else {
      this.#failed++
      this.errors.add(result!)
    }
  }
}
