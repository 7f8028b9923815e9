import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { setError } from '@ottla/client/testing/intercepts.ts'
import { FIRST } from '@ottla/client/testing/two-brokers.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { createBackup } from './create.ts'
import { bytesOf, damageOf } from './manifest.ts'
import { MemoryBucket, segmentsOf } from './testing/memory-buckets.ts'
import { endsOf, type SimulatedBackups, withBackups } from './testing/simulated-backups.ts'
import { batchAt } from './testing/written-backups.ts'

/** Each partition gets one batch for each size. */
async function fillWith({ client }: SimulatedBackups, { partitions = 1, sizes = [1] }): Promise<void> {
  await createTopics(client, [{ name: 'a', partitions }])
  await using producer = new Producer(client, { compression: 'none' })
  for (const size of sizes)
    await producer.sendBatch(
      'a',
      Array.from({ length: partitions }, (_, partition) => ({ partition, value: 'x'.repeat(size) })),
    )
}

test(
  'the progress counts the records and bytes, and an abort ends the copy at the next batch',
  withBackups(async (site) => {
    await site.fill('a', 'b')
    const seen: { records: number; bytes: number }[] = []
    const { backup } = await site.create({ onProgress: (done) => void seen.push({ ...done }) })
    assert.deepEqual(seen.at(-1), { records: 16, bytes: bytesOf(backup.topics) })
    const stop = new AbortController()
    let calls = 0
    const onProgress = () => stop.abort(new Error(`Stopped at ${++calls}`))
    await assert.rejects(site.create({ full: true, signal: stop.signal, onProgress }), /Stopped at 1/)
    assert.equal(calls, 1)
  }),
)

test(
  'the rate limit spreads the batches evenly, also after a pause, and bounds the responses',
  withBackups(async (site) => {
    await fillWith(site, { sizes: Array(12).fill(930) })
    const timesMs: number[] = []
    const onProgress = () => void timesMs.push(site.time.monotonicMs())
    const sizes: number[] = []
    site.faults.on(Fetch, async (_, send) => {
      if (sizes.length === 2) await site.time.sleep(9000)
      const response = await send()
      const records = response.responses[0]?.partitions[0]?.records
      if (records?.length) sizes.push(records.length)
      return response
    })
    await site.create({ rateMax: 2000, onProgress })
    const gapsMs = timesMs.slice(1).map((timeMs, index) => timeMs - timesMs[index]!)
    assert.deepEqual([gapsMs.length, gapsMs.filter((gapMs) => Math.abs(gapMs - 500) > 20).length], [11, 1], `${gapsMs}`)
    assert.ok(Math.max(...sizes) <= 2000, `${sizes}`)
  }),
)

test(
  'a backup of many partitions has at most 128 open files',
  withBackups(async (site) => {
    await fillWith(site, { partitions: 130 })
    const counts: number[] = []
    const { backup } = await site.create({ onProgress: () => void counts.push(site.disk.openFiles) })
    assert.deepEqual([Math.max(...counts), counts.length, endsOf(backup).match(/=1/g)!.length], [128, 130, 130])
  }),
)

test(
  'a failed fsync fails the run',
  withBackups(async ({ fill, disk, create, directory }) => {
    await fill('a')
    disk.failNext({ operation: 'sync', code: 'EIO' })
    await assert.rejects(create(), { code: 'EIO' })
    assert.deepEqual(directory.ids(), [])
  }),
)

test(
  'a run does not wait for a partition that has failed',
  withBackups(async (site) => {
    await createTopics(site.client, [{ name: 'empty' }])
    await site.fill('a')
    let isFirst = true
    site.faults.on(Fetch, async ({ maxWaitMs }, send) => {
      const response = await send()
      // The check of permissions fetches too, but does not wait.
      if (isFirst && maxWaitMs > 0) {
        isFirst = false
        await site.time.sleep(1000)
        Object.assign(response.responses[0]!.partitions[0]!, { errorCode: 1, records: null })
      }
      return response
    })
    const startMs = site.time.monotonicMs()
    const { backup } = await site.create()
    assert.deepEqual([endsOf(backup), damageOf(backup)], ['a-0=4 a-1=4 empty-0=0', []])
    assert.ok(site.time.monotonicMs() - startMs < 5000)
  }),
)

test(
  'without a rate limit, one response has many batches',
  withBackups(async (site) => {
    await fillWith(site, { sizes: Array(3).fill(10_000) })
    const sizes: number[] = []
    site.faults.on(Fetch, async (_, send) => {
      const response = await send()
      sizes.push(response.responses[0]?.partitions[0]?.records?.length ?? 0)
      return response
    })
    const { newBytes } = await site.create()
    assert.equal(Math.max(...sizes), newBytes)
  }),
)

test(
  'the rate limit sleeps for at least 10 ms, ignores the wall clock, and ends its sleep at an abort',
  withBackups(async (site) => {
    const { time } = site
    await fillWith(site, { sizes: Array(9).fill(930) })
    const timesMs: number[] = []
    const onProgress = () => {
      timesMs.push(time.monotonicMs())
      time.jumpWall(-1000)
    }
    // Each batch is worth 4 ms, and the first 10 ms are free.
    await site.create({ rateMax: 250_000, onProgress })
    assert.deepEqual(
      timesMs.map((timeMs) => Math.round(timeMs - timesMs[0]!)),
      [0, 0, 0, 0, 0, 10, 10, 10, 22],
    )
    const stop = new AbortController()
    const startMs = time.monotonicMs()
    time.after(2000, () => stop.abort(new Error('Stopped')))
    await assert.rejects(site.create({ rateMax: 100, signal: stop.signal }), /Stopped/)
    assert.ok(time.monotonicMs() - startMs < 3000)
  }),
)

test(
  "a transaction's marker is copied",
  withBackups(async ({ client, create }) => {
    await createTopics(client, [{ name: 'a' }])
    await using producer = new Producer(client, { transactionalId: 'shop' })
    await producer.transaction((transaction) => transaction.send('a', { value: 'x' }))
    const { backup } = await create()
    assert.deepEqual([endsOf(backup), damageOf(backup)], ['a-0=2', []])
  }),
)

test(
  'a partition that has failed does not end the copy of a slower one',
  withBackups(async (site) => {
    await site.fill('a')
    site.faults.on(Fetch, async (_, send, address) => {
      const response = await send()
      if (address === FIRST) await site.time.sleep(1000)
      else setError(response.responses[0]?.partitions[0], 'OFFSET_OUT_OF_RANGE')
      return response
    })
    assert.equal(endsOf((await site.create()).backup), 'a-0=4 a-1=0')
  }),
)

test(
  'a log that must be copied again is complete, even if the last other partition has just failed',
  withBackups(async (site) => {
    await createTopics(site.client, [{ name: 'a', assignments: [[1], [1]] }])
    await site.append('a', [1000])
    await site.create()
    site.faults.on(Fetch, async (_, send) => {
      const response = await send()
      for (const row of response.responses[0]?.partitions ?? []) {
        if (row.partitionIndex === 1) setError(row, 'UNSUPPORTED_COMPRESSION_TYPE')
        else if (row.records?.length) Object.assign(row, { records: batchAt(0) })
      }
      return response
    })
    const { backup } = await site.create()
    assert.deepEqual([endsOf(backup), damageOf(backup).length], ['a-0=1 a-1=1', 1])
  }),
)

test(
  "empty partitions take no share of the memory for a bucket's segments",
  withBackups(async (site) => {
    const { client, signal } = site
    await fillWith(site, { sizes: Array(3).fill(600_000) })
    await createTopics(client, [{ name: 'empty', partitions: 63 }])
    const { backup } = await createBackup(client, new MemoryBucket().open(), { signal, onWarning: assert.fail })
    assert.equal(segmentsOf(backup).length, 1)
  }),
)
