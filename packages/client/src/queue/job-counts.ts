/** Counts the jobs of a queue, or the records of any share group, and locates its dead letters. */
import type { AdminOptions } from '../admin/call.ts'
import { listGroupOffsets } from '../admin/group-offsets.ts'
import { listShareOffsets } from '../admin/share-group-offsets.ts'
import { describeShareRecords } from '../admin/share-records.ts'
import { describeTopics } from '../admin/topics.ts'
import type { Client } from '../client.ts'
import { type GroupPartition, partitionKey } from '../consumer/group/membership.ts'
import { Coordinator } from '../coordinator.ts'
import { listOffsets } from '../offsets.ts'
import { groupSettings, topicOf } from './queue-setup.ts'

/**
 * The jobs of a queue by state. The brokers are queried one after another, so the counts of a busy queue are
 * approximate.
 */
export interface JobCounts {
  /**
   * Unfinished jobs that are neither active nor known to be delayed. Includes transaction markers and aborted jobs
   * until a worker has read past them.
   */
  readonly waiting: number
  /** Jobs held by a worker: running, waiting for the rate limit, or in a short backoff after a failed attempt. */
  readonly active: number
  /**
   * Jobs that are not due yet, counted only up to the offset that the workers have reached. Null while no worker is
   * connected.
   */
  readonly delayed: number | null
  /** The number of dead-lettered jobs, or null if the group has no dead-letter topic. */
  readonly dead: number | null
}

export interface OffsetRange extends GroupPartition {
  readonly from: number
  /** The exclusive end offset. */
  readonly until: number
}

export interface DeadRange extends OffsetRange {
  /** The offsets in the range that hold the markers of earlier retries, instead of dead letters. */
  readonly markers: readonly number[]
}

/**
 * Rejects with ProtocolError if there is neither a share group with offsets nor a topic of this name.
 * `hasGroups: false` avoids the lookup of a coordinator, which would create the offsets topic.
 */
export async function countJobs(
  client: Client,
  queue: string,
  { hasGroups = true, ...options }: AdminOptions & { readonly hasGroups?: boolean } = {},
): Promise<JobCounts> {
  const [{ deadTopic }, offsets, inFlight, ofPriorities] = await Promise.all([
    groupSettings(client, queue, options),
    hasGroups ? listShareOffsets(new Coordinator(client, queue), options) : null,
    describeShareRecords(client, queue, options),
    // These topics are looked up, because the group has no offsets for them until a worker with priorities has joined.
    describeTopics(client, [topicOf(queue, 'high'), topicOf(queue, 'low')], options),
  ])
  const existing = ofPriorities.filter(({ error }) => error === null).map(({ name }) => name)
  const topics = [...new Set([...topicsOf(queue, offsets), ...existing])]
  const unfinished = await unfinishedIn(client, { topics, offsets }, options)
  const [active, delayed] = [sum(inFlight, (row) => row.locked), sum(inFlight, (row) => row.delayed)]
  const dead = deadTopic === null ? null : await deadRanges(client, { queue, deadTopic }, options)
  return {
    waiting: Math.max(0, unfinished - active - delayed),
    active,
    delayed: inFlight.length === 0 ? null : delayed,
    dead: dead === null ? null : sum(dead, ({ from, until, markers }) => until - from - markers.length),
  }
}

/** Returns the number of jobs in these topics that are waiting, active or delayed. */
export async function countUnfinished(
  client: Client,
  { queue, topics }: { readonly queue: string; readonly topics: readonly string[] },
  options: AdminOptions,
): Promise<number> {
  const offsets = await listShareOffsets(new Coordinator(client, queue), options)
  return await unfinishedIn(client, { topics, offsets }, options)
}

/**
 * Returns the topics for which the group has offsets, or the queue's own topic if the group has no offsets because no
 * worker has run yet.
 */
export function topicsOf(queue: string, offsets: readonly GroupPartition[] | null): string[] {
  const topics = [...new Set(offsets?.map(({ topic }) => topic))]
  return topics.length === 0 ? [queue] : topics
}

/**
 * The consumer group whose offsets record which dead letters were requeued. Also the transactional id used to requeue
 * them.
 */
export function retryGroupOf(queue: string): string {
  return `${queue}.retry-dead`
}

/** Returns the ranges of dead letters that have not been requeued. */
export async function deadRanges(
  client: Client,
  { queue, deadTopic }: { readonly queue: string; readonly deadTopic: string },
  options: AdminOptions,
): Promise<DeadRange[]> {
  const sentBack = await listGroupOffsets(client, retryGroupOf(queue), options)
  const commits = new Map(sentBack.map((row) => [partitionKey(row), row]))
  const ranges = await rangesOf(client, deadTopic, options)
  return ranges.map((range) => {
    const { offset = 0, metadata } = commits.get(partitionKey(range)) ?? {}
    const from = Math.min(range.until, Math.max(range.from, offset))
    const markers = Array.from(metadata?.match(/\d+/g) ?? [], Number).filter((at) => at >= from && at < range.until)
    return { ...range, from, markers }
  })
}

async function unfinishedIn(
  client: Client,
  { topics, offsets }: { topics: readonly string[]; offsets: Awaited<ReturnType<typeof listShareOffsets>> },
  options: AdminOptions,
): Promise<number> {
  const known = new Map(offsets?.map((row) => [partitionKey(row), row]))
  const ranges = await Promise.all(topics.map((topic) => rangesOf(client, topic, options)))
  return sum(ranges.flat(), (range) => {
    const { offset = 0, lag = -1 } = known.get(partitionKey(range)) ?? {}
    const inLog = Math.max(0, range.until - Math.max(range.from, offset))
    return lag < 0 ? inLog : Math.min(lag, inLog)
  })
}

async function rangesOf(client: Client, topic: string, options: AdminOptions): Promise<OffsetRange[]> {
  const { error, partitions } = (await describeTopics(client, [topic], options))[0]!
  if (error !== null) throw error
  const offsetsAt = (at: 'beginning' | 'end') =>
    listOffsets(
      client,
      partitions.map(({ partition }) => ({ topic, partition, at })),
      options,
    )
  const [beginnings, ends] = [await offsetsAt('beginning'), await offsetsAt('end')]
  return partitions.map(({ partition }, i) => ({
    topic,
    partition,
    from: beginnings[i]!.offset,
    until: ends[i]!.offset,
  }))
}

function sum<Row>(rows: readonly Row[], countOf: (row: Row) => number): number {
  return rows.reduce((total, row) => total + countOf(row), 0)
}
