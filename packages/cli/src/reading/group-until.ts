/**
 * Ends the reading of a group member at given offsets, for `consume --group --until`. The member is done when the whole
 * group has reached them: its own partitions by their positions, and the others by their committed offsets. Its
 * assignment alone cannot decide that, because it is empty or partial during a rebalance, and while a dead
 * predecessor's session lasts.
 */
import { pause } from '@ottla/base/time'
import type { Client } from '@ottla/client'
import { listGroupOffsets } from '@ottla/client/admin'
import { type GroupConsumer, type MarkedBatch, partitionKey } from '@ottla/client/consumer'

import type { ReadRange } from './ranges.ts'

const CHECK_INTERVAL_MS = 50
/** The committed offsets are fetched at every tenth check. */
const CHECKS_PER_FETCH = 10
/** After 10 seconds in which only other members have records left, the command says what it is waiting for. */
const IDLE_CHECKS_MAX = 200

export interface BoundedBatch extends MarkedBatch {
  /** The records from this offset on must not be written. */
  readonly until?: number
}

export interface UntilOptions {
  readonly client: Client
  readonly group: string
  readonly ranges: readonly ReadRange[]
  readonly signal: AbortSignal
  readonly report: (text: string) => void
}

/** Yields the member's batches. No offset beyond the end of a range is committed. */
export async function* batchesUntil(
  consumer: GroupConsumer,
  options: UntilOptions,
): AsyncGenerator<BoundedBatch, void, void> {
  const stops = new Map(options.ranges.map((range) => [partitionKey(range), range.until]))
  const ended = new AbortController()
  const signal = AbortSignal.any([options.signal, ended.signal])
  const reaching = groupReaches(consumer, { ...options, signal }).finally(() => ended.abort())
  reaching.catch(() => {})
  try {
    for await (const batch of consumer.batches({ signal })) {
      // A partition that was added meanwhile has no records to read.
      const until = stops.get(partitionKey(batch)) ?? 0
      yield { batch, transaction: null, until }
      const owned = consumer.assignment.filter((one) => partitionKey(one) === partitionKey(batch))
      if (batch.nextOffset <= until || owned.length === 0) continue
      consumer.pause(owned)
      await consumer.seek(Math.max(until, owned[0]!.offset ?? batch.fromOffset), owned)
    }
  } catch (error) {
    if (!ended.signal.aborted || error !== ended.signal.reason) throw error
    await reaching
  } finally {
    ended.abort()
  }
}

async function groupReaches(consumer: GroupConsumer, options: UntilOptions): Promise<void> {
  const { client, group, ranges, signal, report } = options
  let committed = new Map<string, number>()
  let idleChecks = 0
  for (let check = 0; ; check++) {
    const owned = new Map(consumer.assignment.map((one) => [partitionKey(one), one.offset]))
    const left = ranges.filter((range) => {
      const key = partitionKey(range)
      return Math.max(range.from, owned.get(key) ?? committed.get(key) ?? 0) < range.until
    })
    if (left.length === 0) return
    const isIdle = left.every((range) => !owned.has(partitionKey(range)))
    if (isIdle && ++idleChecks === IDLE_CHECKS_MAX) {
      const names = left.map(({ topic, partition }) => `${topic}:${partition}`).join(', ')
      report(`Waiting for other members of the group to read or release these partitions: ${names}\n`)
    }
    await pause(CHECK_INTERVAL_MS, { timers: client.ports.timers, signal })
    signal.throwIfAborted()
    if (isIdle && check % CHECKS_PER_FETCH === 0) {
      const offsets = await listGroupOffsets(client, group, { signal })
      committed = new Map(offsets.map((row) => [partitionKey(row), row.offset]))
    }
  }
}
