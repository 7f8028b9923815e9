/**
 * Tests that groups and transactional IDs keep their state under bulk operations on all topics. A script that adds
 * partitions, sets retention or deletes old records also affects the internal topics.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Random, seededRandom } from '@ottla/base'
import { eachSeed } from '@ottla/base/testing/seeds.ts'
import { errorName } from '@ottla/protocol'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { DeleteRecords } from '@ottla/protocol/apis/21-delete-records.ts'
import { InitProducerId } from '@ottla/protocol/apis/22-init-producer-id.ts'
import { AlterConfigs } from '@ottla/protocol/apis/33-alter-configs.ts'
import { CreatePartitions } from '@ottla/protocol/apis/37-create-partitions.ts'
import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { BrokerFixture } from '../testing/broker-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'

const SEEDS = 6
const STEPS = 25
const TRIES_MAX = 100
/** A duration that exceeds the retention check and compaction intervals. */
const CHECK_MS = 310_000
const GROUPS = ['a', 'b', 'c', 'd', 'e']
const TOPICS = ['t', '__consumer_offsets', '__transaction_state']
const SETTINGS = {
  'offsets.topic.num.partitions': '3',
  'transaction.state.log.num.partitions': '3',
  'connections.max.idle.ms': '-1',
}
const RESOURCE = { topic: 2, broker: 4 } as const
const OPERATION = { set: 0, remove: 1, append: 2 } as const
/** Settings that an operator might use to free disk space. */
const CHANGES: readonly (readonly [name: string, operation: keyof typeof OPERATION, value: string | null])[] = [
  ['cleanup.policy', 'set', 'delete'],
  ['cleanup.policy', 'set', 'compact,delete'],
  ['cleanup.policy', 'append', 'delete'],
  ['cleanup.policy', 'remove', null],
  ['retention.ms', 'set', '1000'],
  ['retention.bytes', 'set', '1'],
  ['segment.ms', 'set', '1000'],
  ['min.cleanable.dirty.ratio', 'set', '0'],
]
const OF_ALL_BROKERS = [
  ['log.cleanup.policy', 'delete'],
  ['log.retention.ms', '1000'],
] as const

class Run {
  readonly #random: Random
  readonly #offsets = new Map<string, number>()
  /** The producer id and last epoch of each transactional id. */
  readonly #producers = new Map<string, readonly [producerId: bigint | number, epoch: number]>()
  #fixture: BrokerFixture
  #client: RawClient

  private constructor(seed: number, fixture: BrokerFixture, client: RawClient) {
    this.#random = seededRandom(`internal topics ${seed}`)
    this.#fixture = fixture
    this.#client = client
  }

  static async start(seed: number): Promise<Run> {
    const fixture = await BrokerFixture.start({ settings: SETTINGS })
    const client = await fixture.connect()
    await fixture.createTopic(client, 't')
    // FindCoordinator triggers the creation of the internal topics.
    for (const keyType of [0, 1]) await client.request(FindCoordinator, 4, { keyType, coordinatorKeys: ['a'] })
    const run = new Run(seed, fixture, client)
    await run.#commit()
    await run.#initProducer()
    return run
  }

  async step(): Promise<void> {
    const steps = [
      () => this.#commit(),
      () => this.#initProducer(),
      () => this.#addPartitions(),
      () => this.#changeTopics(),
      () => this.#replaceConfigs(),
      () => this.#changeBrokers(),
      () => this.#deleteRecords(),
      () => this.#restart(),
    ]
    await this.#pick(steps)()
    // Give retention and compaction time to run.
    if (this.#random.below(3) === 0) await this.#fixture.time.run(CHECK_MS)
  }

  /** Restarts the broker, so that the state is loaded from the internal topics, and then verifies it. */
  async check(): Promise<void> {
    await this.#restart()
    for (const [groupId, offset] of this.#offsets) assert.equal(await this.#committed(groupId), offset, groupId)
    for (const id of this.#producers.keys()) await this.#initProducer(id)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#fixture[Symbol.asyncDispose]()
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#random.below(items.length)]!
  }

  async #commit(): Promise<void> {
    const [groupId, committedOffset] = [this.#pick(GROUPS), this.#random.below(1000)]
    const topics = [{ name: 't', partitions: [{ partitionIndex: 0, committedOffset }] }]
    const reply = await this.#retried(async () => {
      const { topics: results } = await this.#client.request(OffsetCommit, 8, { groupId, memberId: '', topics })
      return results[0]!.partitions[0]!
    })
    assert.equal(errorName(reply.errorCode), 'NONE')
    this.#offsets.set(groupId, committedOffset)
  }

  async #committed(groupId: string): Promise<number> {
    const groups = [{ groupId, topics: [{ name: 't', partitionIndexes: [0] }] }]
    const response = await this.#retried(async () => {
      return (await this.#client.request(OffsetFetch, 8, { groups, requireStable: false })).groups[0]!
    })
    return response.topics[0]!.partitions[0]!.committedOffset
  }

  /** Sends InitProducerId, and checks that the transactional id keeps its producer id and gets the next epoch. */
  async #initProducer(transactionalId: string = this.#pick(GROUPS)): Promise<void> {
    const request = { transactionalId, transactionTimeoutMs: 60_000, producerId: -1, producerEpoch: -1 }
    const reply = await this.#retried(() => this.#client.request(InitProducerId, 4, request))
    assert.equal(errorName(reply.errorCode), 'NONE')
    const known = this.#producers.get(transactionalId)
    if (known !== undefined) {
      assert.deepEqual([reply.producerId, reply.producerEpoch], [known[0], known[1] + 1], transactionalId)
    }
    this.#producers.set(transactionalId, [reply.producerId, reply.producerEpoch])
  }

  /** Retries the request while the coordinator is loading, as clients do. */
  async #retried<R extends { readonly errorCode: number }>(send: () => Promise<R>): Promise<R> {
    for (let tries = 1; ; tries++) {
      const reply = await send()
      const isLoading = ['NOT_COORDINATOR', 'COORDINATOR_LOAD_IN_PROGRESS', 'COORDINATOR_NOT_AVAILABLE'].includes(
        errorName(reply.errorCode),
      )
      if (!isLoading || tries === TRIES_MAX) return reply
      await this.#fixture.time.run(100)
    }
  }

  async #addPartitions(): Promise<void> {
    const topics = TOPICS.map((name) => ({ name, count: 4 + this.#random.below(3), assignments: null }))
    await this.#client.request(CreatePartitions, 3, { topics, timeoutMs: 1000, validateOnly: false })
  }

  async #changeTopics(): Promise<void> {
    const [name, operation, value] = this.#pick(CHANGES)
    const configs = [{ name, configOperation: OPERATION[operation], value }]
    const resources = TOPICS.map((resourceName) => ({ resourceType: RESOURCE.topic, resourceName, configs }))
    await this.#client.request(IncrementalAlterConfigs, 1, { resources, validateOnly: false })
  }

  /**
   * Sends AlterConfigs, which replaces all settings of a topic, so that the topic inherits the broker's cleanup policy.
   */
  async #replaceConfigs(): Promise<void> {
    const configs = this.#pick([[], [{ name: 'retention.ms', value: '1000' }]])
    const resources = TOPICS.map((resourceName) => ({ resourceType: RESOURCE.topic, resourceName, configs }))
    await this.#client.request(AlterConfigs, 2, { resources, validateOnly: false })
  }

  async #changeBrokers(): Promise<void> {
    const [name, value] = this.#pick(OF_ALL_BROKERS)
    const configs = [{ name, configOperation: OPERATION.set, value }]
    const resources = [{ resourceType: RESOURCE.broker, resourceName: '', configs }]
    await this.#client.request(IncrementalAlterConfigs, 1, { resources, validateOnly: false })
  }

  async #deleteRecords(): Promise<void> {
    const partitions = [0, 1, 2].map((partitionIndex) => ({ partitionIndex, offset: -1 }))
    await this.#client.request(DeleteRecords, 2, {
      topics: TOPICS.map((name) => ({ name, partitions })),
      timeoutMs: 1000,
    })
  }

  async #restart(): Promise<void> {
    this.#fixture = await this.#fixture.restart()
    this.#client = await this.#fixture.connect()
  }
}

test('groups and transactional IDs keep their state under bulk operations on all topics', async () => {
  await eachSeed({ file: import.meta.url, count: SEEDS }, async (seed) => {
    await using run = await Run.start(seed)
    for (let i = 0; i < STEPS; i++) await run.step()
    await run.check()
  })
})
