/**
 * Reports a disk call that blocks the event loop, while it lasts. Segments are written on the event loop, so a frozen
 * file system stops all of its timers. A thread (disk-watchdog-thread.ts) therefore looks at the call in progress once
 * a second, and writes to the log itself. Only a command that owns its process may use this.
 */
import { resolve } from 'node:path'
import { BlockingCalls } from '../disk/blocking-calls.ts'
import type { LogFields } from '../logging/logger.ts'
import { NodeLogger, type NodeLoggerOptions } from '../logging/node-logger.ts'
import type { BackgroundThread } from '../threads/background-thread.ts'
import { nodeBackgroundThreads } from '../threads/node-background-thread.ts'
import { systemClock } from '../time/clock.ts'

/** For this long after a slow call, it explains a timeout. */
const EXPLAINS_MS_MAX = 60_000

export interface WatchdogLog extends Pick<NodeLoggerOptions, 'level' | 'format'> {
  /** The fields of each log line. */
  readonly fields?: LogFields
}

/** One broker of the process. */
export interface WatchedBroker {
  readonly directories: readonly string[]
  /** The listening socket of its probes. Null if it has none, or if they use TLS. */
  readonly probeDescriptor: number | null
}

export interface WatchdogData {
  readonly memory: SharedArrayBuffer
  readonly log: WatchdogLog
}

export class DiskWatchdog {
  /** The argument for the NodeDisk to watch. */
  readonly calls = new BlockingCalls()
  readonly #log: WatchdogLog
  readonly #brokers = new Set<WatchedBroker>()
  #thread: BackgroundThread | null = null
  #slow: { readonly path: string; readonly endMs: number } | null = null

  constructor(log: WatchdogLog) {
    this.#log = log
    this.calls.onSlow = (path) => {
      this.#slow = { path: resolve(path), endMs: systemClock.monotonicMs() }
    }
  }

  /** The path of a call that has recently blocked the event loop for seconds, or null. */
  get slowPath(): string | null {
    const slow = this.#slow
    return slow !== null && systemClock.monotonicMs() - slow.endMs < EXPLAINS_MS_MAX ? slow.path : null
  }

  /** The thread runs while any broker is watched. */
  watch(broker: WatchedBroker): AsyncDisposable {
    this.#thread ??= this.#start()
    this.#brokers.add(broker)
    this.#thread?.post([...this.#brokers])
    const watch = { [Symbol.toStringTag]: 'DiskWatchdog', [Symbol.asyncDispose]: () => this.#unwatch(broker) }
    return watch
  }

  async #unwatch(broker: WatchedBroker): Promise<void> {
    const thread = this.#thread
    this.#brokers.delete(broker)
    if (this.#brokers.size > 0) return thread?.post([...this.#brokers])
    this.#thread = null
    await thread?.[Symbol.asyncDispose]()
  }

  /** The broker serves without the thread if that fails. */
  #start(): BackgroundThread | null {
    const data: WatchdogData = { memory: this.calls.memory, log: this.#log }
    const onFailure = (error: unknown): void =>
      new NodeLogger({ clock: systemClock, ...this.#log }, this.#log.fields).warn(
        'The disk watchdog has failed, so a disk that blocks this process will not be reported. Please report this error',
        { event: 'log-directory.unwatched', error },
      )
    try {
      const module = new URL('./disk-watchdog-thread.ts', import.meta.url)
      return nodeBackgroundThreads.start(module, { data, onMessage: () => {}, onFailure })
    } catch (error) {
      onFailure(error)
      return null
    }
  }
}
