/**
 * Checks the invariants of the continuous balancer (packages/balance/README.md) against the metadata store. Their
 * numbers are those of that list.
 */
import type { BalancerSettings, ReasonedMove, Step } from '@ottla/balance'
import { dynamicConfig, isReassigned, type PartitionImage } from '@ottla/metadata'
import type { SimulatedCluster } from '../cluster.ts'
import { RedundancyChecker } from './redundancy-checker.ts'

/** The error of the checker's own times, which it takes at intervals. */
const INSPECTION_MS_MAX = 500
const RESERVE_SHARE = 0.1

export interface CheckerOptions {
  /** How long a broker may give a stale view of the cluster. */
  readonly noticeMs: number
  /** The topics whose replication factor no operator changes. */
  readonly steadyTopics: readonly string[]
}

/** One step of a balancer. All times, also those of the step and the settings, are those of the cluster. */
export interface Stepped extends Step {
  readonly settings: BalancerSettings
  readonly beganMs: number
}

/** When each broker's absence began. A return counts only once the balancer could have seen it. */
type Absences = Map<number, number>

export class BalancerChecker {
  readonly violations: string[] = []
  /** The brokers that the operator has cordoned. */
  readonly cordoned = new Set<number>()
  readonly #cluster: SimulatedCluster
  readonly #options: CheckerOptions
  readonly #redundancy: RedundancyChecker
  readonly #factors = new Map<string, number>()
  readonly #goneSinceMs = new Map<number, number>()
  /** When each broker was last gone or fenced. */
  readonly #absentMs = new Map<number, number>()
  /** The first entry is for a balancer that has not started yet. */
  readonly #absences: Absences[] = [new Map()]
  readonly #fullSinceMs = new Map<number, number>()
  /** When each topic last had a throttle. */
  readonly #throttledMs = new Map<string, number>()
  /** The target of each reassignment in progress, and of the last one that has replaced another. */
  readonly #targets = new Map<string, { readonly target: string; readonly sinceMs: number }>()
  readonly #replacements = new Map<
    string,
    { readonly target: string; readonly replaced: string; readonly replacedSinceMs: number }
  >()

  constructor(cluster: SimulatedCluster, options: CheckerOptions) {
    this.#cluster = cluster
    this.#options = options
    this.#redundancy = new RedundancyChecker(cluster, options.noticeMs)
  }

  /** Called every few simulated milliseconds. */
  inspect(): void {
    const { image, ids, time } = this.#cluster
    const nowMs = time.monotonicMs()
    for (const id of ids) this.#inspectBroker(id, nowMs)
    for (const { name, partitions, configs } of image.topicsByName.values()) {
      if (configs.has('follower.replication.throttled.replicas')) this.#throttledMs.set(name, nowMs)
      for (const partition of partitions) this.#inspectPartition(name, partition)
    }
  }

  /** Returns the function that checks each step of a new balancer. */
  newBalancer(): (step: Stepped) => void {
    const absences = new Map(this.#absences[0])
    this.#absences.push(absences)
    return (step) => {
      this.inspect()
      if (step.observedMs !== null) this.#checkDecision(step, step.observedMs)
      for (const move of step.started) this.#checkMove(move, { step, absences })
      if (step.observedMs === null) return
      for (const [id, atMs] of this.#absentMs) if (atMs < step.beganMs - this.#options.noticeMs) absences.delete(id)
    }
  }

  /**
   * Called when the cluster has been calm for a while, with the number of moves that have started since it was even.
   */
  atRest(lateMoves: number): void {
    for (const setting of this.#throttles()) this.#violate(2, `${setting} was left behind`)
    if (lateMoves > 0) this.#violate(4, `${lateMoves} moves have started in a calm and even cluster`)
  }

  #inspectBroker(id: number, nowMs: number): void {
    const cluster = this.#cluster
    const registration = cluster.image.brokers.get(id)
    if (registration === undefined) this.#violate(1, `broker ${id} was unregistered`)
    const isGone = !cluster.image.sessions.has(id) || cluster.serving(id) === null
    noteSince(this.#goneSinceMs, id, isGone ? nowMs : null)
    if (isGone || registration?.fenced === true) {
      this.#absentMs.set(id, nowMs)
      for (const absences of this.#absences) noteSince(absences, id, nowMs)
    }
    const { totalBytes, usableBytes } = cluster.disk(id).space('/')
    noteSince(this.#fullSinceMs, id, usableBytes < RESERVE_SHARE * totalBytes ? nowMs : null)
  }

  #inspectPartition(topic: string, partition: PartitionImage): void {
    const name = `${topic}-${partition.index}`
    const loss = this.#redundancy.inspect(name, partition)
    if (loss !== null && this.#options.steadyTopics.includes(topic)) this.#violate(7, loss)
    if (isReassigned(partition)) {
      const target = partition.replicas.filter((id) => partition.removingReplicas?.includes(id) !== true).join()
      const before = this.#targets.get(name)
      if (before?.target === target) return
      if (before !== undefined)
        this.#replacements.set(name, { target, replaced: before.target, replacedSinceMs: before.sinceMs })
      this.#targets.set(name, { target, sinceMs: this.#cluster.time.monotonicMs() })
      return
    }
    this.#targets.delete(name)
    if (!this.#options.steadyTopics.includes(topic)) return
    const factor = this.#factors.get(topic) ?? partition.replicas.length
    this.#factors.set(topic, factor)
    if (partition.replicas.length !== factor) this.#violate(1, `the replication factor of ${topic} has changed`)
  }

  #checkDecision({ started, status }: Step, observedMs: number): void {
    const { ids, image } = this.#cluster
    const holders = new Set(
      [...image.topicsByName.values()].flatMap(({ partitions }) => partitions.flatMap(({ replicas }) => replicas)),
    )
    const knownMs = observedMs - this.#options.noticeMs
    const gone = ids.filter((id) => holders.has(id) && (this.#goneSinceMs.get(id) ?? Infinity) < knownMs)
    if (started.length > 0 && 3 * gone.length >= ids.length)
      this.#violate(5, `a move has started while brokers ${gone} are gone`)
    const isExplained =
      status.state === 'moving' || status.state === 'off' || /Retrying|Watching|Another client/.test(status.message)
    if (gone.length > 0 && !isExplained && (status.state === 'idle' || !/[Bb]rokers? \d/.test(status.message)))
      this.#violate(6, `brokers ${gone} are gone, but the status is: ${status.message}`)
  }

  #checkMove(
    move: ReasonedMove,
    { step: { settings, beganMs }, absences }: { readonly step: Stepped; readonly absences: Absences },
  ): void {
    const { topic, partition, from, to, reason, replaces } = move
    const name = `${topic}-${partition}`
    const weakening = this.#redundancy.check(move, beganMs)
    if (weakening !== null) this.#violate(7, weakening)
    const nowMs = this.#cluster.time.monotonicMs()
    const adding = to.filter((id) => !from.includes(id) && replaces?.includes(id) !== true)
    const isEarly = (id: number) => nowMs - (absences.get(id) ?? nowMs) < settings.brokerFailureMs - INSPECTION_MS_MAX
    const early = (replaces ?? from).find((id) => !to.includes(id) && isEarly(id))
    if (reason.startsWith('replaces') && !reason.includes('disk') && early !== undefined)
      this.#violate(2, `broker ${early} was replaced too early`)
    if (adding.length > 0 && (this.#throttledMs.get(topic) ?? -1) < beganMs)
      this.#violate(2, `${name} moves without a throttle`)
    if (settings.excludedTopics.includes(topic)) this.#violate(3, `${name} is excluded, but has moved`)
    if (adding.some((id) => this.cordoned.has(id) || settings.excludedBrokers.includes(id)))
      this.#violate(3, `${name} has moved to a cordoned broker`)
    const replacement = this.#replacements.get(name)
    this.#replacements.delete(name)
    const isOwn = replaces !== undefined && replacement?.replaced === replaces.join()
    if (!isOwn && replacement?.target === to.join() && replacement.replacedSinceMs < beganMs - this.#options.noticeMs)
      this.#violate(3, `the move of ${name} has replaced a reassignment`)
    const full = adding.find((id) => (this.#fullSinceMs.get(id) ?? Infinity) < beganMs)
    if (full !== undefined) this.#violate(5, `${name} has moved to the full disk of broker ${full}`)
  }

  /** A stopped broker's settings cannot be changed, so they do not count. */
  #throttles(): string[] {
    const { image, ids } = this.#cluster
    const running = ids.filter((id) => image.sessions.has(id))
    return [
      ...[...image.topicsByName.values()].flatMap(({ name, configs }) =>
        [...configs.keys()].map((key) => `${name} ${key}`),
      ),
      ...running.flatMap((id) =>
        [...dynamicConfig(image, 'broker', `${id}`).values.keys()].map((key) => `${id} ${key}`),
      ),
    ].filter((setting) => setting.includes('throttled'))
  }

  #violate(invariant: number, what: string): void {
    const text = `invariant ${invariant}: ${what}`
    if (!this.violations.includes(text)) this.violations.push(text)
  }
}

/** Keeps the time since which a condition holds. Null stands for a condition that does not hold. */
function noteSince(sinceMs: Map<number, number>, id: number, nowMs: number | null): void {
  if (nowMs === null) sinceMs.delete(id)
  else if (!sinceMs.has(id)) sinceMs.set(id, nowMs)
}
