import assert from 'node:assert/strict'
import { test } from 'node:test'
import { brokerConfig } from '../testing/broker-fixture.ts'
import {
  clientEntriesMax,
  guardedProducersMax,
  idleProducerLimits,
  memoryPools,
  rejectedBatchesMax,
  spareHeapBytes,
} from './memory-pools.ts'

const MEBIBYTE = 1_048_576

/** The pools for requests, responses, log tails and compaction, in MiB. */
function sharesOf(processMebibytes: number, settings: { readonly [name: string]: string } = {}): number[] {
  const shares = memoryPools(brokerConfig(settings), processMebibytes * MEBIBYTE)
  return [shares.requestBytes, shares.replyBytes, shares.newestRecordBytes, shares.compactionBytes].map(
    (bytes) => bytes / MEBIBYTE,
  )
}

test('memory pools total at most half of a low container memory limit, and keep their default sizes with a high limit', () => {
  assert.deepEqual(sharesOf(512), [64, 64, 64, 64])
  assert.deepEqual(sharesOf(1024), [128, 96, 128, 128])
  assert.deepEqual(sharesOf(65_536), [128, 96, 128, 128])
})

test('explicitly configured pool sizes apply even with a low container memory limit', () => {
  const given = {
    'queued.max.request.bytes': String(200 * MEBIBYTE),
    'log.cleaner.dedupe.buffer.size': String(100 * MEBIBYTE),
  }
  assert.deepEqual(sharesOf(512, given), [200, 64, 64, 100])
  assert.deepEqual(sharesOf(4096, { 'socket.request.max.bytes': String(300 * MEBIBYTE) }), [300, 96, 128, 128])
})

test('the limit of idle producers grows with the memory limit, and a configured one applies to single partitions too', () => {
  const limitsOf = (mebibytes: number, settings = {}) =>
    idleProducerLimits(brokerConfig(settings), mebibytes * MEBIBYTE)
  assert.deepEqual(limitsOf(256), { brokerMax: 100_000, logMax: 250_000 })
  assert.deepEqual(limitsOf(4096), { brokerMax: 1_600_000, logMax: 250_000 })
  assert.deepEqual(limitsOf(256, { 'producer.id.max.idle.states': '900000' }), { brokerMax: 900_000, logMax: 900_000 })
})

test('the limit of transaction guards grows with the memory limit, up to what the heap can hold', () => {
  const limits = [256, 1024, 65_536].map((mebibytes) => guardedProducersMax(mebibytes * MEBIBYTE))
  assert.deepEqual(limits, [100_000, 400_000, 2_000_000])
})

test('the limit of rejected batches grows with the memory limit, up to what the heap can hold', () => {
  const limits = [256, 1024, 65_536].map((mebibytes) => rejectedBatchesMax(mebibytes * MEBIBYTE))
  assert.deepEqual(limits, [62_500, 250_000, 1_000_000])
})

test('the list of clients is shorter below half a gibibyte of memory', () => {
  const limits = [256, 512, 65_536].map((mebibytes) => clientEntriesMax(mebibytes * MEBIBYTE))
  assert.deepEqual(limits, [10_000, 20_000, 20_000])
})

test('the heap may hold garbage in a sixth of the unused memory, and in none below a gigabyte', () => {
  const spareOf = (limit: number, resident: number) => spareHeapBytes(limit * MEBIBYTE, resident * MEBIBYTE) / MEBIBYTE
  assert.deepEqual([spareOf(512, 100), spareOf(1023, 100)], [0, 0])
  assert.deepEqual([spareOf(1024, 124), spareOf(1024, 964), spareOf(1024, Number.POSITIVE_INFINITY)], [150, 10, 0])
  assert.equal(spareOf(65_536, 200), 512)
})
