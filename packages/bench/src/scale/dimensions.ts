/**
 * The dimensions that the scalability benchmarks vary: partitions, topics, groups, connections and bytes. All are
 * created through ordinary client requests.
 */
import { NodeNetwork } from '@ottla/base/network'
import { systemClock, systemTimers } from '@ottla/base/time'
import { type Client, openClient } from '@ottla/client'
import { createTopics, type NewTopic } from '@ottla/client/admin'
import { BrokerConnection } from '@ottla/client/connection'
import { errorName } from '@ottla/protocol'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { ConsumerGroupHeartbeat } from '@ottla/protocol/apis/68-consumer-group-heartbeat.ts'
import { append, batchOf, TOPIC } from './operations.ts'

/**
 * The client state that is kept for the whole measurement, because groups and connections disappear when their clients
 * close.
 */
export interface Crowd {
  readonly bootstrap: string
  readonly client: Client
  readonly connection: BrokerConnection
  readonly stack: AsyncDisposableStack
}

export interface Dimension {
  readonly name: string
  readonly sizes: readonly number[]
  /** The disk space per unit of the dimension. Default: negligible. */
  readonly bytesEach?: number
  /** Creates `count` units of the dimension, such as topics or megabytes. */
  readonly create: (crowd: Crowd, count: number) => Promise<void>
}

const SIZES = [100, 1000, 10_000]
/** The number of topics created per request, and the number of connections opened concurrently. */
const TOGETHER = 100
/** The partition sizes in MB, up to 30 GB. */
const MEGABYTES = [300, 3000, 30_000]
/** Each batch holds one megabyte of record values, which is below the broker's batch size limit. */
const FILL = { records: 1000, valueBytes: 1000 }
const FILLS_TOGETHER = 10
const REQUEST_MS = 60_000
const REBALANCE_MS = 60_000
const RETRY_MS = 20

export const DIMENSIONS: readonly Dimension[] = [
  {
    name: 'partitions of a topic',
    sizes: SIZES,
    create: async ({ client }, partitions) =>
      await make(client, [{ name: 'growth', partitions, replicationFactor: 1 }]),
  },
  { name: 'topics', sizes: SIZES, create: makeTopics },
  // Each consumer has its own group.
  { name: 'lone consumers', sizes: SIZES, create: joinGroups },
  { name: 'connections', sizes: SIZES, create: connectAll },
  { name: 'MB in one partition', sizes: MEGABYTES, bytesEach: 1e6, create: fill },
]

export async function connect(bootstrap: string): Promise<BrokerConnection> {
  const [host = '', port] = bootstrap.split(':')
  const ports = { clock: systemClock, timers: systemTimers, network: new NodeNetwork() }
  const times = { connectTimeoutMs: REQUEST_MS, requestTimeoutMs: REQUEST_MS }
  return await BrokerConnection.open({ host, port: Number(port), clientId: 'bench', ...ports, ...times })
}

export async function make(client: Client, topics: readonly NewTopic[]): Promise<void> {
  for (const { error } of await createTopics(client, topics, { timeoutMs: REQUEST_MS })) if (error !== null) throw error
}

async function makeTopics({ client }: Crowd, count: number): Promise<void> {
  for (let first = 0; first < count; first += TOGETHER) {
    const names = Array.from({ length: Math.min(TOGETHER, count - first) }, (_, i) => `growth-${first + i}`)
    await make(
      client,
      names.map((name) => ({ name, partitions: 1, replicationFactor: 1 })),
    )
  }
}

/** Creates groups with one member each. That member is assigned all partitions of the first topic. */
async function joinGroups({ connection }: Crowd, count: number): Promise<void> {
  for (let first = 0; first < count; first += TOGETHER) {
    const ids = Array.from({ length: Math.min(TOGETHER, count - first) }, (_, i) => `growth-group-${first + i}`)
    await Promise.all(ids.map(async (groupId) => await join(connection, groupId, 'member')))
  }
}

/** Joins a group, and resolves with the member epoch. */
export async function join(connection: BrokerConnection, groupId: string, memberId: string): Promise<number> {
  await connection.request(FindCoordinator, { coordinatorKeys: [groupId] }, { versionMin: 4 })
  const joining = {
    memberEpoch: 0,
    rebalanceTimeoutMs: REBALANCE_MS,
    subscribedTopicNames: [TOPIC],
    topicPartitions: [],
  }
  for (;;) {
    const response = await connection.request(ConsumerGroupHeartbeat, { groupId, memberId, ...joining })
    const error = errorName(response.errorCode)
    if (error === 'NONE') return response.memberEpoch
    if (error !== 'COORDINATOR_LOAD_IN_PROGRESS' && error !== 'NOT_COORDINATOR')
      throw new Error(`Cannot join ${groupId}: ${error}`)
    await systemTimers.sleep(RETRY_MS)
  }
}

async function connectAll({ bootstrap, stack }: Crowd, count: number): Promise<void> {
  for (let left = count; left > 0; left -= TOGETHER) {
    const some = Array.from({ length: Math.min(TOGETHER, left) }, async () => stack.use(await connect(bootstrap)))
    await Promise.all(some)
  }
}

export async function crowdOf(bootstrap: string, stack: AsyncDisposableStack): Promise<Crowd> {
  const client = stack.use(await openClient({ bootstrap }))
  return { bootstrap, client, connection: stack.use(await connect(bootstrap)), stack }
}

/**
 * Fills the benchmarked partition to the given size. The measured fetches read only its first batch, which is small.
 */
async function fill({ connection }: Crowd, megabytes: number): Promise<void> {
  const nowMs = systemClock.wallMs()
  await append(connection, batchOf(1, FILL.valueBytes, nowMs))
  const batch = batchOf(FILL.records, FILL.valueBytes, nowMs)
  for (let left = megabytes; left > 0; left -= FILLS_TOGETHER) {
    await Promise.all(Array.from({ length: Math.min(FILLS_TOGETHER, left) }, () => append(connection, batch)))
  }
}
