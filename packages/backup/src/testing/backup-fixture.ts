/** A broker in memory, and a directory of backups on the real disk, which has the hard links and the locks. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { NodeDisk } from '@ottla/base/disk'
import { SILENT_LOGGER } from '@ottla/base/logging'
import { Broker } from '@ottla/broker'
import { type Client, type ClientPorts, type Isolation, listOffsets, openClient } from '@ottla/client'
import { createTopics, deleteTopics, describeTopics, type NewTopic } from '@ottla/client/admin'
import type { BrokerConnection } from '@ottla/client/connection'
import { Fetcher, PartitionPosition } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { batchesIn, readRecords } from '@ottla/protocol/records'
import { TempDirectory } from '../../../../tests/support/temp-directory.ts'
import { type CreateOptions, createBackup } from '../create.ts'
import type { BackupDisk } from '../destination.ts'
import { BackupDirectory } from '../directory.ts'
import { type Backup, partitionsOf, type Settings, segmentPath } from '../manifest.ts'
import { executeRestore } from '../restore/execute.ts'
import { planRestore } from '../restore/plan.ts'
import type { RestoreRequest } from '../restore/request.ts'
import { check } from '../served-backup.ts'

const SETTINGS = {
  'offsets.topic.num.partitions': '1',
  'transaction.state.log.num.partitions': '1',
  'share.coordinator.state.topic.num.partitions': '1',
  'group.initial.rebalance.delay.ms': '0',
}
export const AUTHORIZED = {
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:ANONYMOUS',
}

export class BackupFixture implements AsyncDisposable {
  readonly #temporary = new TempDirectory('backups')
  readonly directory: BackupDirectory
  readonly warnings: string[] = []
  readonly signal = new AbortController().signal
  broker!: Broker
  client!: Client
  producer!: Producer

  static async start({ settings = {} as Settings, disk = new NodeDisk() as BackupDisk } = {}): Promise<BackupFixture> {
    const fixture = new BackupFixture(disk)
    await fixture.#startBroker(settings)
    return fixture
  }

  private constructor(disk: BackupDisk) {
    this.directory = new BackupDirectory(disk, this.#temporary.path)
  }

  /** Replaces the cluster by an empty one. */
  async loseCluster(settings: Settings = {}): Promise<void> {
    await this.#stopBroker()
    await this.#startBroker(settings)
  }

  async createTopic(topic: NewTopic): Promise<void> {
    check(await createTopics(this.client, [topic]))
    await this.client.metadata.refresh()
  }

  async deleteTopic(name: string): Promise<void> {
    check(await deleteTopics(this.client, [name]))
  }

  /** Sends each value in a batch of its own. */
  async send(topic: string, values: readonly string[], partition = 0): Promise<void> {
    for (const value of values) await this.producer.send(topic, { partition, key: value, value })
  }

  create(options: Partial<CreateOptions> = {}, client = this.client) {
    const onWarning = (message: string) => void this.warnings.push(message)
    return createBackup(client, this.directory, { signal: this.signal, onWarning, ...options })
  }

  plan(request: RestoreRequest = {}) {
    return planRestore({ ...this, request })
  }

  async restore(request: RestoreRequest = {}): Promise<void> {
    const { problems } = await executeRestore({ ...this, request }, await this.plan(request), { quietMs: 0 })
    assert.deepEqual(problems, [])
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stopBroker()
    this.#temporary[Symbol.dispose]()
  }

  async #startBroker(settings: Settings): Promise<void> {
    const ports = { logger: SILENT_LOGGER }
    this.broker = await Broker.start({ storage: 'memory', port: 0, settings: { ...SETTINGS, ...settings }, ports })
    this.client = await openClient({ bootstrap: this.broker.bootstrap })
    this.producer = new Producer(this.client, { autoCreateTopics: false })
  }

  async #stopBroker(): Promise<void> {
    for (const part of [this.producer, this.client, this.broker]) await part[Symbol.asyncDispose]()
  }
}

export interface Row {
  readonly partition: number
  readonly offset: number
  readonly timestampMs: number
  readonly key: string
  readonly value: string | null
}

/** Reads a whole topic, partition by partition. */
export async function rowsOf(client: Client, topic: string, isolation: Isolation = 'read_committed'): Promise<Row[]> {
  const [described] = check(await describeTopics(client, [topic]))
  await client.metadata.refresh()
  const rows: Row[] = []
  for (const { partition } of described!.partitions) {
    const queries = (['beginning', 'end'] as const).map((at) => ({ topic, partition, at }))
    const [start, end] = (await listOffsets(client, queries, { isolation })).map(({ offset }) => offset)
    await using fetcher = new Fetcher(client, { isolation })
    fetcher.add([new PartitionPosition({ topic, partition, offset: start!, untilOffset: end! })])
    for (let batch = await fetcher.next({ ends: true }); batch; batch = await fetcher.next({ ends: true })) {
      for (const { offset, timestamp, key, value } of readRecords(batch.bytes)) {
        if (offset >= start!)
          rows.push({
            partition,
            offset,
            timestampMs: Number(timestamp),
            key: String(key),
            value: value && String(value),
          })
      }
      fetcher.release(batch)
    }
  }
  return rows
}

export async function valuesOf(client: Client, topic: string): Promise<(string | null)[]> {
  return (await rowsOf(client, topic)).map(({ value }) => value)
}

/** Returns the response to use instead of the broker's, if any. */
type Hook = (api: string) => unknown

/** Opens a client that awaits the hook before each request, so that a test can change the cluster at that moment. */
export async function hookedClient(bootstrap: string, hook: Hook, ports: Partial<ClientPorts> = {}): Promise<Client> {
  const client = await openClient({ bootstrap, ports })
  const hooked = new WeakSet<object>()
  for (const method of ['any', 'to'] as const) {
    const connect = (client.connections[method] as (...values: unknown[]) => Promise<BrokerConnection>).bind(
      client.connections,
    )
    const connectHooked = async (...values: unknown[]) => {
      const connection = await connect(...values)
      if (hooked.has(connection)) return connection
      hooked.add(connection)
      const original = connection.request.bind(connection)
      const request = async (...call: Parameters<typeof original>) =>
        (await hook(call[0].name)) ?? (await original(...call))
      return Object.assign(connection, { request })
    }
    Object.assign(client.connections, { [method]: connectHooked })
  }
  return client
}

/** Reads a partition from the files of a backup, including aborted records. */
export function storedRows({ disk, path }: BackupDirectory, backup: Backup, name: string) {
  const stored = partitionsOf(backup.topics).find((one) => one.name === name)
  return (stored?.segments ?? [])
    .flatMap(({ baseOffset }) => [...batchesIn(disk.readFile(join(path, backup.id, segmentPath(name, baseOffset))))])
    .flatMap((batch) => [...readRecords(batch)])
    .filter(({ offset }) => offset >= stored!.startOffset)
    .map(({ offset, key, value }) => ({ offset, key: String(key), value: value && String(value) }))
}
