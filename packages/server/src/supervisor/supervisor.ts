/**
 * Runs several brokers on one machine, each in its own process (`ottla start --brokers 3`), so that each can use its own core. This process
 * serves no clients. It owns the metadata store, which the brokers reach over IPC; they connect to etcd or PostgreSQL directly. If
 * this process dies, the brokers exit too: all acknowledged data is on disk, and is recovered at the next startup.
 */

import { aborted, deferred } from '@ottla/base'
import type { ChildProcesses } from '@ottla/base/child-processes'
import {
  checkClusterOptions,
  hasExternalStore,
  isFormatted,
  type LocalClusterOptions,
  lockSharedDirectory,
  openSharedStore,
  optionsOfBroker,
  optionsWithExternalStore,
  portsFor,
  withFastLeaderRebalance,
  withListenersOfFiles,
} from '@ottla/broker/options'
import type { Traffic } from '@ottla/service/host'
import { BrokerProcessError, type Explanation } from '../start-errors.ts'
import type { BrokerReady, LogSettings } from './ipc-messages.ts'
import { SupervisedBroker } from './supervised-broker.ts'

export interface SupervisorOptions extends LocalClusterOptions {
  /** The log settings of the broker processes. The supervisor itself uses `ports.logger`. */
  readonly log: LogSettings
  readonly serviceNames: readonly string[]
  readonly children: ChildProcesses
  /**
   * Aborts when this process receives a shutdown request; the brokers then stop too, even during startup. A terminal and systemd signal all
   * processes at once, and a broker that has stopped for that reason must not be restarted.
   */
  readonly stopping: AbortSignal
}

/** If no broker is serving, and each has failed to start this many times, this process exits so that its service manager can react. */
const FAILED_STARTS_MAX = 3

export class Supervisor implements AsyncDisposable {
  /** The addresses that each broker reported when it first became ready. */
  readonly brokers: readonly BrokerReady[]
  /** Rejects with BrokerProcessError once all brokers have persistently failed to start. Never resolves. */
  readonly failed: Promise<never>
  /** Returns the total bytes received and sent since startup, summed over all brokers that respond. */
  readonly traffic: () => Promise<Traffic>
  readonly #stack: AsyncDisposableStack

  /**
   * Resolves when all brokers are ready. Rejects with BrokerProcessError, with the reason of `stopping`, or with the errors of
   * LocalCluster, leaving nothing running.
   */
  static async start({ log, serviceNames, children, stopping, ...given }: SupervisorOptions): Promise<Supervisor> {
    const options = withListenersOfFiles(given)
    checkClusterOptions(options)
    const { clock, timers, logger } = portsFor(options)
    const { ports: _, services: __, brokers: count, ...plain } = options
    const isExternal = hasExternalStore(options)
    const stack = new AsyncDisposableStack()
    try {
      lockSharedDirectory(options, stack)
      const store = isExternal ? null : await openSharedStore(options, stack)
      const failed = deferred<never>()
      failed.promise.catch(() => {})
      const onFailedStart = (why: Explanation): void => {
        if (supervised.every(({ failedStarts }) => failedStarts >= FAILED_STARTS_MAX))
          failed.reject(new BrokerProcessError(why))
      }
      const countAll = async (): Promise<Traffic> =>
        sumOf(await Promise.all(supervised.map((broker) => broker.traffic())))
      const common = {
        log,
        serviceNames,
        brokers: count,
        children,
        store,
        clock,
        timers,
        logger,
        countAll,
        onFailedStart,
      }
      // The first broker formats a new cluster, and the other brokers join it afterwards; their processes load the code meanwhile. An
      // existing cluster starts all brokers at once, because each may have a long recovery, and a leader that starts late would lose its
      // leadership.
      const formatted = deferred<void>()
      if (isFormatted(options)) formatted.resolve()
      const supervised: readonly SupervisedBroker[] = Array.from({ length: count }, (_, index) => {
        const id = index + 1
        const mayStart = index === 0 ? Promise.resolve() : formatted.promise
        const own = isExternal
          ? optionsWithExternalStore(plain, id)
          : optionsOfBroker(withFastLeaderRebalance(plain), id)
        return new SupervisedBroker({ ...common, name: `broker-${id}`, options: own, mayStart })
      })
      stack.defer(async () => void (await Promise.all(supervised.map((broker) => broker[Symbol.asyncDispose]()))))
      void aborted(stopping).then(() => {
        for (const broker of supervised) broker.stop()
      })
      await supervised[0]!.ready
      formatted.resolve()
      const ready = await Promise.all(supervised.map((broker) => broker.ready))
      stopping.throwIfAborted()
      return new Supervisor(ready, { stack, failed: failed.promise, traffic: countAll })
    } catch (error) {
      await stack.disposeAsync()
      stopping.throwIfAborted()
      throw error
    }
  }

  private constructor(
    brokers: readonly BrokerReady[],
    { stack, failed, traffic }: Pick<Supervisor, 'failed' | 'traffic'> & { readonly stack: AsyncDisposableStack },
  ) {
    this.brokers = brokers
    this.failed = failed
    this.traffic = traffic
    this.#stack = stack
  }

  /** HOST:PORT of every broker, separated by commas. */
  get bootstrap(): string {
    return this.brokers.map(({ bootstrap }) => bootstrap).join(',')
  }

  /** Stops all brokers concurrently. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stack.disposeAsync()
  }
}

function sumOf(traffics: readonly (Traffic | null)[]): Traffic {
  return traffics
    .filter((traffic) => traffic !== null)
    .reduce(
      (sum, { brokers, inBytes, outBytes }) => ({
        brokers: sum.brokers + brokers,
        inBytes: sum.inBytes + inBytes,
        outBytes: sum.outBytes + outBytes,
      }),
      { brokers: 0, inBytes: 0, outBytes: 0 },
    )
}
