/**
 * Aims at the ranges of files that fetches lend. A reader stalls in the middle of a response, its segment is deleted,
 * replaced, moved or truncated, and the reader continues. It must receive the bytes that the segment had, or, after a
 * truncation or a long stall, nothing. `MemoryFileSender` checks each piece that is sent. In the other scenarios,
 * responses are too small to stall.
 */
import { RawClient } from '@ottla/broker/testing/raw-client.ts'
import type { Client } from '@ottla/client'
import { createTopics, deleteRecords, deleteTopics, incrementalAlterConfigs } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { AlterReplicaLogDirs } from '@ottla/protocol/apis/34-alter-replica-log-dirs.ts'
import { batchBaseOffset } from '@ottla/protocol/records'
import { IDLE_MS } from '@ottla/storage'
import { mistakeIn } from '../checkers/log-lines.ts'
import { partitionDirectory, replicaLog } from '../checkers/replica-logs.ts'
import { SimulatedCluster } from '../cluster.ts'
import { DATA_DIRECTORY, SECOND_DIRECTORY } from '../machine.ts'
import type { Scenario } from '../search/scenario.ts'
import type { Trial } from '../search/trial.ts'

const TOPIC_PARTITION = { topic: 'lent', partition: 0 }
const { topic: TOPIC } = TOPIC_PARTITION
const [LEADER, FOLLOWER] = [1, 2]
const SEGMENT_BYTES = 1024 * 1024
const VALUE_BYTES = 16_000
/** Enough records to fill one segment, which is more than a connection holds. */
const RECORDS = 70
const FETCH_VERSION = 12

const SETTINGS = {
  'log.cleaner.backoff.ms': '500',
  'log.initial.task.delay.ms': '500',
  'log.retention.check.interval.ms': '500',
  'log.segment.delete.delay.ms': '100',
}

interface Run {
  readonly trial: Trial
  readonly cluster: SimulatedCluster
  readonly client: Client
}

const EVENTS = [truncate, deleteOldest, compact, deleteTopic, move, idle]

export const SLOW_READERS_SCENARIO: Scenario = {
  name: 'slow-readers',
  summary: 'a reader stalls in a range of a file while its segment is deleted, compacted, moved or truncated',
  faultsMs: 0,
  expected: [],
  knownFaults: [],
  run: async (trial) => {
    const options = { seed: trial.seed, trial, settings: SETTINGS, twoDirectories: [LEADER], hasSendfile: true }
    await using cluster = await SimulatedCluster.start(options)
    const client = await cluster.client({ isSteady: true })
    const anomalies = await stallDuringEvent({ trial, cluster, client })
    await cluster.time.until(client[Symbol.asyncDispose]())
    const mistakes = cluster.ids.flatMap((id) => cluster.logger(id).lines.flatMap((line) => mistakeIn(line) ?? []))
    return [...anomalies, ...mistakes.map((mistake) => `mistake: ${mistake}`)]
  },
}

async function stallDuringEvent(run: Run): Promise<string[]> {
  const { trial, cluster } = run
  const event = EVENTS[trial.seed % EVENTS.length]!
  trial.log(event.name)
  await fill(run)
  const fetchOffset = 1 + trial.random('offset').below(RECORDS / 4)
  const stored = replicaLog(cluster.disk(LEADER), LEADER, TOPIC_PARTITION).bytes
  using reader = await connect(run)
  reader.pause()
  const partitions = [{ partition: 0, fetchOffset, partitionMaxBytes: SEGMENT_BYTES }]
  reader.send(Fetch, FETCH_VERSION, { maxWaitMs: 0, minBytes: 1, topics: [{ topic: TOPIC, partitions }] })
  await cluster.time.run(500)
  await event(run)
  const isOverdue = event === idle || trial.has('long-stall', 4)
  await cluster.time.run(isOverdue ? 2 * IDLE_MS + 1_000 : 5_000)
  const isDeleted = event !== idle && event !== truncate
  const heldBytes = cluster.disk(LEADER).space(DATA_DIRECTORY).usableBytes
  reader.resume()
  const response = await cluster.time.until(reader.receive(Fetch, FETCH_VERSION))
  await cluster.time.run(1_000)
  trial.log(response === null ? 'the connection was closed' : 'the response has arrived')
  if (
    isOverdue &&
    isDeleted &&
    cluster.disk(LEADER).space(DATA_DIRECTORY).usableBytes - heldBytes > SEGMENT_BYTES / 2
  ) {
    return ['pinned: a stalled reader has kept a deleted segment on the disk']
  }
  // The check of the batches withholds changed bytes, but takes them for damage.
  if (cluster.logger(LEADER).lines.some(({ fields }) => fields['event'] === 'partition.read-failed'))
    return [`damaged: after ${event.name}, the broker has reported a fault of its disk`]
  if (response === null)
    return event === truncate || (isOverdue && isDeleted) ? [] : [`closed: ${event.name} has ended the response`]
  const records = response.responses[0]?.partitions[0]?.records ?? Buffer.alloc(0)
  const isRight = records.length > 0 && batchBaseOffset(records, 0) === fetchOffset && stored.includes(records)
  return isRight ? [] : [`corrupt: after ${event.name}, the reader has received bytes that its segment never had`]
}

/** Leaves the leader alone in the ISR, with records that are only in its files. */
async function fill(run: Run): Promise<void> {
  const { cluster, client } = run
  const configs = {
    'segment.bytes': `${SEGMENT_BYTES}`,
    'min.insync.replicas': '1',
    'unclean.leader.election.enable': 'true',
  }
  await cluster.time.until(createTopics(client, [{ name: TOPIC, assignments: [[LEADER, FOLLOWER]], configs }]))
  await send(run, { count: 1, letter: 'a' })
  await cluster.stopBroker(FOLLOWER)
  await send(run, { count: RECORDS, letter: 'b' })
  cluster.takeMemory(LEADER)
}

async function send({ cluster: { time }, client }: Run, { count, letter }: { count: number; letter: string }) {
  const producer = new Producer(client)
  const record = { key: 'key', value: letter.repeat(VALUE_BYTES) }
  for (let sent = 0; sent < count; sent++) await time.until(producer.send(TOPIC, record))
  await time.until(producer.close())
}

async function connect({ cluster }: Run): Promise<RawClient> {
  const [host, port] = [`broker-${LEADER}`, cluster.broker(LEADER).port]
  return new RawClient(
    await cluster.time.until(cluster.network.join('reader').connect({ host, port, timeoutMs: 1_000 })),
  )
}

/** An unclean election replaces the records with others of the same size. */
async function truncate(run: Run): Promise<void> {
  const { cluster } = run
  const state = () => cluster.image.topicsByName.get(TOPIC)!.partitions[0]!
  cluster.partitionFromStore(LEADER)
  await cluster.time.untilTrue(() => state().leader !== LEADER)
  await cluster.startBroker(FOLLOWER)
  await cluster.time.untilTrue(() => state().leader === FOLLOWER)
  cluster.healToStore(LEADER)
  await cluster.time.untilTrue(() => state().isr.length === 2)
  await send(run, { count: RECORDS, letter: 'c' })
}

async function deleteOldest({ cluster, client }: Run): Promise<void> {
  await cluster.time.until(deleteRecords(client, [{ ...TOPIC_PARTITION, beforeOffset: RECORDS }]))
}

async function compact({ cluster, client }: Run): Promise<void> {
  const changes = [{ name: 'cleanup.policy', value: 'compact', operation: 'set' }] as const
  await cluster.time.until(incrementalAlterConfigs(client, [{ resource: { type: 'topic', name: TOPIC }, changes }]))
}

async function deleteTopic({ cluster, client }: Run): Promise<void> {
  await cluster.time.until(deleteTopics(client, [TOPIC]))
}

async function move(run: Run): Promise<void> {
  const { cluster } = run
  const isInSecond = () => partitionDirectory(cluster.disk(LEADER), TOPIC_PARTITION)?.startsWith(`${SECOND_DIRECTORY}/`)
  const wasInSecond = isInSecond()
  const dirs = [{ path: wasInSecond ? DATA_DIRECTORY : SECOND_DIRECTORY, topics: [{ name: TOPIC, partitions: [0] }] }]
  using admin = await connect(run)
  await cluster.time.until(admin.request(AlterReplicaLogDirs, 2, { dirs }))
  await cluster.time.untilTrue(() => isInSecond() === !wasInSecond)
}

/** Nothing happens, so the broker closes its idle files. */
async function idle(): Promise<void> {}
