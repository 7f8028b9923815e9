/** Reads back one client's records with two independent consumers after a trial, and computes the result. */
import type { Client } from '@ottla/client'
import { readTopic } from '@ottla/client/testing/whole-topic.ts'
import type { MemberProcess } from '../../compat/groups/member-process.ts'
import { succeed } from '../../support/processes.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { PARTITIONS, type Scene } from './scenarios.ts'
import type { Seen, SteadyClient, SteadyKind } from './steady-client.ts'
import { longestGapMs, type PartitionTally, type Placed, skips, tallyOf, undelivered } from './tally.ts'

export interface Participant {
  readonly steady: SteadyClient
  readonly member: MemberProcess
}

export interface ClientResult extends PartitionTally {
  readonly kind: SteadyKind
  /** The longest time without an acknowledgement on any partition. */
  readonly gapMs: number
  /** The longest period during which the group member received no record. */
  readonly groupGapMs: number
  readonly acknowledged: number
  /** Records that the manually assigned consumer did not receive in sequence, or that the group never received. */
  readonly unread: number
  readonly failures: readonly string[]
}

export interface ResultOptions {
  readonly client: Client
  readonly scene: Scene
  /** The wall-clock times at which the fault was injected, and at which the producers were stopped. */
  readonly fromMs: number
  readonly untilMs: number
}

export async function resultOf(participant: Participant, options: ResultOptions): Promise<ClientResult> {
  const { steady } = participant
  const all = Array.from({ length: PARTITIONS }, (_, i) => i)
  const parts = await Promise.all(all.map((partition) => partOf(participant, { ...options, partition })))
  const sum = (of: (part: Part) => number): number => parts.reduce((total, part) => total + of(part), 0)
  return {
    kind: steady.kind,
    gapMs: Math.max(...parts.map(({ gapMs }) => gapMs)),
    groupGapMs: Math.max(...parts.map(({ groupGapMs }) => groupGapMs)),
    acknowledged: steady.acked.length,
    lost: sum(({ lost }) => lost),
    twice: sum(({ twice }) => twice),
    reordered: sum(({ reordered }) => reordered),
    misplaced: sum(({ misplaced }) => misplaced),
    unread: sum(({ unread }) => unread),
    failures: steady.failures,
  }
}

interface Part extends PartitionTally {
  readonly gapMs: number
  readonly groupGapMs: number
  readonly unread: number
}

async function partOf(participant: Participant, options: ResultOptions & { partition: number }): Promise<Part> {
  const { steady, member } = participant
  const { partition, client, fromMs, untilMs } = options
  const of = (seen: readonly Seen[]): Seen[] => seen.filter((one) => one.partition === partition)
  const stored = await storedIn(client, { topic: steady.topic, partition })
  await sameAs(stored, steady.topic, options)
  const unread = await unreadOf(participant, { stored, partition })
  const acked = of(steady.acked)
  const grouped = deliveredTo(member, partition)
  return {
    ...tallyOf({ acked, stored, delivered: [...of(steady.read), ...grouped] }),
    unread,
    gapMs: longestGapMs(times(acked), { fromMs, untilMs }),
    groupGapMs: longestGapMs(times(grouped), { fromMs, untilMs }),
  }
}

/** Consumers may lag slightly behind the producers. Records not delivered by the deadline are considered missing. */
async function unreadOf(
  { steady, member }: Participant,
  { stored, partition }: { stored: readonly Placed[]; partition: number },
): Promise<number> {
  let unread = 0
  await waitUntil(
    'readers at the end',
    async () => {
      const read = steady.read.filter((one) => one.partition === partition)
      const missing = steady.kind.readsAssigned ? undelivered(stored, read) + skips(read) : 0
      unread = missing + undelivered(stored, deliveredTo(member, partition))
      return unread === 0 ? { found: true } : { missing: `${unread} records` }
    },
    { timeoutMs: READERS_MS_MAX },
  ).catch(() => undefined)
  return unread
}

/**
 * A member may have to wait for a session to expire, or for its own requests to time out if a leader was unresponsive.
 */
const READERS_MS_MAX = 90_000

function deliveredTo(member: MemberProcess, partition: number): Seen[] {
  return member.deliveries
    .filter(({ record: [, index] }) => index === partition)
    .map(({ record: [, , offset, value], atMs }) => ({ partition, offset, number: Number(value), atMs }))
}

function times(seen: readonly Seen[]): number[] {
  return seen.map(({ atMs }) => atMs)
}

/** Checks that librdkafka reads the same records. */
async function sameAs(
  stored: readonly Placed[],
  topic: string,
  { partition, scene }: ResultOptions & { partition: number },
) {
  const place = ['-b', scene.cluster.bootstrap, '-t', topic, '-p', String(partition)]
  const { output } = await succeed('kcat', ['-C', ...place, '-o', 'beginning', '-e', '-q', '-f', '%o %s\n'])
  const expected = stored.map(({ offset, number }) => `${offset} ${number}\n`).join('')
  if (String(output) !== expected) throw new Error(`Two readers read different records from "${topic}-${partition}"`)
}

/** All records of a partition, as Ottla's client reads them. */
export async function storedIn(
  client: Client,
  { topic, partition }: { readonly topic: string; readonly partition: number },
): Promise<Placed[]> {
  const records = await readTopic(client, topic, { partitions: [partition] })
  return records.map(({ offset, value }) => ({ offset, number: Number(String(value)) }))
}
