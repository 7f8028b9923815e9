/**
 * A simulated consumer group: members join, leave, crash, and commit what they consumed. After the faults heal, at
 * least one member stays, consumes to the end, and commits.
 */

import { type Random, seededRandom } from '@ottla/base'
import type { MemoryNetwork } from '@ottla/base/network'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { Client } from '@ottla/client'
import { listGroupOffsets } from '@ottla/client/admin'
import type { Events } from '../checkers/events.ts'
import { checkGroup } from '../checkers/groups.ts'
import type { ClientHosts } from '../client-hosts.ts'
import { GroupHistory } from './group-history.ts'
import { GroupMember } from './group-member.ts'
import { type FinalLogs, isAt, nameOf, type TopicPartition, type Workload } from './workload.ts'

/**
 * The group protocol. With `both`, members mix the two protocols as in a rolling upgrade or downgrade, and some commits
 * are duplicated with a delay.
 */
export type GroupProtocol = 'classic' | 'consumer' | 'both'

export interface GroupOptions {
  readonly protocol: GroupProtocol
  readonly time: FakeTime
  readonly seed: number | string
  readonly clients: ClientHosts
  readonly network: MemoryNetwork
  readonly brokers: readonly number[]
  readonly events: Events
  readonly topicPartitions: readonly TopicPartition[]
  readonly log: (line: string) => void
  /** The client that fetches the committed offsets at the end. */
  readonly client: Client
  /** The partition's high watermark on its leader. */
  readonly highWatermark: (topicPartition: TopicPartition) => number
}

const SLOTS = 2
/**
 * The number of members with mixed protocols. Three are needed so that a member can join while a second member revokes
 * partitions that are assigned to a third.
 */
const SLOTS_OF_BOTH = 3
const ABSENCE_MS_MAX = 1_500
const LIFETIME_MS_MAX = 5_000
const LIFETIME_MS_MIN = 500
const POLL_MS = 300
const REQUEST_TIMEOUT_MS = 5_000

export class Group implements Workload {
  readonly #options: GroupOptions
  readonly #history: GroupHistory
  /** The offsets that the coordinator last returned. */
  #committed: readonly (TopicPartition & { readonly offset: number })[] = []
  readonly #members = new Set<GroupMember>()
  readonly #running: Promise<void>[] = []
  /** Aborted when all faults have healed. */
  readonly #calm = new AbortController()
  readonly #stop = new AbortController()

  constructor(options: GroupOptions) {
    this.#options = options
    this.#history = new GroupHistory(options.protocol)
    const slots = options.protocol === 'both' ? SLOTS_OF_BOTH : SLOTS
    for (let slot = 0; slot < slots; slot++) {
      this.#running.push(this.#keepMembers(seededRandom(`member ${slot} of ${options.protocol} in ${options.seed}`)))
    }
  }

  quiesce(): void {
    this.#calm.abort()
    this.#running.push(this.#pollOffsets())
  }

  unrest(): string | null {
    for (const topicPartition of this.#options.topicPartitions) {
      const offset = this.#committed.find(isAt(topicPartition))?.offset ?? 0
      const end = this.#options.highWatermark(topicPartition)
      if (offset < end)
        return `group ${this.#history.group} has committed offset ${offset} of ${end} in ${nameOf(topicPartition)}`
    }
    return null
  }

  check(logs: FinalLogs): string[] {
    return this.#options.topicPartitions.flatMap((topicPartition) => checkGroup(logs(topicPartition), this.#history))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#calm.abort()
    this.#stop.abort()
    for (const member of this.#members) await member.leave()
    await Promise.all(this.#running)
  }

  /** Runs successive members, with pauses between them. The last member keeps running. */
  async #keepMembers(random: Random): Promise<void> {
    const { time, clients, network, brokers, events, topicPartitions, log, protocol: ofGroup } = this.#options
    const ways = ofGroup === 'both' ? { network, brokers } : null
    const history = this.#history
    const topics = [...new Set(topicPartitions.map(({ topic }) => topic))]
    while (!this.#stop.signal.aborted) {
      await this.#unlessCalm(1 + random.below(ABSENCE_MS_MAX))
      const protocol = ofGroup === 'both' ? (random.below(2) === 0 ? 'classic' : 'consumer') : ofGroup
      const member = new GroupMember({ time, random, clients, ways, events, history, topics, protocol, log })
      this.#members.add(member)
      await this.#unlessCalm(LIFETIME_MS_MIN + random.below(LIFETIME_MS_MAX))
      if (this.#calm.signal.aborted) await this.#whileItReads(member)
      else if (random.below(3) === 0) {
        events.count('member dies')
        member.crash()
      } else await member.leave()
      this.#members.delete(member)
    }
  }

  async #whileItReads(member: GroupMember): Promise<void> {
    while (!member.isEnded && !this.#stop.signal.aborted) await this.#options.time.sleep(POLL_MS)
    if (this.#stop.signal.aborted) await member.leave()
  }

  async #pollOffsets(): Promise<void> {
    const { client, time } = this.#options
    while (!this.#stop.signal.aborted) {
      const pending = listGroupOffsets(client, this.#history.group, { timeoutMs: REQUEST_TIMEOUT_MS })
      this.#committed = await pending.catch(() => this.#committed)
      await time.sleep(POLL_MS)
    }
  }

  async #unlessCalm(delayMs: number): Promise<void> {
    await this.#options.time.sleep(delayMs, { signal: this.#calm.signal }).catch(() => undefined)
  }
}
