/** An application that consumes as a group member, on its own host, until it leaves or crashes. */
import type { Random } from '@ottla/base'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { GroupConsumer } from '@ottla/client/consumer'
import type { Events } from '../checkers/events.ts'
import type { ClientHosts } from '../client-hosts.ts'
import type { GroupHistory } from './group-history.ts'
import { copyWhatLeavesNow, type RequestFaultOptions } from './stale-request.ts'
import type { TopicPartition } from './workload.ts'

export interface MemberOptions {
  readonly time: FakeTime
  readonly random: Random
  readonly clients: ClientHosts
  /** The network that is used to duplicate some commit requests. Null disables duplication. */
  readonly ways: Pick<RequestFaultOptions, 'network' | 'brokers'> | null
  readonly events: Events
  readonly history: GroupHistory
  readonly topics: readonly string[]
  readonly protocol: 'classic' | 'consumer'
  readonly log: (line: string) => void
}

const SESSION_TIMEOUT_MS = 6_000
const HEARTBEAT_INTERVAL_MS = 1_000
const REBALANCE_TIMEOUT_MS = 5_000
const COMMIT_PAUSE_MS_MAX = 500
/** One in this many commits is duplicated. */
const COPIED_ONE_IN = 4

export class GroupMember {
  readonly #options: MemberOptions
  readonly #host: string
  readonly #opening: ReturnType<ClientHosts['open']>['client']
  readonly #stop = new AbortController()
  #consumer: GroupConsumer | null = null
  #isEnded = false

  constructor(options: MemberOptions) {
    this.#options = options
    const { host, client } = options.clients.open({ signal: this.#stop.signal })
    this.#host = host
    this.#opening = client
    this.#run().catch((error: Error) => this.#failed(error))
  }

  get isEnded(): boolean {
    return this.#isEnded
  }

  /** Leaves gracefully: completes its commits and notifies the group. Crashes if it has not joined yet. */
  async leave(): Promise<void> {
    if (this.#isEnded || this.#consumer === null) return this.crash()
    this.#stop.abort(new Error('The member leaves'))
    await this.#consumer.leave()
    const client = await this.#opening
    await client[Symbol.asyncDispose]()
    this.crash()
  }

  /** Exits without notifying the group. */
  crash(): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#options.clients.crash(this.#host)
    this.#options.history.end(this.#host, { nowMs: this.#nowMs })
  }

  get #nowMs(): number {
    return this.#options.time.monotonicMs()
  }

  async #run(): Promise<void> {
    const { history, topics, protocol, events } = this.#options
    const client = await this.#opening
    const end = (topicPartitions: readonly TopicPartition[]): void =>
      history.end(this.#host, { topicPartitions, nowMs: this.#nowMs })
    const { signal } = this.#stop
    const consumer = await GroupConsumer.join(
      client,
      {
        group: history.group,
        topics,
        protocol,
        from: 'beginning',
        autoCommit: false,
        sessionTimeoutMs: SESSION_TIMEOUT_MS,
        heartbeatIntervalMs: HEARTBEAT_INTERVAL_MS,
        rebalanceTimeoutMs: REBALANCE_TIMEOUT_MS,
        onAssigned: (topicPartitions) => {
          events.count('rebalance')
          for (const topicPartition of topicPartitions)
            history.begin(topicPartition, { member: this.#host, nowMs: this.#nowMs })
        },
        onRevoked: end,
        onLost: (topicPartitions) => {
          events.count('partitions lost')
          end(topicPartitions)
        },
      },
      { signal },
    )
    this.#consumer = consumer
    void this.#commitAgainAndAgain(consumer)
    for await (const { topic, partition, offset, value } of consumer.records({ signal })) {
      const session = history.of(this.#host).find((one) => one.topic === topic && one.partition === partition)
      session?.records.push({ offset, value: String(value) })
    }
  }

  async #commitAgainAndAgain(consumer: GroupConsumer): Promise<void> {
    while (!this.#isEnded && !this.#stop.signal.aborted) {
      await this.#options.time.sleep(1 + this.#options.random.below(COMMIT_PAUSE_MS_MAX))
      if (!this.#isEnded) await this.#commit(consumer).catch(() => undefined)
    }
  }

  async #commit(consumer: GroupConsumer): Promise<void> {
    const sentMs = this.#nowMs
    const due = this.#options.history.of(this.#host).flatMap((session) => {
      const last = session.records.at(-1)
      const done = session.commits.findLast(({ ackedMs }) => ackedMs !== null)?.offset ?? -1
      return last === undefined || done === last.offset + 1 ? [] : [{ session, offset: last.offset + 1 }]
    })
    if (due.length === 0) return
    const commits = due.map(({ session, offset }) => {
      const commit = { offset, sentMs, ackedMs: null as number | null }
      session.commits.push(commit)
      return commit
    })
    this.#mayBeCopied()
    await consumer.commit(due.map(({ session: { topic, partition }, offset }) => ({ topic, partition, offset })))
    for (const commit of commits) commit.ackedMs = this.#nowMs
  }

  #mayBeCopied(): void {
    const { ways, random, time: timers, events } = this.#options
    if (ways === null || random.below(COPIED_ONE_IN) > 0) return
    copyWhatLeavesNow({ ...ways, host: this.#host, timers, events, signal: this.#stop.signal })
  }

  #failed(error: Error): void {
    if (this.#isEnded || this.#stop.signal.aborted) return
    this.#options.events.count('member failed')
    this.#options.log(`${this.#host} stops consuming for group ${this.#options.history.group}: ${error.message}`)
    this.crash()
  }
}
