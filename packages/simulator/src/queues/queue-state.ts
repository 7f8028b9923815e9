/** Reads the queue's stored state from the cluster: the group's lag, each log start offset, and the dead letters. */
import { Coordinator } from '@ottla/client'
import { DescribeShareGroupOffsets } from '@ottla/protocol/apis/90-describe-share-group-offsets.ts'
import { batchesIn, recordsOf } from '@ottla/protocol/records'
import { replicaLog } from '../checkers/replica-logs.ts'
import type { SimulatedCluster } from '../cluster.ts'
import { nameOf, type TopicPartition } from '../workloads/workload.ts'
import type { Job } from './job-history.ts'
import type { DeadLetter } from './outcome-checks.ts'
import { DEAD_LETTERS, GROUP, type QueueContext } from './queue-context.ts'

const LAG_TIMEOUT_MS = 2_000

/** The partitions of all topics with jobs. */
export function jobPartitions({ image }: SimulatedCluster): TopicPartition[] {
  const topics = [...image.topicsByName.values()].filter(({ name }) => name !== DEAD_LETTERS && !name.startsWith('__'))
  return topics.flatMap(({ name, partitions }) => partitions.map(({ index }) => ({ topic: name, partition: index })))
}

/**
 * Returns the broker's count of unacknowledged records, by partition name. Partitions with an unknown lag are omitted.
 */
export async function readLags({ client }: QueueContext): Promise<Map<string, number>> {
  const response = await new Coordinator(client, GROUP)
    .request({
      api: DescribeShareGroupOffsets,
      request: { groups: [{ groupId: GROUP, topics: null }] },
      codes: ({ groups }) => groups.map(({ errorCode }) => errorCode),
      retryForMs: LAG_TIMEOUT_MS,
    })
    .catch(() => null)
  const lags = new Map<string, number>()
  for (const { topicName: topic, partitions } of response?.groups[0]?.topics ?? []) {
    for (const { partitionIndex: partition, lag } of partitions)
      if (lag !== -1) lags.set(nameOf({ topic, partition }), lag)
  }
  return lags
}

export function logStartOffset(cluster: SimulatedCluster, { topic, partition }: TopicPartition): number {
  const replicas = cluster.ids.flatMap((id) => [...(cluster.serving(id)?.partitions() ?? [])])
  const own = replicas.filter(({ topicName, index }) => topicName === topic && index === partition)
  return Math.max(0, ...own.map((replica) => replica.logStartOffset))
}

/** The first dead letter of each job, by job id. */
export function readDeadLetters({ cluster, history }: QueueContext): Map<number, DeadLetter> {
  const { leader } = cluster.image.topicsByName.get(DEAD_LETTERS)!.partitions[0]!
  const { bytes } = replicaLog(cluster.disk(leader), leader, { topic: DEAD_LETTERS, partition: 0 })
  const wallOffsetMs = cluster.time.wallMs() - cluster.time.monotonicMs()
  const letters = new Map<number, DeadLetter>()
  for (const { value, headers, timestamp } of [...batchesIn(bytes)].flatMap((batch) => [...recordsOf(batch)])) {
    const header = (name: string): string => String(headers.find(({ key }) => key === `__dlq.errors.${name}`)?.value)
    const [first, last] = [Number(header('offset')), Number(header('last.offset')) || Number(header('offset'))]
    const isMeant = (job: Job): boolean =>
      nameOf(job) === `${header('topic')}-${header('partition')}` &&
      job.stored !== null &&
      job.stored.offset >= first &&
      job.stored.offset <= last
    // A dead letter has no value if the broker could not read the job's record.
    const ids = value ? [Number(value)] : history.jobs.filter(isMeant).map(({ id }) => id)
    const cause = (['rejected', 'deleted'] as const).find((word) => header('message').includes(word)) ?? 'exhausted'
    // Add 1 ms, because record timestamps are rounded down to whole milliseconds.
    const letter = {
      atMs: timestamp + 1 - wallOffsetMs,
      deliveryCount: Number(header('delivery.count')),
      cause,
    } as const
    for (const id of ids) if (!letters.has(id) || letters.get(id)!.cause === 'deleted') letters.set(id, letter)
  }
  return letters
}
