import { assert, seededRandom } from '@ottla/base'
import type { BrokerConfig } from '@ottla/config'
import type { PartitionImage } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import type { LogSettings } from '@ottla/storage'
import { DIRECTORY, LogFixture, type TestBatch, testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { PromiseWaiter } from '../partition/leader/acknowledgements.ts'
import type { AckRequest, Acks, AppendResult } from '../partition/leader/partition-requests.ts'
import { Partition, type PartitionOptions, type PartitionPorts } from '../partition/partition.ts'
import { TruncatedRecords } from '../partition/storage/truncated-records.ts'
import { partitionRules } from '../partition/topic-rules.ts'
import { brokerConfig } from './broker-fixture.ts'
import { aloneInCluster } from './no-cluster.ts'

export const LEADER: PartitionImage = {
  index: 0,
  replicas: [1],
  isr: [1],
  leader: 1,
  leaderEpoch: 0,
  partitionEpoch: 0,
}

export interface Produced {
  readonly baseOffset: number
  /** The outcome of the request: `waiting`, `done`, or the name of the error. */
  outcome: string
}

interface PartitionFixtureOptions extends Partial<Omit<PartitionOptions, 'ports'>> {
  readonly settings?: Partial<LogSettings>
  readonly parts?: LogFixture
  /** The log's directory. Fixtures that share their dependencies must use different directories. */
  readonly directory?: string
  readonly config?: BrokerConfig
  /** Replaces ports of broker 1, which is otherwise alone in its cluster. */
  readonly cluster?: Partial<PartitionPorts>
}

/** The leader of a partition with one replica, on a disk whose fsyncs the test can block. */
export class PartitionFixture {
  readonly parts: LogFixture
  readonly partition: Partition

  private constructor(parts: LogFixture, partition: Partition) {
    this.parts = parts
    this.partition = partition
  }

  static async open(options: PartitionFixtureOptions = {}) {
    const { parts: given, settings = {}, directory = DIRECTORY, config, cluster, ...overrides } = options
    const parts = given ?? new LogFixture({ settings, random: seededRandom(3) })
    const opening = Partition.open({
      saveCleanOffset: async () => {},
      truncatedRecords: new TruncatedRecords(parts, '/data'),
      ports: { ...aloneInCluster(parts), ...cluster },
      topicId: 'A'.repeat(22),
      topicName: 't',
      image: LEADER,
      rules: partitionRules(config ?? brokerConfig(), { configs: new Map() }),
      log: { ...parts.options, directory },
      ...overrides,
    })
    return new PartitionFixture(parts, await parts.finished(opening))
  }

  append(acks: Acks, batch: TestBatch = {}, request: Partial<AckRequest> = {}): AppendResult {
    const buffer = testBatch(batch)
    const result = this.partition.append({ buffer, at: 0, end: buffer.length, acks, timeoutMs: 1000, ...request })
    assert(result.kind !== 'storing', 'The log must store the records itself, because the topic is not diskless')
    return result
  }

  produce(acks: Acks, batch: TestBatch = {}, timeoutMs = 1000): Produced {
    const waiter = new PromiseWaiter()
    const result = this.append(acks, batch, { timeoutMs, waiter })
    if (result.kind !== 'appended') throw new Error(`Refused: ${result.error}`)
    const produced: Produced = {
      baseOffset: result.baseOffset,
      outcome: waiter.whenAcknowledged === null ? 'done' : 'waiting',
    }
    waiter.whenAcknowledged?.then(
      () => {
        produced.outcome = 'done'
      },
      (error) => {
        produced.outcome = error instanceof ProtocolError ? error.error : error.name
      },
    )
    return produced
  }

  rejection(acks: Acks, batch: TestBatch = {}): string {
    const result = this.append(acks, batch)
    return result.kind === 'rejected' ? result.error : result.kind
  }

  settle(): Promise<void> {
    return this.parts.time.settle()
  }
}
