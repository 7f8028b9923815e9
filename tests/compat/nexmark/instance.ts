/** Starts and observes the process of an application, for either `ottla/streams` or Kafka Streams. */
import { once } from 'node:events'
import { Child } from '../../support/child.ts'
import { cpuSecondsOf, NODE26, peakResidentBytes } from '../../support/processes.ts'
import { type Command, jvmProgram, QUICK_JVM } from '../foreign/toolchains.ts'

export const SYSTEMS = ['ottla', 'kafka'] as const
export type System = (typeof SYSTEMS)[number]

/** The parallel collector takes less CPU time than the default, G1. */
const JVM_FLAGS = ['-XX:+UseParallelGC', '-Xmx1G']
/** A generous timeout that only guards against hangs. */
const WAIT_MS_MAX = 1_800_000

export interface Usage {
  readonly cpuSeconds: number
  readonly peakBytes: number
}

export async function commandOf(system: System): Promise<Command> {
  if (system === 'ottla') return [NODE26, new URL('application.ts', import.meta.url).pathname]
  const [java, ...args] = await jvmProgram('Nexmark', [])
  return [java, ...JVM_FLAGS, ...args.filter((one) => !QUICK_JVM.includes(one))]
}

export class Instance implements AsyncDisposable {
  /** The last line that the process has printed. */
  role = 'waiting'
  readonly #child: Child

  constructor(command: Command) {
    this.#child = new Child(command, { onLine: (line) => (this.role = line) })
  }

  get usage(): Usage {
    return { cpuSeconds: cpuSecondsOf(this.#child.pid), peakBytes: peakResidentBytes(this.#child.pid) }
  }

  /** Rejects if the process exits before the work is done. */
  async during<T>(work: Promise<T>): Promise<T> {
    const failure = Promise.race([this.#child.exited, once(AbortSignal.timeout(WAIT_MS_MAX), 'abort')]).then(() => {
      throw new Error(`The application has exited or made no progress: ${this.#child.command}\n${this.#child.errors}`)
    })
    return await Promise.race([work, failure])
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#child.kill()
  }
}
