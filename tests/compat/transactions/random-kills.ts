/** Kills and restarts random participants of transactions at random times. */
import type { Random } from '@ottla/base'
import { systemClock, systemTimers } from '@ottla/base/time'
import { type Client, Coordinator } from '@ottla/client'
import { describeTopics } from '@ottla/client/admin'
import type { BrokerCluster } from '../../support/broker-cluster.ts'
import type { Copier } from './copiers.ts'

/** Kills occur within this time from the start of a round. */
const KILLS_WITHIN_MS = 700
/**
 * The outage lasts longer than the delivery timeout of the applications' producers (`DELIVERY_MS` in their programs).
 */
const OUTAGE_MS = 9_000
/**
 * For the victim `newer application`, nothing is killed: a second process takes over from the first. In an outage, all
 * brokers but one are paused, and no transaction can commit.
 */
export const VICTIMS = ['application', 'newer application', 'leader', 'group', 'transaction', 'outage'] as const
export type Victim = (typeof VICTIMS)[number]

export interface Kill {
  readonly victim: Victim
  /** The time of the kill, in ms since the Unix epoch. */
  readonly atMs: number
}

export interface Application {
  /** The group id and transactional id. */
  readonly name: string
  readonly copier: Copier
}

interface RandomKillsOptions {
  readonly client: Client
  readonly cluster: BrokerCluster
  readonly applications: readonly Application[]
  /** The kinds of victims to kill. An empty list means all kinds. */
  readonly only: readonly string[]
  readonly topics: readonly string[]
  /** The number of partitions per topic. */
  readonly partitions: number
  readonly random: Random
}

interface Plan {
  readonly victim: Victim
  readonly application: Application
  /** The topic whose leader is killed if the victim is `leader`. */
  readonly topic: string
  readonly partition: number
}

export class RandomKills {
  readonly log: string[] = []
  readonly done: Kill[] = []
  readonly #inRound: string[] = []
  readonly #options: RandomKillsOptions
  readonly #restarting = new Set<number>()

  constructor(options: RandomKillsOptions) {
    this.#options = options
  }

  /** Kills randomly chosen processes, and resolves once they are running again. */
  async some(): Promise<void> {
    const { random } = this.#options
    const plans = Array.from({ length: 1 + random.below(2) }, () => {
      return { afterMs: random.below(KILLS_WITHIN_MS), plan: this.#plan() }
    })
    await Promise.all(
      plans.map(async ({ afterMs, plan }) => {
        await systemTimers.sleep(afterMs)
        await this.#kill(plan)
      }),
    )
  }

  /** Describes the processes that were killed since the last call. */
  inRound(): string {
    return this.#inRound.splice(0).join(', ')
  }

  /** All random choices are made before the first kill, so that they depend only on the seed. */
  #plan(): Plan {
    const { random, only, applications, topics, partitions } = this.#options
    const victims = VICTIMS.filter((victim) => only.length === 0 || only.includes(victim))
    return {
      victim: victims[random.below(victims.length)]!,
      application: applications[random.below(applications.length)]!,
      topic: topics[random.below(topics.length)]!,
      partition: random.below(partitions),
    }
  }

  async #kill(plan: Plan): Promise<void> {
    const { victim } = plan
    const { copier } = plan.application
    if (victim === 'application') return copier.kill() ? this.#note(victim) : undefined
    if (victim === 'newer application') {
      this.#note(victim)
      return copier.replace()
    }
    if (victim === 'outage') return await this.#outage(plan)
    const { cluster } = this.#options
    const broker = await this.#brokerOf(victim, plan)
    // After an earlier kill, there may briefly be no leader or coordinator.
    if (broker === null || this.#restarting.has(broker)) return
    this.#restarting.add(broker)
    this.#note(victim, broker)
    await cluster.broker(broker).kill()
    await cluster.restart(broker)
    this.#restarting.delete(broker)
  }

  async #outage({ partition }: Plan): Promise<void> {
    const { cluster } = this.#options
    const stopped = cluster.ids.filter((id) => id !== 1 + (partition % cluster.ids.length) && !this.#restarting.has(id))
    this.#note('outage')
    for (const id of stopped) {
      this.#restarting.add(id)
      cluster.broker(id).signal('SIGSTOP')
    }
    await systemTimers.sleep(OUTAGE_MS)
    for (const id of stopped) {
      cluster.broker(id).signal('SIGCONT')
      this.#restarting.delete(id)
    }
  }

  #note(victim: Victim, broker?: number): void {
    const atMs = systemClock.wallMs()
    const label = broker === undefined ? victim : `${victim} ${broker}`
    this.done.push({ victim, atMs })
    this.#inRound.push(label)
    this.log.push(`${new Date(atMs).toISOString()} ${label}`)
  }

  async #brokerOf(victim: 'leader' | 'group' | 'transaction', plan: Plan): Promise<number | null> {
    const { client } = this.#options
    if (victim !== 'leader') {
      const coordinator = new Coordinator(client, plan.application.name, { of: victim })
      await coordinator.connection('main').catch(() => {})
      return coordinator.nodeId
    }
    const [topic] = await describeTopics(client, [plan.topic])
    const { leader } = topic!.partitions[plan.partition]!
    return leader > 0 ? leader : null
  }
}
