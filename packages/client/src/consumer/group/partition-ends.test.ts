import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { FIRST, onTwoBrokers, type TwoBrokers } from '../../testing/two-brokers.ts'
import type { OwnedPartition } from './owned-partition.ts'
import { PartitionEnds } from './partition-ends.ts'

/** Both partitions of the topic `a` end at 4, and the member is at offset 1 of each. */
async function start({ client, fill, time, faults }: TwoBrokers, isolation = 'read_uncommitted') {
  await fill('a')
  const all = [0, 1].map((partition) => ({ topic: 'a', partition, position: null, nextOffset: () => 1 }))
  const left = new AbortController()
  const ends = new PartitionEnds(client, { partitions: { all }, isolation, signal: left.signal } as never)
  const asked: string[] = []
  faults.on(ListOffsets, (request, send) => {
    asked.push(`${request.topics[0]!.partitions.map(({ partitionIndex }) => partitionIndex)} ${request.isolationLevel}`)
    return send()
  })
  const fetched = (changes: object = {}) => {
    const position = { highWatermark: 9, lastStableOffset: 6, failures: 0, respondedMs: time.monotonicMs() }
    Object.assign(all[0]!, { position: { ...position, isOtherTopic: () => false, ...changes } })
  }
  const lags = () => all.map((owned) => ends.lagOf(owned as unknown as OwnedPartition))
  return { all, ends, left, asked, fetched, lags }
}

test(
  'a fetched end counts for ten seconds, unless it has an error or belongs to another topic',
  onTwoBrokers(async (cluster) => {
    const { all, fetched, lags } = await start(cluster)
    const nowMs = cluster.time.monotonicMs()
    for (const [changes, lag] of [
      [{}, 8],
      [{ highWatermark: 0 }, 0],
      [{ highWatermark: -1 }, null],
      [{ failures: 1 }, null],
      [{ respondedMs: nowMs - 10_000 }, 8],
      [{ respondedMs: nowMs - 10_001 }, null],
      [{ isOtherTopic: () => true }, null],
    ] as const) {
      fetched(changes)
      assert.deepEqual(lags(), [lag, null], JSON.stringify(changes))
    }
    fetched({ isOtherTopic: () => true })
    all[0]!.topic = 'unknown'
    assert.deepEqual(lags(), [8, null])
    Object.assign(all[0]!, { nextOffset: () => null })
    assert.deepEqual(lags(), [null, null])
  }),
)

test(
  'only the ends that no fetch has shown are requested, and the newer end counts',
  onTwoBrokers(async (cluster) => {
    const { all, ends, left, asked, fetched, lags } = await start(cluster, 'read_committed')
    const { time } = cluster
    fetched()
    assert.equal(ends.isFollowing, false)
    ends.follow()
    ends.follow()
    await time.sleep(1000)
    assert.deepEqual([ends.isFollowing, asked, lags()], [true, ['1 1'], [5, 3]])
    await time.sleep(3500)
    assert.deepEqual(
      [asked.toSorted(), lags()],
      [
        ['0 1', '1 1', '1 1'],
        [3, 3],
      ],
    )
    fetched({ respondedMs: time.monotonicMs() - 500 })
    assert.deepEqual(lags(), [5, 3])
    for (const [offset, lag] of [
      [4, 0],
      [5, null],
    ]) {
      Object.assign(all[1]!, { nextOffset: () => offset })
      assert.equal(lags()[1], lag)
    }
    left.abort()
    await time.sleep(20_000)
    assert.equal(asked.length, 3)
  }),
)

test(
  'a partition without a known leader has no lag, and does not hide that of the others',
  onTwoBrokers(async (cluster) => {
    const { all, ends, left, lags } = await start(cluster)
    all.push({ ...all[0]!, topic: 'unknown' })
    ends.follow()
    await cluster.time.sleep(1000)
    assert.deepEqual(lags(), [3, 3, null])
    left.abort()
  }),
)

test(
  'an application that asks for the lag often causes no more requests',
  onTwoBrokers(async (cluster) => {
    const { ends, left, asked } = await start(cluster)
    for (let probes = 0; probes < 7; probes++) {
      ends.follow()
      await cluster.time.sleep(1000)
    }
    assert.deepEqual(asked.toSorted(), ['0 0', '0 0', '1 0', '1 0'])
    left.abort()
  }),
)

test(
  'a leader that does not answer gets one request at a time and delays no other, and a failure refreshes the leaders',
  onTwoBrokers(async (cluster) => {
    const { ends, left, lags } = await start(cluster)
    const { time, faults } = cluster
    const failure = Promise.withResolvers<never>()
    const counts = { hanging: 0, refreshes: 0 }
    faults.on(ListOffsets, (_, send, address) =>
      address === FIRST && ++counts.hanging === 1 ? failure.promise : send(),
    )
    ends.follow()
    await time.sleep(15_000)
    assert.deepEqual([counts.hanging, lags()], [1, [null, 3]])
    faults.on(Metadata, (_, send) => send().finally(() => counts.refreshes++))
    failure.reject(new Error('Planted'))
    await time.sleep(900)
    assert.equal(counts.refreshes, 1)
    await time.sleep(1000)
    assert.deepEqual(lags(), [3, 3])
    left.abort()
  }),
)
