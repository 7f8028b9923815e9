/**
 * Runs continuous balancers in a simulated cluster, each in a client process that can be killed, and passes their steps
 * to the checker.
 */
import { Balancer, type BalancerSettings, type ReasonedMove, type Step } from '@ottla/balance'
import type { Client } from '@ottla/client'
import type { SimulatedCluster } from '../cluster.ts'
import type { BalancerChecker } from './checker.ts'

export interface BalancersOptions {
  readonly checker: BalancerChecker
  /** The failure time is in the cluster's time. */
  readonly settings: () => BalancerSettings
  /** How many times faster than the cluster's time the balancers' waits pass. Default: 1. */
  readonly speed?: number
  readonly log?: (line: string) => void
}

export class Balancers implements Disposable {
  readonly started: ReasonedMove[] = []
  /** The latest step of any balancer. */
  last: Step | null = null
  readonly #cluster: SimulatedCluster
  readonly #options: BalancersOptions
  readonly #kills = new Set<() => void>()

  constructor(cluster: SimulatedCluster, options: BalancersOptions) {
    this.#cluster = cluster
    this.#options = options
  }

  /** Starts a balancer, and returns the function that kills it. */
  start(): () => void {
    const stop = new AbortController()
    const { signal } = stop
    const { host, client: opening } = this.#cluster.clients.open({ signal })
    opening
      .then((client) => this.#run(client, { host, signal }))
      .catch((error) => signal.aborted || this.#options.checker.violations.push(`exception: ${error.stack}`))
    const kill = (): void => {
      if (!this.#kills.delete(kill)) return
      this.#options.log?.(`the balancer on ${host} is killed`)
      this.#cluster.clients.crash(host)
      stop.abort()
    }
    this.#kills.add(kill)
    return kill
  }

  [Symbol.dispose](): void {
    for (const kill of this.#kills) kill()
  }

  async #run(client: Client, { host, signal }: { readonly host: string; readonly signal: AbortSignal }): Promise<void> {
    const { checker, speed = 1, log } = this.#options
    const { time } = this.#cluster
    const balancer = new Balancer(client, { monotonicMs: () => speed * time.monotonicMs() })
    const check = checker.newBalancer()
    let shown = ''
    while (true) {
      const settings = this.#options.settings()
      const beganMs = time.monotonicMs()
      const step = await balancer.step({ ...settings, brokerFailureMs: speed * settings.brokerFailureMs }, signal)
      const { status, started, observedMs, pauseMs } = step
      this.last = step
      this.started.push(...started)
      const gist = status.message.replace(/ in \d+ s$/, '')
      if (gist !== shown) log?.(`the balancer on ${host} is ${status.state}. ${status.message}`)
      shown = gist
      for (const { topic, partition, from, to } of started)
        log?.(`it moves ${topic}-${partition} from ${from} to ${to}`)
      check({ ...step, settings, beganMs, observedMs: observedMs === null ? null : observedMs / speed })
      await client.ports.timers.sleep(pauseMs / speed, { signal })
    }
  }
}
