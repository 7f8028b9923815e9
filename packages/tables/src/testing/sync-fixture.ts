/** Syncs the topic `t` of a scripted broker into a table in memory, in fake time, and reads the tables back. */
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import type { Client } from '@ottla/client'
import { RegistryConnection } from '@ottla/client/registry'
import { fakeCluster, metadataResponse, TOPIC_ID } from '@ottla/client/testing/fake-broker.ts'
import { FakeRegistry } from '@ottla/client/testing/fake-registry.ts'
import { errorCode } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { OffsetForLeaderEpoch } from '@ottla/protocol/apis/23-offset-for-leader-epoch.ts'
import { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'
import {
  assignOffset,
  BatchBuilder,
  batchLastOffset,
  buildEndTransactionBatch,
  type NewRecord,
} from '@ottla/protocol/records'
import { parseStatedType, type StatedType } from '../columns/stated-types.ts'
import { valueColumnsIn } from '../columns/table-columns.ts'
import { currentSchema } from '../format/metadata.ts'
import { TableSync } from '../sync/table-sync.ts'
import { type SyncOptions, type SyncProgress, TopicSync } from '../sync/topic-sync.ts'
import { type KINDS, Lake } from './lake.ts'
import { type PlainRow, plainRowsOf, typeText } from './plain-rows.ts'

type Given = object | string | Buffer | null
type Cluster = Awaited<ReturnType<typeof fakeCluster>>

const WAIT_MS_MAX = 120_000
const STEP_MS = 20

export class FakePartition {
  readonly batches: Buffer[] = []
  start = 0
  end = 0
  /** Null if no transaction is open. */
  lastStableOffset: number | null = null
  leaderEpoch = 0
  /** Where the earlier leader epochs end. */
  epochEnd = 0

  /** Appends one batch. An object becomes JSON. */
  append(values: readonly Given[], fields: Partial<NewRecord> = {}): void {
    const builder = new BatchBuilder({ bytesMax: Number.MAX_SAFE_INTEGER })
    for (const one of values) {
      const value = one === null || typeof one === 'string' || Buffer.isBuffer(one) ? one : JSON.stringify(one)
      builder.append({ timestampMs: 1_000, key: null, value, ...fields })
    }
    this.#add(builder.build({}))
  }

  appendMarker(): void {
    this.#add(
      buildEndTransactionBatch({
        producerId: 1,
        producerEpoch: 0,
        commit: true,
        coordinatorEpoch: 0,
        timestampMs: 1_000,
      }),
    )
  }

  /** Removes the batches that end at these offsets, as compaction does. */
  remove(...offsets: readonly number[]): void {
    this.batches.splice(0, Infinity, ...this.batches.filter((batch) => !offsets.includes(batchLastOffset(batch, 0))))
  }

  #add(batch: Uint8Array): void {
    const bytes = Buffer.from(batch)
    assignOffset(bytes, 0, this.end, this.leaderEpoch)
    this.batches.push(bytes)
    this.end = batchLastOffset(bytes, 0) + 1
  }
}

export class SyncFixture implements AsyncDisposable {
  readonly lake: Lake
  readonly partitions: readonly FakePartition[]
  readonly logger = new MemoryLogger()
  readonly stopping = new AbortController()
  readonly cluster: Cluster
  readonly client: Client
  registry = new FakeRegistry()
  /** Runs before each fetch. A fetch returns one batch of each partition, unless this returns false. */
  onFetch: () => unknown = () => true

  /** The topic's settings. Null denies them. */
  settings: Record<string, string> | null = { 'cleanup.policy': 'delete', 'delete.retention.ms': '86400000' }

  static async start({
    partitions = 1,
    kind,
  }: {
    partitions?: number
    kind?: (typeof KINDS)[number]
  } = {}): Promise<SyncFixture> {
    const cluster = await fakeCluster({ partitions })
    const logs = Array.from({ length: partitions }, () => new FakePartition())
    serve(cluster, { logs, onFetch: () => fixture.onFetch() })
    cluster.broker.on(DescribeConfigs, () => {
      const configs = Object.entries(fixture.settings ?? {}).map(([name, value]) => ({
        name,
        value,
        readOnly: false,
        isSensitive: false,
        synonyms: [],
        documentation: null,
      }))
      const code = fixture.settings === null ? errorCode('TOPIC_AUTHORIZATION_FAILED') : 0
      return { results: [{ errorCode: code, errorMessage: null, resourceType: 2, resourceName: 't', configs }] }
    })
    const fixture = new SyncFixture(new Lake(kind), { cluster, client: await cluster.open(), logs })
    return fixture
  }

  private constructor(
    lake: Lake,
    { cluster, client, logs }: { cluster: Cluster; client: Client; logs: FakePartition[] },
  ) {
    this.lake = lake
    this.cluster = cluster
    this.client = client
    this.partitions = logs
  }

  get log(): FakePartition {
    return this.partitions[0]!
  }

  /** The options of a new process. `columns` are those of `--column`. */
  async options({ columns = [], ...given }: Partial<SyncOptions> & { columns?: string[] } = {}): Promise<SyncOptions> {
    const connection = new RegistryConnection({ urls: ['http://registry'], login: null }, this.registry.request)
    return {
      client: this.client,
      tables: await this.lake.tables(),
      registry: { requestObject: connection.requestObject.bind(connection), isAssumed: true, advice: 'Advice' },
      format: 'auto',
      commitIntervalMs: 60_000,
      endsCaughtUp: true,
      skipsLost: false,
      statedTypes: columns.map((text) => parseStatedType(text) as StatedType),
      logger: this.logger,
      signal: this.stopping.signal,
      ...given,
    }
  }

  async topicSync(given?: Parameters<SyncFixture['options']>[0]): Promise<TopicSync> {
    return new TopicSync({ topic: 't', table: 'orders' }, await this.options(given))
  }

  async tableSync(given?: Parameters<SyncFixture['options']>[0]): Promise<TableSync> {
    return new TableSync({ named: new Map([['t', 'orders']]), pattern: null }, await this.options(given))
  }

  /** Like a run with `--until caught-up`. Rejects with the table's failure. */
  async sync(given?: Parameters<SyncFixture['options']>[0]): Promise<Readonly<SyncProgress>> {
    const sync = await this.tableSync(given)
    await this.until(sync.run())
    const [progress] = sync.progress
    if (progress!.failure !== null) throw progress!.failure
    return progress!
  }

  /** Appends each list as a batch, and syncs after each. */
  async commit(...commits: readonly (readonly Given[])[]): Promise<void> {
    for (const values of commits) {
      this.log.append(values)
      await this.sync()
    }
  }

  /** Advances the time in larger steps than `FakeTime.until`, because a sync waits for seconds. */
  async until<Result>(promise: Promise<Result>): Promise<Result> {
    const { time } = this.cluster
    let isSettled = false
    void Promise.allSettled([promise]).then(() => {
      isSettled = true
    })
    await time.settle()
    for (let waitedMs = 0; !isSettled && waitedMs < WAIT_MS_MAX; waitedMs += STEP_MS) await time.run(STEP_MS)
    return await time.until(promise, { withinMs: 0 })
  }

  /** In the order of the offsets. */
  async rows(name = 'orders'): Promise<PlainRow[]> {
    const table = await this.lake.table(name)
    const rows: PlainRow[] = []
    for (const { data_file: file } of table === null ? [] : await this.lake.entries(table))
      rows.push(...(await plainRowsOf(await table.ports.storage.read(file.file_path), currentSchema(table.metadata))))
    return rows.sort((a, b) => Number(a['_offset']) - Number(b['_offset']))
  }

  async column(name: string, table = 'orders'): Promise<unknown[]> {
    return (await this.rows(table)).map((row) => row[name])
  }

  async types(): Promise<Record<string, string>> {
    const columns = valueColumnsIn(currentSchema(await this.lake.metadata()))
    return Object.fromEntries(columns.map(({ name, type }) => [name, typeText(type)]))
  }

  events(): unknown[] {
    return this.logger.lines.map(({ fields }) => fields['event'])
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.until(Promise.resolve(this.client[Symbol.asyncDispose]()))
  }
}

function serve(
  { broker, time }: Cluster,
  { logs, onFetch }: { logs: readonly FakePartition[]; onFetch: () => unknown },
): void {
  broker.on(Metadata, ({ topics }) => {
    const response = metadataResponse({
      names: topics?.map(({ name }) => name ?? '') ?? ['t'],
      partitions: logs.length,
    })
    for (const one of response.topics.flatMap((topic) => topic.partitions))
      one.leaderEpoch = logs[one.partitionIndex]!.leaderEpoch
    return response
  })
  broker.on(ListOffsets, ({ topics, isolationLevel }) => {
    const partitions = topics[0]!.partitions.map(({ partitionIndex, timestamp }) => {
      const { start, end, lastStableOffset } = logs[partitionIndex]!
      const offset = timestamp === -2 ? start : isolationLevel === 1 ? (lastStableOffset ?? end) : end
      return { partitionIndex, errorCode: 0, offset }
    })
    return { topics: [{ name: 't', partitions }] }
  })
  broker.on(OffsetForLeaderEpoch, ({ topics }) => {
    const partitions = topics[0]!.partitions.map(({ partition, leaderEpoch }) => ({
      partition,
      leaderEpoch,
      errorCode: 0,
      endOffset: logs[partition]!.epochEnd,
    }))
    return { topics: [{ topic: 't', partitions }] }
  })
  broker.on(Fetch, async ({ topics, maxWaitMs }) => {
    const isServed = (await onFetch()) !== false
    const partitions = (topics[0]?.partitions ?? []).map(({ partition, fetchOffset }) => {
      const { batches, end } = logs[partition]!
      const records = (isServed && batches.find((batch) => batchLastOffset(batch, 0) >= fetchOffset)) || null
      return { partitionIndex: partition, errorCode: 0, highWatermark: end, abortedTransactions: null, records }
    })
    if (partitions.every(({ records }) => records === null)) await time.sleep(maxWaitMs)
    return { responses: [{ topic: 't', topicId: TOPIC_ID, partitions }] }
  })
}
