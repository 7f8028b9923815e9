/** Tests the total retention of a tiered partition. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ObjectStoreError } from '@ottla/base/objects'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { segmentsOf } from '@ottla/storage/testing/segment-notation.ts'
import { ENDLESS, editManifest, leader, manifestIn, PREFIX, RULES } from '../../testing/tiered-leader.ts'
import type { RemoteLog } from './remote-log.ts'
import type { RemoteParts } from './remote-parts.ts'
import { applyRetention } from './remote-retention.ts'

const NOW_MS = 1_700_000_000_000

interface Case {
  /** The uploaded segments; null if the manifest is unknown. Each has 10 bytes for each of its offsets. */
  readonly uploaded?: string | null
  /** The base offsets of the local segments. The log ends at 60. */
  readonly local?: readonly number[]
  readonly logStartOffset?: number
  readonly highWatermark?: number
  readonly retentionBytes?: number
  /** Sets `retention.ms` so that the records below this offset have expired. */
  readonly expiredBelow?: number
  /** The start of an uploaded segment whose timestamp is in the future. */
  readonly futureAt?: number
  /** How far the wall clock is ahead of the deletion time. */
  readonly jumpMs?: number
  readonly localTimes?: 'unread' | 'changing'
  readonly isRecovering?: boolean
  readonly retainingGroup?: string
  readonly confirmation?: 'refused' | 'deposed' | 'retention raised'
}

/** Returns the effects in their order. */
async function retain(given: Case): Promise<string[]> {
  const { uploaded = '10-20 by 1, 20-30 by 1, 30-40 by 1', local = [30, 40, 50], logStartOffset = 10 } = given
  const { highWatermark = 60, retentionBytes = -1, expiredBelow, isRecovering = false } = given
  const timeAt = (offset: number): number => NOW_MS - 1000 * (100 - offset)
  const steps: string[] = []
  const step = async (name: string): Promise<void> => assert.ok(steps.push(name) < 10)
  const endOf = (at: number): number => local[at + 1] ?? 60
  // As in a real segment, the time is not an own property, so a spread would lose it.
  const retainedSegments: { retentionTimeMs: number | null }[] = local.map((baseOffset, at) =>
    Object.assign(Object.create({ retentionTimeMs: given.localTimes === undefined ? timeAt(endOf(at) - 1) : null }), {
      baseOffset,
      bytes: 10 * (endOf(at) - baseOffset),
    }),
  )
  const retentionMs = expiredBelow === undefined ? -1 : NOW_MS - timeAt(expiredBelow)
  const partition = {
    leaderEpoch: 4,
    logStartOffset,
    highWatermark,
    recovery: { isActive: isRecovering },
    rules: { retention: { deletes: true, retentionMs, retentionBytes }, retainingGroup: given.retainingGroup ?? null },
    reportExpired: (offset: number) => step(`report ${offset}`),
    log: {
      retainedSegments,
      logStartOffset: local[0],
      logEndOffset: 60,
      canRoll: true,
      roll: () => step('roll'),
      learnRetentionTime: async (at: number) => {
        await step(`read the time of ${local[at]}`)
        if (given.localTimes === 'unread') retainedSegments[at]!.retentionTimeMs = timeAt(endOf(at) - 1)
      },
    },
    mayDelete: async (sinceMs: number) => {
      await step(sinceMs === 5000 ? 'confirm' : 'confirm for another time')
      if (given.confirmation === 'deposed') partition.leaderEpoch++
      if (given.confirmation === 'retention raised') partition.rules.retention.retentionBytes += 100
      return given.confirmation !== 'refused'
    },
  }
  const found = segmentsOf(uploaded ?? '').map((one) => ({
    ...one,
    // The first object also has ten deleted records.
    baseOffset: one.startOffset === 10 ? 0 : one.startOffset,
    retentionTimeMs: one.startOffset === given.futureAt ? NOW_MS + 1 : timeAt(one.endOffset - 1),
    sizes: { ...one.sizes, log: 10 * (one.endOffset - (one.startOffset === 10 ? 0 : one.startOffset)) },
  }))
  const parts = {
    clock: {
      wallMs: () => NOW_MS + (given.jumpMs ?? 0),
      evidence: () => ({ witnessed: [{ fromMs: 0, toMs: NOW_MS }] }),
      monotonicMs: () => 5000,
    },
    advanceLogStart: (_: unknown, offset: number) => step(`start at ${offset}`),
  }
  const leads = (epoch: number): boolean => epoch === partition.leaderEpoch
  const remote = { partition, parts, leads, foundSegments: uploaded === null ? null : found }
  await applyRetention(remote as unknown as RemoteLog, 4)
  return steps
}

const startAt = (offset: number) => ['confirm', `start at ${offset}`]
const GAP = { uploaded: '10-20 by 1', local: [40, 50] }

const CASES: [rule: string, Case, expected: string[]][] = [
  ['deletes nothing without limits', {}, []],
  ['keeps a segment with one unexpired record', { expiredBelow: 19 }, []],
  ['deletes an expired remote segment', { expiredBelow: 20 }, startAt(20)],
  ['deletes no more after a jump of the clock', { expiredBelow: 20, jumpMs: 7_200_000 }, startAt(20)],
  ['continues in the local log', { expiredBelow: 50 }, startAt(50)],
  ['rolls an expired active segment', { expiredBelow: 60 }, ['confirm', 'roll', 'start at 60']],
  ['keeps a partly uploaded segment with one unexpired record', { local: [25, 50], expiredBelow: 49 }, startAt(40)],
  ['ends at the high watermark', { expiredBelow: 60, highWatermark: 59 }, startAt(50)],
  ['keeps retention.bytes, and counts a segment in both tiers once', { retentionBytes: 401 }, []],
  ['deletes a segment beyond retention.bytes', { retentionBytes: 400 }, startAt(20)],
  ['applies both limits', { retentionBytes: 400, expiredBelow: 30 }, startAt(30)],
  ['leaves expired records to their share group', { expiredBelow: 30, retainingGroup: 'g' }, ['confirm', 'report 30']],
  [
    'applies retention.bytes regardless of a share group',
    { retentionBytes: 400, expiredBelow: 30, retainingGroup: 'g' },
    ['confirm', 'report 30', 'start at 20'],
  ],
  ['counts only the rest of a partly uploaded segment', { local: [25, 50], retentionBytes: 401 }, []],
  ['counts all of that rest', { local: [25, 50], retentionBytes: 400 }, startAt(20)],
  ['counts only the rest of a partly uploaded active segment', { local: [25], retentionBytes: 401 }, []],
  ['counts all of the rest of the active segment', { local: [25], retentionBytes: 400 }, startAt(20)],
  [
    'counts only the live records of an object',
    { uploaded: '5-10 by 1, 10-40 by 1', logStartOffset: 5, retentionBytes: 501 },
    [],
  ],
  [
    'counts all live records of an object',
    { uploaded: '5-10 by 1, 10-40 by 1', logStartOffset: 5, retentionBytes: 500 },
    startAt(10),
  ],
  ['ignores segments that are deleted already', { logStartOffset: 20, expiredBelow: 29 }, []],
  ['ends at a future timestamp', { futureAt: 20, expiredBelow: 50 }, startAt(20)],
  ['ignores that of a deleted segment', { futureAt: 10, logStartOffset: 20, expiredBelow: 30 }, startAt(30)],
  ['ignores it before a gap too', { ...GAP, futureAt: 10, logStartOffset: 20, expiredBelow: 50 }, startAt(50)],
  ['does not expire a gap with the segment before it', { ...GAP, expiredBelow: 49 }, startAt(20)],
  ['keeps a gap at the start offset', { ...GAP, logStartOffset: 20, expiredBelow: 49 }, []],
  ['expires a gap with the segment after it', { ...GAP, logStartOffset: 20, expiredBelow: 50 }, startAt(50)],
  ['ignores retention.ms while remote records are unknown', { uploaded: null, expiredBelow: 50 }, []],
  ['applies retention.bytes while remote records are unknown', { uploaded: null, retentionBytes: 200 }, startAt(40)],
  [
    'applies retention.ms if all records are local',
    { uploaded: null, logStartOffset: 30, expiredBelow: 40 },
    startAt(40),
  ],
  [
    'reads the times of local segments',
    { localTimes: 'unread', expiredBelow: 50 },
    ['read the time of 40', 'read the time of 50', ...startAt(50)],
  ],
  [
    'reads the time of the second segment',
    { uploaded: '10-40 by 1', localTimes: 'changing', expiredBelow: 50 },
    ['read the time of 40'],
  ],
  ['waits while the leader is recovering', { expiredBelow: 30, isRecovering: true }, []],
  ['needs a confirmation', { expiredBelow: 60, confirmation: 'refused' }, ['confirm']],
  ['ends if the leader is deposed during the confirmation', { expiredBelow: 30, confirmation: 'deposed' }, ['confirm']],
  ['decides again after the confirmation', { retentionBytes: 300, confirmation: 'retention raised' }, startAt(20)],
]

for (const [rule, given, expected] of CASES) {
  test(`retention ${rule}`, async () => assert.deepEqual(await retain(given), expected))
}

test('retention.bytes counts records once even if two leaders uploaded them in different segments', async () => {
  const objects = new MemoryObjectStore()
  const first = await leader(objects, { leaderEpoch: 3, segments: 3 })
  await first.run()
  const next = await leader(objects, { leaderEpoch: 4, segments: 4, segmentBytes: 200 })
  const { log } = next.remote.partition
  const sizes = log.retainedSegments.map(({ bytes }) => bytes)
  assert.deepEqual(
    log.retainedSegments.map(({ baseOffset }) => baseOffset),
    [0, 2, 4],
  )
  const retentionBytes = sizes.reduce((sum, bytes) => sum + bytes, 0)
  Object.assign(next.remote.partition, { rules: { ...RULES, retention: { ...ENDLESS, retentionBytes } } })
  await next.run()
  assert.deepEqual(
    (await manifestIn(objects)).segments.map(({ startOffset, endOffset }) => [startOffset, endOffset]),
    [
      [0, 1],
      [1, 2],
      [2, 3],
      [3, 4],
    ],
  )
})

test('while the manifest is unreadable, time-based retention keeps expired local segments, because earlier remote segments may not have expired', async () => {
  const objects = new MemoryObjectStore()
  const { fixture, remote, run } = await leader(objects, { leaderEpoch: 3, segments: 3 })
  await run()
  const { partition } = remote
  await fixture.finished(partition.log.changes.removeOldest(1))
  objects.get = async () => {
    throw new ObjectStoreError('The store is unavailable', 'unavailable')
  }
  const retention = { ...ENDLESS, retentionMs: 1 }
  Object.assign(partition, { leaderEpoch: 4, rules: { ...RULES, retention } })
  await fixture.time.run(10)
  await assert.rejects(run(), ObjectStoreError)
})

test('retention does not expire the records after a gap together with the last segment before it', async () => {
  const objects = new MemoryObjectStore()
  const { fixture, remote, run } = await leader(objects, { leaderEpoch: 1, segments: -1 })
  const { partition, parts } = remote
  const { log } = partition
  const nowMs = fixture.time.wallMs()
  for (const laterMs of [0, 9000, 9000, 9000, 9000])
    fixture.append(log, { leaderEpoch: 1, timestampsMs: [nowMs + laterMs] })
  await fixture.finished(log.whenSynced())
  Object.assign(partition, { lastStableOffset: 5, highWatermark: 5 })
  await run()
  while (log.logStartOffset < 4) await fixture.finished(log.changes.removeOldest(4))
  await objects.delete((await manifestIn(objects)).segments.slice(1).map(({ name }) => PREFIX + name))
  await editManifest(objects, ({ segments }) => ({ segments: segments.slice(0, 1) }))
  const advanceLogStart: RemoteParts['advanceLogStart'] = async (_, offset) => {
    Object.assign(partition, { logStartOffset: offset, knownStartOffset: offset })
  }
  Object.assign(parts, { advanceLogStart })
  Object.assign(partition, { leaderEpoch: 2, rules: { ...RULES, retention: { ...ENDLESS, retentionMs: 5000 } } })
  const starts: number[] = []
  for (const elapsedMs of [9000, 0, 9000]) {
    fixture.time.jumpWall(elapsedMs)
    await run().catch((error) => assert.match(error.message, /covers offsets 1 to 3/))
    starts.push(partition.logStartOffset)
  }
  assert.deepEqual(starts, [1, 1, 5])
})
