/** Plans the deletion of a topic's old records, applies the plan, and finds the timestamp of the oldest record. */

import type { Client } from '@ottla/client'
import { deleteRecords, describeTopics, listOffsets } from '@ottla/client/admin'
import type { Access } from '@ottla/insight/cluster'
import { HttpError, orThrow } from '@ottla/service'
import type { DeletionPlan } from '../api.ts'
import { objectOf, wholeIn } from './api/route.ts'

/**
 * Computes the plan without deleting anything. Each partition's new start offset is the offset of its first record at or after the
 * timestamp.
 */
export async function planDeletion(client: Client, topic: string, beforeMs: number): Promise<DeletionPlan> {
  const partitions = await partitionsOf(client, topic)
  const offsetsAt = async (at: 'beginning' | 'end' | { readonly timestampMs: number }) =>
    await listOffsets(
      client,
      partitions.map((partition) => ({ topic, partition, at })),
    )
  const [starts, ends, firsts] = [
    await offsetsAt('beginning'),
    await offsetsAt('end'),
    await offsetsAt({ timestampMs: beforeMs }),
  ]
  return partitions.map((partition, i) => {
    const [start, end, first] = [starts[i]!.offset, ends[i]!.offset, firsts[i]!.offset]
    return { partition, start, end, before: first < 0 ? end : Math.max(start, first) }
  })
}

/** Deletes the records that the plan covers, but none that were produced after the preview. */
export async function carryOutDeletion(client: Client, topic: string, body: unknown): Promise<void> {
  const { plan } = objectOf(body)
  if (!Array.isArray(plan)) throw new HttpError(400, '"plan" must be an array')
  const deletions = plan.map((value: unknown) => {
    const row = objectOf(value)
    const [partition, beforeOffset] = [wholeIn(row, 'partition'), wholeIn(row, 'before')]
    if (partition === undefined || beforeOffset === undefined || beforeOffset < 0)
      throw new HttpError(400, 'Each row of a plan must contain "partition" and "before"')
    return { topic, partition, beforeOffset }
  })
  for (const outcome of await deleteRecords(client, deletions)) orThrow(outcome)
}

/** Returns the timestamp of the oldest record, or null if the topic is empty or the caller is not authorized to read it. */
export async function oldestRecordMs({ client, memory }: Access, topic: string): Promise<number | null> {
  const partitions = await partitionsOf(client, topic)
  const queries = (at: 'beginning' | 'end') => partitions.map((partition) => ({ topic, partition, at }))
  const [starts, ends] = await Promise.all([
    listOffsets(client, queries('beginning')),
    listOffsets(client, queries('end')),
  ])
  const positions = starts
    .map(({ partition, offset }, i) => ({ topic, partition, offset, end: ends[i]!.offset }))
    .filter(({ offset, end }) => offset < end)
  const times = (await memory.recordTimes.timesOf(client, positions)).filter((time) => typeof time === 'number')
  return times.length === 0 ? null : Math.min(...times)
}

/** The partitions that have a leader. */
async function partitionsOf(client: Client, name: string): Promise<number[]> {
  const [topic] = await describeTopics(client, [name])
  orThrow(topic)
  return topic!.partitions.filter(({ leader }) => leader >= 0).map(({ partition }) => partition)
}
