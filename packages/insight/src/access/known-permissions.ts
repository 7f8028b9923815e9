/**
 * Remembers what the user may do, so that a view leaves out a forbidden part without requesting it. A denied request
 * would be an attempt in the audit trail, and a polled view would repeat it every few seconds. The brokers still
 * authorize every request.
 */
import { type Clock, systemClock } from '@ottla/base/time'
import type { Client } from '@ottla/client'
import { type AccessCheck, explainAccess } from '@ottla/client/admin'
import { UnsupportedVersionError } from '@ottla/client/errors'
import { RESPONSE_MS_MAX } from '../cluster/log-directories.ts'
import { dropOldest } from '../drop-oldest.ts'
import { CLUSTER } from './acls.ts'

const ANSWER_AGE_MS_MAX = 2_000
/** Only a restart of the brokers ends the rules that allow everything, or teaches them to explain their decisions. */
const UNRESTRICTED_MS_MAX = 5 * 60_000
const UNRESTRICTED_RULES = ['super-user', 'no-authorizer']
const ANSWERS_MAX = 10_000

export class KnownPermissions {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #answers = new Map<string, { readonly isAllowed: boolean; readonly atMs: number }>()
  #unrestrictedUntilMs = Number.NEGATIVE_INFINITY
  /** A view asks several times, and must not wait for an unresponsive broker each time. */
  #retryAtMs = Number.NEGATIVE_INFINITY

  constructor(clock: Pick<Clock, 'monotonicMs'> = systemClock) {
    this.#clock = clock
  }

  /** Whether the last answer has shown that asking is needless, or that the brokers cannot answer. */
  get isUnrestricted(): boolean {
    return this.#clock.monotonicMs() < this.#unrestrictedUntilMs
  }

  /**
   * Returns the items that the user is not known to be denied. If no broker responds, the last answers apply. Never
   * rejects.
   */
  async filter<T>(client: Client, items: readonly T[], needOf: (item: T) => AccessCheck): Promise<T[]> {
    if (this.isUnrestricted) return [...items]
    const nowMs = this.#clock.monotonicMs()
    const needs = new Map(items.map(needOf).map((need) => [keyOf(need), need]))
    const isStale = (key: string): boolean => nowMs - (this.#answers.get(key)?.atMs ?? -Infinity) >= ANSWER_AGE_MS_MAX
    const checks = [...needs].flatMap(([key, need]) => (isStale(key) ? [need] : []))
    if (checks.length > 0 && nowMs >= this.#retryAtMs) await this.#ask(client, checks)
    const allowed = items.filter((item) => this.#answers.get(keyOf(needOf(item)))?.isAllowed !== false)
    dropOldest(this.#answers, ANSWERS_MAX)
    return allowed
  }

  async allows(client: Client, need: AccessCheck): Promise<boolean> {
    return (await this.filter(client, [need], () => need)).length > 0
  }

  async allowsOnCluster(client: Client, operation: AccessCheck['operation']): Promise<boolean> {
    return await this.allows(client, { ...CLUSTER, operation })
  }

  async #ask(client: Client, checks: readonly AccessCheck[]): Promise<void> {
    try {
      const { decisions } = await explainAccess(client, { checks }, { timeoutMs: RESPONSE_MS_MAX })
      const atMs = this.#clock.monotonicMs()
      if (UNRESTRICTED_RULES.includes(decisions[0]!.rule)) this.#unrestrictedUntilMs = atMs + UNRESTRICTED_MS_MAX
      for (const decision of decisions) this.#answers.set(keyOf(decision), { isAllowed: decision.isAllowed, atMs })
    } catch (error) {
      const nowMs = this.#clock.monotonicMs()
      if (error instanceof UnsupportedVersionError) this.#unrestrictedUntilMs = nowMs + UNRESTRICTED_MS_MAX
      else this.#retryAtMs = nowMs + ANSWER_AGE_MS_MAX
    }
  }
}

export function onTopic(operation: AccessCheck['operation'], resourceName: string): AccessCheck {
  return { resourceType: 'topic', resourceName, operation }
}

export function onGroup(operation: AccessCheck['operation'], resourceName: string): AccessCheck {
  return { resourceType: 'group', resourceName, operation }
}

function keyOf({ operation, resourceType, resourceName }: AccessCheck): string {
  return `${operation} ${resourceType} ${resourceName}`
}
