/**
 * Plans and executes the deletion of a topic's oldest records. The plan fixes the offsets, so neither a delay nor a
 * retry deletes records that arrive later.
 */
import { inParallel } from '@ottla/base'
import type { Client } from '@ottla/client'
import { deleteRecords, describeTopics, type OffsetSpec, type TopicDescription } from '@ottla/client/admin'
import { offsetsWherePossible } from '../offsets/partition-offsets.ts'
import { type ChangeOptions, type ChangeResult, type Failure, resultOf, StalePlanError } from './change-result.ts'
import { leavesOutcomeUnknown, retryChange } from './retry-change.ts'

interface Deletion {
  readonly partition: number
  /** Records below this offset are deleted. */
  readonly before: number
}

export interface PlannedDeletion extends Deletion {
  /** The start and end offsets at the time of the plan. */
  readonly start: number
  readonly end: number
}

interface DeletionRequest extends ChangeOptions {
  /** Default: all partitions. */
  readonly partitions?: readonly number[]
  readonly before:
    | { readonly kind: 'end' }
    | { readonly kind: 'offset'; readonly offset: number }
    | { readonly kind: 'time'; readonly timeMs: number }
}

interface Deletions<Row> {
  readonly topic: string
  /** A topic with another id is not changed. Default: the id at the start of the execution. */
  readonly topicId?: string | undefined
  readonly deletions: readonly Row[]
}

interface DeletionPlan extends Deletions<PlannedDeletion> {
  /** The partitions whose offsets could not be read. */
  readonly failed: readonly Failure<{ readonly partition: number }>[]
}

/**
 * Changes nothing. Rejects if the topic cannot be described, or with RangeError if an offset is beyond the end of a
 * partition.
 */
export async function planRecordDeletion(
  client: Client,
  topic: string,
  { partitions, before, ...options }: DeletionRequest,
): Promise<DeletionPlan> {
  const { topicId, partitions: all } = await describeTopic(client, topic, options)
  const lookUp = async (some: Iterable<number>, at: OffsetSpec) => {
    const queries = Array.from(some, (partition) => ({ topic, partition, at }))
    const { offsets, failed } = await offsetsWherePossible(client, queries, options)
    return { offsets: new Map(offsets.map(({ partition, offset }) => [partition, offset])), failed }
  }
  const starts = await lookUp(partitions ?? all.map(({ partition }) => partition), 'beginning')
  const ends = await lookUp(starts.offsets.keys(), 'end')
  const firsts = before.kind === 'time' ? await lookUp(ends.offsets.keys(), { timestampMs: before.timeMs }) : null
  const deletions = Array.from((firsts ?? ends).offsets, ([partition, found]) => {
    const start = starts.offsets.get(partition)!
    const end = ends.offsets.get(partition)!
    // A search by time finds nothing if all records are older, and may find a record that has arrived after the end was
    // read.
    const wanted = before.kind === 'offset' ? before.offset : found < 0 ? end : Math.min(found, end)
    return { partition, start, end, before: Math.max(start, wanted) }
  }).sort((a, b) => a.partition - b.partition)
  rejectBeyondEnd(deletions)
  return { topic, topicId, deletions, failed: [...starts.failed, ...ends.failed, ...(firsts?.failed ?? [])] }
}

function rejectBeyondEnd(deletions: readonly PlannedDeletion[]): void {
  const beyond = deletions.filter(({ before, end }) => before > end)
  if (beyond.length === 0) return
  const details = beyond.map(({ partition, end }) => `partition ${partition} ends at ${end}`).join(', ')
  throw new RangeError(`Nothing was deleted, because the offset is beyond the log end offset: ${details}`)
}

/**
 * A leader that fails does not stop the others. In a part that is done, `before` is the partition's new start offset.
 */
export async function executeRecordDeletion<Row extends Deletion>(
  client: Client,
  plan: Deletions<Row>,
  options: ChangeOptions = {},
): Promise<ChangeResult<Row>> {
  const { partitions, topicId: currentId } = await describeTopic(client, plan.topic, options)
  const { topic, topicId = currentId } = plan
  const leaders = new Map(partitions.map(({ partition, leader }) => [partition, leader]))
  const byLeader = Map.groupBy(plan.deletions, ({ partition }) => leaders.get(partition))
  const retried = new Set<Row>()
  const outcomes = await inParallel([...byLeader.values()], (deletions) => {
    const attempt = (mayBeDone: boolean) => {
      if (mayBeDone) for (const row of deletions) retried.add(row)
      return deleteOnce(client, { topic, topicId, deletions }, options)
    }
    return retryChange(client, attempt, options).catch((error: Error) => deletions.map((part) => ({ part, error })))
  })
  const { done, failed } = resultOf<Row>(outcomes.flat().sort((a, b) => a.part.partition - b.part.partition))
  // The first failure determines the status or the exit code. As in `deleteRecords`, a missing partition or leader
  // comes first.
  const hasLeader = ({ part }: Failure<Row>): boolean => (leaders.get(part.partition) ?? -1) >= 0
  return {
    done,
    failed: failed
      .map((one) => ({ ...one, mayBeDone: retried.has(one.part) || leavesOutcomeUnknown(one.error) }))
      .sort((a, b) => Number(hasLeader(a)) - Number(hasLeader(b))),
  }
}

async function deleteOnce<Row extends Deletion>(
  client: Client,
  { topic, topicId, deletions }: Deletions<Row>,
  options: ChangeOptions,
): Promise<{ part: Row; error: Error | null }[]> {
  if (topicId !== (await describeTopic(client, topic, options)).topicId)
    throw new StalePlanError(`Cannot delete records of "${topic}": the topic has been recreated in the meantime`)
  const wanted = deletions.map(({ partition, before }) => ({ topic, partition, beforeOffset: before }))
  const outcomes = new Map((await deleteRecords(client, wanted, options)).map((one) => [one.partition, one]))
  return deletions.map((row) => {
    const { error, logStartOffset } = outcomes.get(row.partition)!
    return { part: error === null ? { ...row, before: logStartOffset } : row, error }
  })
}

async function describeTopic(client: Client, name: string, options: ChangeOptions): Promise<TopicDescription> {
  const topic = (await describeTopics(client, [name], options))[0]!
  if (topic.error !== null) throw topic.error
  return topic
}
