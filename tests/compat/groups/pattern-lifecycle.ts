/**
 * The lifecycle of a group with a pattern subscription under continuous load: one matching topic is created, and
 * another is deleted. The group must adapt to each change in the minimum number of rounds, and receive every record.
 */
import { systemClock } from '@ottla/base/time'
import { createTopic } from '../../support/requests.ts'
import type { Rebalance } from './clients.ts'
import type { LifecycleOptions, MeasuredChange } from './lifecycle.ts'
import { Load } from './load.ts'
import { TestGroup } from './test-group.ts'
import { deleteTopic } from './topic-changes.ts'
import { TopicFeed } from './topic-feed.ts'

const PARTITIONS = 2
/**
 * Members of classic groups discover topics themselves. In the worst case the group rebalances once for each of the two
 * members, and a cooperative group rebalances once more to hand over partitions. With KIP-848 the broker detects the
 * topic.
 */
const ROUNDS_MAX: Readonly<Record<Rebalance, number>> = { eager: 2, cooperative: 3, consumer: 1 }
/**
 * With KIP-848, deleting a topic changes the group's metadata immediately. The topic is removed from the resolved
 * pattern only when the broker resolves the pattern again, which happens after any topic creation, at most every 10 s.
 * That removal takes a second epoch.
 */
export const DELETION_EPOCHS_MAX = 2

class PatternLifecycle implements AsyncDisposable {
  readonly #options: LifecycleOptions
  readonly #testGroup: TestGroup
  readonly #first: TopicFeed
  readonly #second: TopicFeed
  readonly changes: MeasuredChange[] = []

  constructor(options: LifecycleOptions) {
    this.#options = options
    this.#testGroup = TestGroup.of(options.client, options)
    this.#first = new TopicFeed(`${options.group}.1`)
    this.#second = new TopicFeed(`${options.group}.2`)
  }

  /** Resolves when the group is stable with the first topic. */
  async begin(): Promise<void> {
    const { client, bootstrap, group } = this.#options
    await this.#create(`${group}.1`)
    const pattern = `^${group.replaceAll('.', '[.]')}[.].*`
    for (const member of ['a', 'b'])
      this.#testGroup.join(this.#testGroup.start(client.program(bootstrap)), [member], [pattern])
    await this.#testGroup.settled({ partitions: this.#first.partitions(PARTITIONS) })
  }

  async seesCreation(): Promise<void> {
    await using _load = this.#load(this.#first)
    const both = [this.#first, this.#second]
    await this.#change('create', both, async () => {
      await this.#create(`${this.#options.group}.2`)
      await this.#second.add(this.#options.observer.connection, { partitions: PARTITIONS, records: 1 })
    })
  }

  async seesDeletion(): Promise<void> {
    const { observer, group } = this.#options
    await this.#testGroup.hasAll([this.#first])
    await using _load = this.#load(this.#second)
    await this.#change('delete', [this.#second], async () => await deleteTopic(observer.connection, `${group}.1`))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#testGroup[Symbol.asyncDispose]()
  }

  async #create(name: string): Promise<void> {
    await createTopic(this.#options.observer.connection, { name, partitions: PARTITIONS })
  }

  #load(feed: TopicFeed): Load {
    return new Load(this.#options.observer, [{ feed, partitions: () => PARTITIONS }])
  }

  async #change(what: 'create' | 'delete', left: readonly TopicFeed[], make: () => Promise<void>): Promise<void> {
    const { client, assignor } = this.#options
    const { round } = await this.#testGroup.assertStable()
    const startMs = systemClock.monotonicMs()
    await make()
    const partitions = left.flatMap((feed) => feed.partitions(PARTITIONS))
    const rebalance = client.assignors[assignor]!
    const roundsMax = what === 'delete' && rebalance === 'consumer' ? DELETION_EPOCHS_MAX : ROUNDS_MAX[rebalance]
    await this.#testGroup.settled({ partitions, rounds: 1, roundsMax, after: what })
    const tookMs = Math.round(systemClock.monotonicMs() - startMs)
    await this.#testGroup.hasAll(left)
    const after = await this.#testGroup.assertStable()
    this.changes.push({ what, rounds: after.round - round, tookMs })
  }
}

/** Resolves with the measurements of each change. */
export async function runPatternLifecycle(options: LifecycleOptions): Promise<readonly MeasuredChange[]> {
  await using lifecycle = new PatternLifecycle(options)
  await lifecycle.begin()
  await lifecycle.seesCreation()
  if (options.client.seesDeletions) await lifecycle.seesDeletion()
  return lifecycle.changes
}
