/**
 * The session timeout of the consumer protocol (KIP-848), which is the group's setting and not the member's. Ottla
 * reports it with each heartbeat. Other brokers are asked for the group's configuration, and the timeout is guessed if
 * they do not tell.
 */
import { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'
import type { Coordinator } from '../../coordinator.ts'
import { isRetriable } from '../../retry.ts'

/** The default of `group.consumer.session.timeout.ms`, and also of the least value that a group may set. */
const DEFAULT_MS = 45_000
/**
 * A guess is at least this many heartbeat intervals, so that the lease of a healthy member does not end between two
 * heartbeats.
 */
const INTERVALS_MIN = 2
/** How long a described value is used, in ms. */
const AGE_MS_MAX = 300_000
const GROUP_RESOURCE = 32
const SETTING = 'consumer.session.timeout.ms'

export class SessionTimeout {
  readonly #coordinator: Coordinator
  #describedMs: number | null = null
  #askedAtMs = Number.NEGATIVE_INFINITY

  constructor(coordinator: Coordinator) {
    this.#coordinator = coordinator
  }

  /**
   * Returns the timeout in ms, given a heartbeat's response. Never waits: `onChanged` is called if it turns out to be
   * wrong.
   */
  of(
    { groupSessionTimeoutMs, heartbeatIntervalMs }: { groupSessionTimeoutMs: number; heartbeatIntervalMs: number },
    { onChanged, signal }: { onChanged: (timeoutMs: number) => void; signal: AbortSignal },
  ): number {
    if (groupSessionTimeoutMs > 0) return groupSessionTimeoutMs
    const nowMs = this.#coordinator.client.ports.clock.monotonicMs()
    if (nowMs - this.#askedAtMs >= AGE_MS_MAX) {
      this.#askedAtMs = nowMs
      void this.#describe(onChanged, signal)
    }
    return this.#describedMs ?? Math.max(DEFAULT_MS, INTERVALS_MIN * heartbeatIntervalMs)
  }

  async #describe(onChanged: (timeoutMs: number) => void, signal: AbortSignal): Promise<void> {
    const resource = { resourceType: GROUP_RESOURCE, resourceName: this.#coordinator.key, configurationKeys: [SETTING] }
    try {
      const request = { resources: [resource] }
      const { results } = await this.#coordinator.once({ api: DescribeConfigs, request, codes: () => [], signal })
      const timeoutMs = Number(results[0]?.configs.find(({ name }) => name === SETTING)?.value)
      if (!(timeoutMs > 0) || timeoutMs === this.#describedMs) return
      this.#describedMs = timeoutMs
      onChanged(timeoutMs)
    } catch (error) {
      if (isRetriable(error)) this.#askedAtMs = Number.NEGATIVE_INFINITY
    }
  }
}
