import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ReadLease } from '../read-lease.ts'
import { LogFixture } from '../testing/log-fixture.ts'
import { type BudgetedTail, CHUNK_BYTES_MAX, CHUNK_BYTES_MIN, TailBudget, TailChunk } from './tail-budget.ts'

const OTHER = '/data/t-1'

test('the tail cache uses no memory for a log without appends, and one small chunk for a low-traffic log', async () => {
  const fixture = new LogFixture()
  const log = await fixture.open()
  assert.equal(fixture.tail.liveBytes, 0)
  fixture.append(log)
  assert.equal(fixture.tail.liveBytes, CHUNK_BYTES_MIN)
})

test('the least recently used tail cache is evicted, and its records are then read from disk', async () => {
  const fixture = new LogFixture({ tailBytesMax: 2 * CHUNK_BYTES_MIN })
  const [idle, busy] = [await fixture.open(), await fixture.open({ directory: OTHER })]
  fixture.append(idle)
  await fixture.finished(idle.whenSynced())
  for (let i = 0; i < 100; i++) {
    fixture.append(busy, { valueBytes: 2000 })
    await fixture.finished(busy.whenWritten())
    assert.ok(fixture.tail.liveBytes + fixture.tail.pooledBytes <= 2 * CHUNK_BYTES_MIN * 2, 'one chunk may be larger')
  }
  const lease = idle.read({ offset: 0, maxOffset: 1, maxBytes: 100, minOneBatch: true })
  assert.ok(lease instanceof Promise)
  assert.ok((await lease).bytes > 0)
})

test('cache chunks that are in use by a reader or not yet written are not evicted, even over the memory limit', async () => {
  const fixture = new LogFixture({ tailBytesMax: CHUNK_BYTES_MIN })
  const log = await fixture.open()
  fixture.append(log, { valueBytes: 10_000 })
  await fixture.finished(log.whenSynced())
  const lease = log.read({ offset: 0, maxOffset: 1, maxBytes: 100, minOneBatch: true }) as ReadLease
  const held = Buffer.from(lease.parts[0]!)
  for (let i = 0; i < 5; i++) fixture.append(log, { valueBytes: 10_000 })
  assert.deepEqual(lease.parts[0], held)
  log.verify()
  lease.release()
  await fixture.finished(log.whenSynced())
  fixture.append(log, { valueBytes: 60_000 })
  log.verify()
  assert.ok(log.read({ offset: 0, maxOffset: 1, maxBytes: 100, minOneBatch: true }) instanceof Promise)
})

test('a log that has outgrown the budget without a read keeps two chunks, until it is read again', async () => {
  const fixture = new LogFixture({ tailBytesMax: 6 * CHUNK_BYTES_MAX })
  const log = await fixture.open()
  const chunksAfterAppends = (count: number): number[] =>
    Array.from({ length: count }, () => {
      fixture.append(log, { valueBytes: 1_000_000 })
      log.verify()
      return fixture.tail.liveBytes / CHUNK_BYTES_MAX
    })
  assert.deepEqual(chunksAfterAppends(9), [1, 2, 3, 4, 5, 6, 6, 2, 2])
  const reading = log.read({ offset: 0, maxOffset: 1, maxBytes: 1, minOneBatch: true })
  assert.ok(reading instanceof Promise, 'a reader of the files counts too')
  const lease = await fixture.finished(reading)
  lease.release()
  assert.deepEqual(chunksAfterAppends(9), [3, 4, 5, 6, 6, 6, 6, 2, 2])
})

test('with a large budget, a log keeps two chunks after 8 MiB without a read', async () => {
  const fixture = new LogFixture({ tailBytesMax: 100 * CHUNK_BYTES_MAX })
  const log = await fixture.open()
  const chunks = Array.from({ length: 11 }, () => {
    fixture.append(log, { valueBytes: 1_000_000 })
    return fixture.tail.liveBytes / CHUNK_BYTES_MAX
  })
  assert.deepEqual(chunks, [1, 2, 3, 4, 5, 6, 7, 8, 9, 2, 2])
})

test('a stalled reader pins only the memory of its own response', async () => {
  const fixture = new LogFixture({ tailBytesMax: 8 * CHUNK_BYTES_MAX })
  const log = await fixture.open()
  const stopped = { offset: 0, maxOffset: 1, maxBytes: 1, minOneBatch: true }
  fixture.append(log, { valueBytes: 300_000 })
  const lease = log.read(stopped) as ReadLease
  const held = Buffer.from(lease.parts[0]!)
  for (let i = 0; i < 30; i++) {
    fixture.append(log, { valueBytes: 300_000 })
    await fixture.finished(log.whenWritten())
  }
  assert.ok(fixture.tail.liveBytes <= 8 * CHUNK_BYTES_MAX, `${fixture.tail.liveBytes} bytes are held`)
  assert.deepEqual(lease.parts[0], held)
  lease.release()
  assert.equal(fixture.tail.lentBytes, 0)
  log.verify()
})

test('stalled readers pin at most half of the memory budget, regardless of their number and their response sizes', async () => {
  const fixture = new LogFixture({ tailBytesMax: 8 * CHUNK_BYTES_MAX })
  const log = await fixture.open()
  const leases: { lease: ReadLease; held: Buffer }[] = []
  for (let i = 0; i < 20; i++) {
    const offset = fixture.append(log, { valueBytes: 10 })
    const reading = log.read({ offset, maxOffset: offset + 1, maxBytes: 1, minOneBatch: true })
    const lease = await fixture.finished(Promise.resolve(reading))
    leases.push({ lease, held: Buffer.from(lease.parts[0]!) })
    for (let j = 0; j < 4; j++) fixture.append(log, { valueBytes: 300_000 })
    await fixture.finished(log.whenWritten())
  }
  assert.ok(fixture.tail.lentBytes < 5 * CHUNK_BYTES_MAX, `readers hold ${fixture.tail.lentBytes} bytes`)
  assert.ok(fixture.tail.liveBytes <= 8 * CHUNK_BYTES_MAX, `${fixture.tail.liveBytes} bytes are held`)
  for (const { lease, held } of leases) {
    assert.deepEqual(lease.parts[0], held)
    lease.release()
  }
  assert.equal(fixture.tail.lentBytes, 0)
})

test('the number of open sealed segments stays within the limit', async () => {
  const fixture = new LogFixture({ settings: { segmentBytes: 200 }, tailBytesMax: CHUNK_BYTES_MIN })
  const log = await fixture.open()
  for (let i = 0; i < 400; i++) fixture.append(log)
  await fixture.finished(log.whenSynced())
  const again = await fixture.finished(fixture.open({ recoveryPoint: 400 }))
  for (let offset = 0; offset < 390; offset += 7) {
    const lease = await again.read({ offset, maxOffset: 400, maxBytes: 100, minOneBatch: true })
    lease.release()
    assert.ok(fixture.openSegments.fileCount <= 2)
  }
})

test('released cache chunks are reused, and the pool shrinks when it is idle', () => {
  const budget = new TailBudget(16 * CHUNK_BYTES_MAX)
  const takeAll = () => Array.from({ length: 16 }, () => budget.take(CHUNK_BYTES_MAX))
  const first = takeAll()
  for (const chunk of first) budget.give(chunk)
  const second = takeAll()
  assert.ok(second.every((chunk) => first.includes(chunk)))
  for (const chunk of second) budget.give(chunk)
  budget.giveBackIdle()
  assert.equal(budget.pooledBytes, 16 * CHUNK_BYTES_MAX, 'the pooled memory was used since the last call')
  budget.giveBackIdle()
  assert.equal(budget.pooledBytes, 2 * CHUNK_BYTES_MAX)
})

test('frees idle pooled memory even while part of the pool is in constant use', () => {
  const budget = new TailBudget(16 * CHUNK_BYTES_MAX)
  const chunks = Array.from({ length: 16 }, () => budget.take(CHUNK_BYTES_MAX))
  for (const chunk of chunks) budget.give(chunk)
  for (let tick = 0; tick < 3; tick++) {
    const used = [1, 2, 3].map(() => budget.take(CHUNK_BYTES_MAX))
    for (const chunk of used) budget.give(chunk)
    budget.giveBackIdle()
  }
  assert.equal(budget.pooledBytes, 3 * CHUNK_BYTES_MAX)
})

test('allocating a small chunk at the memory limit frees only one pooled chunk', () => {
  const budget = new TailBudget(16 * CHUNK_BYTES_MAX)
  const chunks = Array.from({ length: 16 }, () => budget.take(CHUNK_BYTES_MAX))
  for (const chunk of chunks) budget.give(chunk)
  budget.take(CHUNK_BYTES_MIN)
  assert.equal(budget.pooledBytes, 15 * CHUNK_BYTES_MAX)
})

test('the cost of eviction does not grow with the number of empty tail caches', async () => {
  const budget = new TailBudget(4 * CHUNK_BYTES_MIN)
  let evictCalls = 0
  for (let i = 0; i < 1000; i++) {
    const tail = oneChunkTail(budget, () => evictCalls++)
    budget.touch(tail)
    budget.take(CHUNK_BYTES_MIN)
  }
  assert.ok(evictCalls <= 1000, `eviction visited ${evictCalls} tails for 1,000 chunks`)
  assert.ok(budget.liveBytes <= 4 * CHUNK_BYTES_MIN)
})

test('an allocation does not scan all tail caches when nothing can be evicted', async () => {
  const budget = new TailBudget(CHUNK_BYTES_MIN)
  let evictCalls = 0
  for (let i = 0; i < 1000; i++) budget.touch(unevictableTail(() => evictCalls++))
  for (let i = 0; i < 10; i++) budget.take(CHUNK_BYTES_MIN)
  assert.ok(evictCalls <= 1000, `eviction visited ${evictCalls} tails for 10 chunks`)
})

test('a tail cache remains evictable after an append evicts its only chunk', async () => {
  const fixture = new LogFixture({ tailBytesMax: CHUNK_BYTES_MIN })
  const [first, second] = [await fixture.open(), await fixture.open({ directory: OTHER })]
  for (let i = 0; i < 2; i++) {
    fixture.append(first, { valueBytes: 3000 })
    await fixture.finished(first.whenWritten())
  }
  fixture.append(second, { valueBytes: 3000 })
  await fixture.finished(second.whenWritten())
  assert.ok(fixture.tail.liveBytes <= CHUNK_BYTES_MIN, `${fixture.tail.liveBytes} bytes are held`)
})

function oneChunkTail(budget: TailBudget, onEvict: () => void): BudgetedTail {
  const tail: BudgetedTail = {
    older: null,
    newer: null,
    recent: false,
    evictOldest: () => {
      onEvict()
      budget.remove(tail)
      budget.give(new TailChunk(CHUNK_BYTES_MIN))
      return true
    },
  }
  return tail
}

function unevictableTail(onEvict: () => void): BudgetedTail {
  const evictOldest = () => {
    onEvict()
    return false
  }
  return { older: null, newer: null, recent: false, evictOldest }
}

test('chunks that are not returned to the pool are freed immediately', () => {
  const budget = new TailBudget(4 * CHUNK_BYTES_MAX)
  const [large, idle] = [budget.take(2 * CHUNK_BYTES_MAX), budget.take(CHUNK_BYTES_MAX)]
  budget.give(large)
  budget.give(idle)
  assert.deepEqual([large.buffer.length, idle.buffer.length], [0, CHUNK_BYTES_MAX])
  budget.giveBackIdle()
  budget.giveBackIdle()
  assert.equal(idle.buffer.length, 0)
})
