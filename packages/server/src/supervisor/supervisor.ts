/**
 * Runs several brokers on one machine, each in its own process (`--brokers 3` or `brokers.per.host=3`), so that each
 * can use its own core. This process serves no clients. It owns the embedded metadata store, which the brokers reach
 * over IPC; they connect to etcd or PostgreSQL directly. If this process dies, the brokers exit too: all acknowledged
 * data is on disk, and is recovered at the next startup.
 */

import { aborted, deferred } from '@ottla/base'
import type { ChildProcesses } from '@ottla/base/child-processes'
import type { HostBroker } from '@ottla/broker/host-options'
import {
  checkClusterOptions,
  hasExternalStore,
  initialTopicsOf,
  isFormatted,
  type LocalClusterOptions,
  lockSharedDirectory,
  newNodeIdsOf,
  openSharedStore,
  optionsOfBroker,
  optionsWithExternalStore,
  portsFor,
  withFastLeaderRebalance,
  withListenersOfFiles,
} from '@ottla/broker/options'
import type { Traffic } from '@ottla/service/host'
import { BrokerProcessError, type Explanation } from '../start-errors.ts'
import { type HostPage, hostPage } from './host-pages.ts'
import type { BrokerReady, LogSettings } from './ipc-messages.ts'
import { STOP_MS_MAX, SupervisedBroker, type SupervisedBrokerOptions } from './supervised-broker.ts'

export interface SupervisorOptions extends LocalClusterOptions {
  /** The log settings of the broker processes. The supervisor itself uses `ports.logger`. */
  readonly log: LogSettings
  readonly serviceNames: readonly string[]
  /** The brokers of `brokers.per.host`. If omitted, they are those of `--brokers`. */
  readonly ofHost?: readonly HostBroker[]
  readonly children: ChildProcesses
  /**
   * Aborts when this process receives a shutdown request; the brokers then stop too, even during startup. A terminal
   * and systemd signal all processes at once, and a broker that has stopped for that reason must not be restarted.
   */
  readonly stopping: AbortSignal
}

interface Member extends Pick<SupervisedBrokerOptions, 'name' | 'options' | 'role'> {
  /**
   * Whether the broker starts only when the first broker is ready, which formats a new cluster and checks new ids, or
   * is on hold, because a recovery waits for every broker. All others start at once, because each may have a long
   * recovery, and a leader that starts late would lose its leadership.
   */
  readonly waitsForFirst: boolean
}

/**
 * If no broker is serving, and each has failed to start this many times, this process exits so that its service manager
 * can react.
 */
const FAILED_STARTS_MAX = 3
/**
 * How long this process waits for a broker that it has killed. The kernel cannot kill one that is blocked on disk I/O.
 */
const KILLED_MS_MAX = 10_000

export class Supervisor implements AsyncDisposable {
  /** The addresses that each broker reported when it first became ready. */
  readonly brokers: readonly BrokerReady[]
  /** Rejects with BrokerProcessError once all brokers have persistently failed to start. Never resolves. */
  readonly failed: Promise<never>
  /** Returns the total bytes received and sent since startup, summed over all brokers that respond. */
  readonly traffic: () => Promise<Traffic>
  /** Returns the dynamic listener settings of the first broker. */
  readonly listenerSettings: () => ReadonlyMap<string, string>
  readonly #stack: AsyncDisposableStack

  /**
   * Resolves when all brokers are ready. Rejects with BrokerProcessError, with the reason of `stopping`, or with the
   * errors of LocalCluster, leaving nothing running.
   */
  static async start(all: SupervisorOptions): Promise<Supervisor> {
    const { log, serviceNames, children, stopping, ofHost, onShutdownStep, ...given } = all
    const options = withListenersOfFiles(given)
    if (ofHost === undefined) checkClusterOptions(options)
    const { clock, timers, logger } = portsFor(options)
    const stack = new AsyncDisposableStack()
    try {
      // The data directory of a host is that of its first broker, which locks it.
      if (ofHost === undefined) lockSharedDirectory(options, stack)
      const store = ofHost !== undefined || hasExternalStore(options) ? null : await openSharedStore(options, stack)
      const failed = deferred<never>()
      failed.promise.catch(() => {})
      const onFailedStart = (why: Explanation): void => {
        if (supervised.every(({ failedStarts, isRetired }) => isRetired || failedStarts >= FAILED_STARTS_MAX))
          failed.reject(new BrokerProcessError(why))
      }
      const countAll = async (): Promise<Traffic> =>
        sumOf(await Promise.all(supervised.map((broker) => broker.traffic())))
      const common = {
        log,
        serviceNames,
        brokers: options.brokers,
        children,
        store,
        clock,
        timers,
        logger,
        countAll,
        onFailedStart,
        hostPage: (path: string) => pageOfHost(path, { ofHost: ofHost!, supervised }),
      }
      const firstIsReady = deferred<void>()
      const members = ofHost === undefined ? membersOfCluster(options) : membersOfHost(ofHost)
      const staying = members.filter(({ role }) => role?.isRetiring !== true).length
      const supervised: readonly SupervisedBroker[] = members.map(({ waitsForFirst, ...member }, index) => {
        const mayStart = index > 0 && waitsForFirst ? firstIsReady.promise : Promise.resolve()
        const { ports: _, services: __, judgeHealth: ___, ...plain } = member.options
        const initialTopics = initialTopicsOf(options, { isLast: index === members.length - 1, brokers: staying })
        return new SupervisedBroker({
          ...common,
          ...member,
          options: { ...plain, initialTopics },
          mayStart,
          onHold: () => firstIsReady.resolve(),
        })
      })
      stack.defer(async () => {
        onShutdownStep?.('the broker processes to exit', STOP_MS_MAX + KILLED_MS_MAX)
        await Promise.all(supervised.map((broker) => broker[Symbol.asyncDispose]()))
        onShutdownStep?.('the metadata store to close')
      })
      void aborted(stopping).then(() => {
        for (const broker of supervised) broker.stop()
      })
      await supervised[0]!.ready
      firstIsReady.resolve()
      const ready = await Promise.all(supervised.map((broker) => broker.ready))
      stopping.throwIfAborted()
      const listenerSettings = () => supervised[0]!.listenerSettings
      return new Supervisor(ready, { stack, failed: failed.promise, traffic: countAll, listenerSettings })
    } catch (error) {
      await stack.disposeAsync()
      stopping.throwIfAborted()
      throw error
    }
  }

  private constructor(
    brokers: readonly BrokerReady[],
    {
      stack,
      failed,
      traffic,
      listenerSettings,
    }: Pick<Supervisor, 'failed' | 'traffic' | 'listenerSettings'> & { readonly stack: AsyncDisposableStack },
  ) {
    this.brokers = brokers
    this.failed = failed
    this.traffic = traffic
    this.listenerSettings = listenerSettings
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

function membersOfCluster({ brokers, ...options }: LocalClusterOptions): Member[] {
  const isExternal = hasExternalStore(options)
  const isNewCluster = !isFormatted(options)
  const newIds = isExternal ? newNodeIdsOf({ ...options, brokers }) : new Map<number, number>()
  return Array.from({ length: brokers }, (_, index) => {
    const id = index + 1
    const own = isExternal
      ? optionsWithExternalStore(options, id)
      : optionsOfBroker(withFastLeaderRebalance(options), id)
    const checked = [...newIds].flatMap(([place, nodeId]) => (id === 1 || id === place ? [nodeId] : []))
    const checks = isExternal && { newNodeIds: checked }
    return { name: `broker-${id}`, options: { ...own, ...checks }, waitsForFirst: isNewCluster || newIds.has(id) }
  })
}

function membersOfHost(brokers: readonly HostBroker[]): Member[] {
  const newNodeIds = brokers.filter(({ isNew }) => isNew).map(({ id }) => id)
  return brokers.map(({ id, options, isNew, isRetiring }, index) => ({
    name: `broker-${id}`,
    // During a hold the store may be empty, so each new broker checks its id again after the recovery.
    options: { ...options, newNodeIds: newNodeIds.filter((one) => index === 0 || one === id) },
    role: { isFirst: index === 0, isRetiring },
    waitsForFirst: isNew,
  }))
}

async function pageOfHost(
  path: string,
  { ofHost, supervised }: { readonly ofHost: readonly HostBroker[]; readonly supervised: readonly SupervisedBroker[] },
): Promise<HostPage> {
  const pages = await Promise.all(supervised.map((broker) => broker.page(path)))
  const members = ofHost.map(({ id }, index) => ({ id, page: pages[index] ?? null }))
  return hostPage(
    path,
    members.filter((_, index) => !supervised[index]!.isRetired),
  )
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
