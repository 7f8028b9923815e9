/** librdkafka's idempotent producer in a Python process, which prints a line for each acknowledged record. */
import { Child } from '../../support/child.ts'
import { PYTHON, REPOSITORY } from '../../support/processes.ts'
import type { Lane } from './lanes.ts'
import type { CrashProducer } from './producer.ts'

const PROGRAM = `${REPOSITORY}tests/support/clients/confluent_crash_produce.py`

export class ConfluentProducer implements CrashProducer, Disposable {
  readonly name = 'librdkafka'
  readonly lanes: readonly Lane[]
  readonly #child: Child
  #failure: Error | null = null

  /** `lanes` must cover all partitions of one topic. */
  constructor(options: { bootstrap: string; lanes: readonly Lane[] }) {
    const { bootstrap, lanes } = options
    this.lanes = lanes
    const args = [PROGRAM, bootstrap, lanes[0]!.topic, String(lanes.length)]
    this.#child = new Child([PYTHON, ...args], { stdin: 'pipe', onLine: (line) => this.#take(line) })
  }

  /** Does nothing, because librdkafka reconnects automatically. */
  brokerIsBack(): void {}

  async finish(): Promise<void> {
    this.#child.endInput()
    const { exitCode } = await this.#child.exited
    if (this.#failure !== null) throw this.#failure
    if (exitCode !== 0) throw new Error(`${this.name} ended with exit code ${exitCode}: ${this.#child.errors}`)
  }

  [Symbol.dispose](): void {
    this.#child.signal('SIGKILL')
  }

  #take(line: string): void {
    try {
      this.#acknowledge(line)
    } catch (error) {
      this.#failure ??= error instanceof Error ? error : new Error(String(error))
    }
  }

  #acknowledge(line: string): void {
    const [partition = -1, offset = -1, first = -1] = line.split(' ').map(Number)
    const lane = this.lanes[partition]
    if (lane === undefined) throw new Error(`Cannot parse the line "${line}" from ${this.name}`)
    lane.acknowledge({ first, count: 1, offset })
  }
}
