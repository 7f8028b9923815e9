/**
 * The lifecycle of one client's group under continuous load: members join, leave, change their subscriptions and are
 * killed, and partitions are added. After each change, the group must stabilize in the minimum number of rounds. The
 * group must receive every record, and no record may be redelivered after it was committed.
 */
import { systemClock, systemTimers } from '@ottla/base/time'
import { createTopic } from '../../support/requests.ts'
import type { GroupClient, Rebalance } from './clients.ts'
import type { GroupObserver } from './group-view.ts'
import { Load } from './load.ts'
import { TestGroup } from './test-group.ts'
import { addPartitions } from './topic-changes.ts'
import { TopicFeed } from './topic-feed.ts'

export interface LifecycleOptions {
  readonly observer: GroupObserver
  readonly bootstrap: string
  /** This name is also the prefix of the group's topic names. */
  readonly group: string
  readonly client: GroupClient
  readonly assignor: string
  readonly log?: (line: string) => void
}

const PARTITIONS = 6
const PARTITIONS_LATER = 8
const OTHER_PARTITIONS = 2
const RECORDS = 3
/** How long the load runs before each group change, in ms. */
const BEFORE_MS = 200
/**
 * The minimum and maximum number of rounds for each change, by rebalance protocol. A round is a generation, or a
 * KIP-848 group epoch. Moving a partition between members takes a second generation in a cooperative group, but no
 * second epoch with KIP-848. When two members are killed together, a classic group detects both failures at once, or
 * detects the second during the rebalance, whereas KIP-848 uses one epoch per failure. Members of classic groups
 * discover new partitions themselves, so a member that refreshes its metadata later causes another rebalance.
 */
const ONE = { least: 1, most: 1 }
const ONE_OR_TWO = { least: 1, most: 2 }
const TWO = { least: 2, most: 2 }
const ROUNDS = {
  eager: { join: ONE, leave: ONE, subscribe: ONE, unsubscribe: ONE, partitions: ONE_OR_TWO, die: ONE_OR_TWO },
  cooperative: {
    join: TWO,
    leave: ONE_OR_TWO,
    subscribe: ONE_OR_TWO,
    unsubscribe: ONE_OR_TWO,
    partitions: ONE_OR_TWO,
    die: ONE_OR_TWO,
  },
  consumer: { join: ONE, leave: ONE, subscribe: ONE, unsubscribe: ONE, partitions: ONE, die: TWO },
} as const
/** If a member must leave to change its subscription, the group may first stabilize without that member. */
const LEAVE_AND_JOIN = { eager: ONE_OR_TWO, cooperative: { least: 1, most: 3 }, consumer: TWO } as const
export type Change = keyof (typeof ROUNDS)['eager']

/** The measurements of one change, for the results table. */
export interface MeasuredChange {
  readonly what: Change | 'create' | 'delete'
  readonly rounds: number
  readonly tookMs: number
}

export class GroupLifecycle implements AsyncDisposable {
  readonly #options: LifecycleOptions
  readonly #testGroup: TestGroup
  readonly #main: TopicFeed
  readonly #other: TopicFeed
  readonly #rebalance: Rebalance
  #partitions = PARTITIONS
  /** The changes, in chronological order. */
  readonly changes: MeasuredChange[] = []

  constructor(options: LifecycleOptions) {
    const { client, assignor, group } = options
    this.#options = options
    this.#testGroup = TestGroup.of(client, options)
    this.#rebalance = client.assignors[assignor]!
    this.#main = new TopicFeed(`${group}.main`)
    this.#other = new TopicFeed(`${group}.other`)
  }

  /** The number of records that were redelivered because they were not committed in time. */
  get redelivered(): number {
    return this.#testGroup.redelivered
  }

  /** Runs all changes. At the end, one process with two idle members remains. */
  async run(): Promise<void> {
    const { client, observer, bootstrap, group } = this.#options
    const topics = [`${group}.main`, `${group}.other`]
    const [main = '', other = ''] = topics
    // All members subscribe to the topic that gets more partitions, because in a classic group only the leader watches
    // for new partitions.
    await createTopic(observer.connection, { name: main, partitions: PARTITIONS })
    await createTopic(observer.connection, { name: other, partitions: OTHER_PARTITIONS })
    const first = this.#testGroup.start(client.program(bootstrap))
    const second = this.#testGroup.start(client.program(bootstrap))
    this.#testGroup.join(first, ['a1', 'a2'], topics)
    this.#testGroup.join(second, ['b1'], client.mixesTopics ? [other] : topics)
    await this.#testGroup.settled({ partitions: this.#owned() })
    await this.#change('join', () => this.#testGroup.join(second, ['b2'], topics))
    if (client.mixesTopics) {
      await this.#change('subscribe', () => this.#testGroup.subscribe('b1', topics))
      await this.#change('unsubscribe', () => this.#testGroup.subscribe('b1', [main]))
    }
    await this.#change('leave', () => this.#testGroup.leave('a2'))
    if (client.seesPartitions) await this.#change('partitions', async () => await this.#addPartitions())
    await this.#change('die', async () => await this.#testGroup.kill(second))
  }

  /** Writes new records. The group must receive them, and no other records. */
  async getsRecords(): Promise<void> {
    const { connection } = this.#options.observer
    await this.#main.add(connection, { partitions: this.#partitions, records: RECORDS })
    await this.#other.add(connection, { partitions: OTHER_PARTITIONS, records: RECORDS })
    await this.#testGroup.hasAll([this.#main, this.#other])
  }

  /** Checks that the group has not rebalanced since it stabilized. */
  async assertStable(): Promise<void> {
    await this.#testGroup.assertStable()
  }

  /** Checks the group after a broker restart: the group must receive new records and have the same members. */
  async checkResumed(): Promise<void> {
    await this.getsRecords()
    if (this.#options.client.outlivesBroker) await this.#testGroup.assertStable()
    else await this.#testGroup.settled({ partitions: this.#owned() })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#testGroup[Symbol.asyncDispose]()
  }

  async #addPartitions(): Promise<void> {
    const { observer, group } = this.#options
    await addPartitions(observer.connection, { name: `${group}.main`, count: PARTITIONS_LATER })
    this.#partitions = PARTITIONS_LATER
  }

  #load(): Load {
    return new Load(this.#options.observer, [
      { feed: this.#main, partitions: () => this.#partitions },
      { feed: this.#other, partitions: () => OTHER_PARTITIONS },
    ])
  }

  async #change(what: Change, make: () => unknown): Promise<void> {
    const { log, group, client } = this.#options
    const isQuiet = client.commitsEarly && what !== 'join' && what !== 'partitions'
    await using _load = isQuiet ? null : this.#load()
    await (isQuiet ? this.getsRecords() : systemTimers.sleep(BEFORE_MS))
    const { round } = await this.#testGroup.assertStable()
    const startMs = systemClock.monotonicMs()
    await make()
    const { least: rounds, most: roundsMax } = this.#roundsOf(what)
    await this.#testGroup.settled({ partitions: this.#owned(), rounds, roundsMax, after: what })
    const tookMs = Math.round(systemClock.monotonicMs() - startMs)
    log?.(`${group}: stable ${tookMs} ms after ${what}`)
    await (isQuiet ? this.getsRecords() : this.#testGroup.hasAll([this.#main, this.#other]))
    const after = await this.#testGroup.assertStable()
    this.changes.push({ what, rounds: after.round - round, tookMs })
  }

  #roundsOf(what: Change): { readonly least: number; readonly most: number } {
    const isSubscription = what === 'subscribe' || what === 'unsubscribe'
    if (isSubscription && !this.#options.client.resubscribes) return LEAVE_AND_JOIN[this.#rebalance]
    return ROUNDS[this.#rebalance][what]
  }

  #owned(): string[] {
    return [...this.#main.partitions(this.#partitions), ...this.#other.partitions(OTHER_PARTITIONS)]
  }
}
