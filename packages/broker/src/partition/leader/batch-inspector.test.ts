import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteBudget, seededRandom } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { JobError, type Threads } from '@ottla/base/threads'
import { CODECS, type Codec, sealCrc } from '@ottla/protocol/records'
import { manyHeaders, manyRecords, PIECES } from '@ottla/protocol/testing/many-pieces.ts'
import { batchOf, NOW_MS } from '../../testing/broker-fixture.ts'
import { memoryInspector } from '../../testing/memory-inspector.ts'
import type { BatchInspectorOptions, InspectedCopy } from './batch-inspector.ts'
import { type AppendRules, type Inspection, inspectBatch } from './batch-validation.ts'

const leaderWith = (append: AppendRules) => ({ rules: { append } })

const RULES: AppendRules = {
  maxMessageBytes: 1_048_588,
  maxDecompressedMessageBytes: 2_147_483_639,
  segmentBytes: 1_073_741_824,
  compacted: false,
  timestampType: 'CreateTime',
  timestampBeforeMaxMs: 3_600_000,
  timestampAfterMaxMs: 3_600_000,
  compression: 'producer',
  compressionLevel: undefined,
}

const INSPECTED = { kind: 'inspected', rewritten: null, maxTimestamp: NOW_MS }

function open(options: Partial<BatchInspectorOptions> = {}) {
  const time = new FakeTime({ wallMs: NOW_MS })
  const frames = new ByteBudget('request frames', 1000)
  const inspector = memoryInspector(time, options)
  const requester = {
    memory: frames,
    chargedMs: 0,
    charge(ms: number) {
      this.chargedMs += ms
    },
  }
  return { time, frames, inspector, requester, begin: () => inspector.begin(requester) }
}

function whole(buffer: Buffer) {
  return { buffer, at: 0, end: buffer.length }
}

function zeros(codec: Codec, bytes: number) {
  return whole(batchOf({ codec, records: [{ value: Buffer.alloc(bytes) }] }))
}

function later(inspection: unknown): Promise<InspectedCopy> {
  assert.ok(inspection instanceof Promise, 'The batch is passed to the worker thread')
  return inspection
}

test('an uncompressed batch of any size is inspected on the event loop, also when the codec time budget is spent', () => {
  const { begin } = open()
  while (!(begin().inspect(zeros('gzip', 100_000), leaderWith(RULES)) instanceof Promise));
  assert.deepEqual(begin().inspect(zeros('none', 1_000_000), leaderWith(RULES)), INSPECTED)
})

for (const [name, pieces] of Object.entries(PIECES)) {
  test(`${name}: a few are inspected on the event loop, and many in the worker thread, which charges the quota`, async () => {
    const { time, begin, requester } = open()
    const [few, many] = [pieces.batchOf(3), pieces.batchOf(pieces.many)]
    assert.equal((begin().inspect(whole(few), leaderWith(RULES)) as Inspection).kind, 'inspected')
    const { inspection } = await time.until(later(begin().inspect(whole(many), leaderWith(RULES))))
    assert.equal(inspection.kind, 'inspected')
    assert.ok(requester.chargedMs > (name.includes('gzip') ? 0 : 4), `${requester.chargedMs} ms`)
  })
}

test('the batches of one event loop iteration share a budget of steps, which plain records do not use', async () => {
  const { time, begin } = open()
  const [costly, plain] = [whole(manyHeaders(50_000)), whole(manyRecords(8_000))]
  const results = [costly, costly, costly, costly, plain].map((batch) => begin().inspect(batch, leaderWith(RULES)))
  assert.deepEqual(
    results.map((result) => result instanceof Promise),
    [false, false, false, true, false],
  )
  await time.until(later(results[3]))
  assert.ok(!(begin().inspect(costly, leaderWith(RULES)) instanceof Promise))
})

test('a batch that takes longer than estimated uses up the codec time budget', () => {
  const clock = { nowMs: 0, wallMs: () => NOW_MS, monotonicMs: () => (clock.nowMs += 10) }
  const { begin } = open({ clock })
  const results = [1, 2].map(() => begin().inspect(zeros('gzip', 100), leaderWith(RULES)))
  assert.deepEqual(
    results.map((result) => result instanceof Promise),
    [false, true],
  )
})

for (const codec of CODECS.slice(1)) {
  test(`${codec}: inspects a small batch inline, and a batch that decompresses to megabytes in the worker thread`, async () => {
    const { time, begin, requester } = open()
    assert.deepEqual(begin().inspect(zeros(codec, 10_000), leaderWith(RULES)), INSPECTED)
    assert.equal(requester.chargedMs, 0)
    const large = zeros(codec, 5_000_000)
    const sent = Buffer.from(large.buffer)
    const waiting = later(begin().inspect(large, leaderWith(RULES)))
    // The connection reads its next request into this buffer.
    large.buffer.fill(0)
    assert.deepEqual(await time.until(waiting), { ...whole(sent), inspection: INSPECTED })
    assert.ok(requester.chargedMs > 0)
  })
}

test('the worker returns the same result as the event loop, for valid and invalid batches and all codecs', async () => {
  const { time, begin } = open()
  const random = seededRandom('inspections')
  const kinds = new Set<string>()
  for (let i = 0; i < 30; i++) {
    const value = Buffer.concat([random.bytes(random.below(100)), Buffer.alloc(4_100_000)])
    const records = [{ value, timestampMs: NOW_MS + random.below(5_000_000) }, { key: random.below(2) ? 'k' : null }]
    const buffer = batchOf({ codec: CODECS[1 + random.below(4)]!, records })
    if (random.below(5) === 0) {
      buffer[buffer.length - 1 - random.below(20)]! ^= 0xff
      if (random.below(2) === 0) sealCrc(buffer, 0)
    }
    const compression = random.below(2) === 0 ? 'producer' : CODECS[random.below(5)]!
    const rules: AppendRules = { ...RULES, maxMessageBytes: 5_000_000, compression, compacted: random.below(4) === 0 }
    const expected = inspectBatch({ ...whole(buffer), nowMs: NOW_MS }, rules)
    const result = begin().inspect(whole(buffer), leaderWith(rules))
    assert.deepEqual(result instanceof Promise ? (await time.until(result)).inspection : result, expected, `batch ${i}`)
    kinds.add(expected.kind === 'rejected' ? expected.error : `rewritten: ${expected.rewritten !== null}`)
  }
  assert.equal(kinds.size, 5, [...kinds].join())
})

test('offloads a batch that needs compression to the worker thread, unless the batch is tiny', () => {
  const leader = leaderWith({ ...RULES, compression: 'gzip' })
  const { begin } = open()
  assert.ok(!(begin().inspect(zeros('none', 1000), leader) instanceof Promise))
  assert.ok(begin().inspect(zeros('none', 100_000), leader) instanceof Promise)
})

test('offloads small batches to the worker thread once the event loop iteration’s codec time budget is spent', async () => {
  const { time, begin } = open()
  const batch = zeros('gzip', 100_000)
  const results = Array.from({ length: 100 }, () => begin().inspect(batch, leaderWith(RULES)))
  const atOnce = results.findIndex((result) => result instanceof Promise)
  assert.ok(atOnce > 10 && atOnce < 50, `${atOnce} batches`)
  await time.until(Promise.all(results.slice(atOnce).map(later)))
  assert.ok(!(begin().inspect(batch, leaderWith(RULES)) instanceof Promise))
})

test('an offloaded batch delays later batches of the request only if they are for the same partition', async () => {
  const { time, begin } = open()
  const [request, leader] = [begin(), leaderWith(RULES)]
  const order: string[] = []
  const first = later(request.inspect(zeros('zstd', 5_000_000), leader)).then(() => order.push('first'))
  const second = later(request.inspect(zeros('none', 10), leader)).then(() => order.push('second'))
  assert.deepEqual(request.inspect(zeros('none', 10), leaderWith(RULES)), INSPECTED)
  await time.until(Promise.all([first, second]))
  assert.deepEqual(order, ['first', 'second'])
})

test('requests share the worker fairly, and their copied batches are charged to the request memory', async () => {
  const { time, begin, frames } = open()
  const [long, short] = [zeros('zstd', 12_000_000), zeros('zstd', 5_000_000)]
  const order: string[] = []
  const request = begin()
  const waiting = [1, 2, 3].map(() => later(request.inspect(long, leaderWith(RULES))).then(() => order.push('long')))
  waiting.push(later(begin().inspect(short, leaderWith(RULES))).then(() => order.push('short')))
  assert.equal(frames.usedBytes, 3 * long.end + short.end)
  await time.until(Promise.all(waiting))
  assert.deepEqual([order, frames.usedBytes], [['long', 'short', 'long', 'long'], 0])
})

test('the decompression limit of a request applies across all its worker jobs', async () => {
  const { time, begin } = open()
  const [request, batch] = [begin(), zeros('zstd', 60 * 1024 * 1024)]
  const waiting = Array.from({ length: 10 }, () => later(request.inspect(batch, leaderWith(RULES))))
  const kinds = (await time.until(Promise.all(waiting))).map(({ inspection }) => inspection.kind)
  assert.deepEqual(kinds, [...Array(8).fill('inspected'), 'rejected', 'rejected'])
})

test('inspecting batches with a corrupt trailer is charged to the quota, and does not starve other requests', async () => {
  const { time, begin, requester } = open()
  const corrupt = zeros('gzip', 5_000_000)
  corrupt.buffer[corrupt.end - 6]! ^= 0xff
  sealCrc(corrupt.buffer, 0)
  const order: string[] = []
  const request = begin()
  const waiting = [request, request, begin()].map((each) =>
    later(each.inspect(corrupt, leaderWith(RULES))).then(() => order.push(each === request ? 'first' : 'second')),
  )
  await time.until(Promise.all(waiting))
  assert.deepEqual(order, ['first', 'second', 'first'])
  assert.ok(requester.chargedMs >= 3 * 15, `${requester.chargedMs} ms`)
})

test('if the worker fails, inspects batches on the event loop, logs the failure once, and retries the worker later', async () => {
  let runs = 0
  const threads: Threads = {
    run: () => Promise.reject(new JobError(`Thread ${++runs} has ended`, { code: null })),
    [Symbol.asyncDispose]: async () => {},
  }
  const logger = new MemoryLogger()
  const { time, begin } = open({ threads, logger })
  const inspect = async () => {
    const { inspection } = await time.until(later(begin().inspect(zeros('lz4', 5_000_000), leaderWith(RULES))))
    assert.equal(inspection.kind, 'inspected')
  }
  await inspect()
  await inspect()
  assert.deepEqual([runs, logger.lines.length], [1, 1])
  await time.run(60_000)
  await inspect()
  assert.equal(runs, 2)
})

test('fails queued batches on shutdown, so that producers retry on another leader', async () => {
  const logger = new MemoryLogger()
  const { time, begin, inspector, frames } = open({ logger })
  const waiting = later(begin().inspect(zeros('lz4', 5_000_000), leaderWith(RULES)))
  await time.until(inspector[Symbol.asyncDispose]())
  const { inspection } = await time.until(waiting)
  assert.equal(inspection.kind === 'rejected' && inspection.error, 'NOT_LEADER_OR_FOLLOWER')
  assert.deepEqual([frames.usedBytes, logger.lines], [0, []])
})

const VALIDATED = leaderWith({ ...RULES, schemas: { topic: 't', key: null, value: 'TopicNameStrategy' } })
const withId = (id: number) => whole(batchOf({ records: [{ value: Buffer.from([0, 0, 0, 0, id]) }] }))

test('a batch with a cached schema id does not overtake a batch that is waiting for the schema registry', async () => {
  const unavailable = Promise.reject(new Error('unavailable'))
  unavailable.catch(() => {})
  const { time, begin } = open({ schemaIds: { check: ({ id }) => (id === 1 ? null : unavailable) } })
  assert.equal((begin().inspect(withId(1), VALIDATED) as Inspection).kind, 'inspected')
  const request = begin()
  const waiting = [2, 1].map((id) => later(request.inspect(withId(id), VALIDATED)))
  const results = (await time.until(Promise.all(waiting))).map(({ inspection }) => inspection)
  assert.deepEqual(
    results.map((one) => (one.kind === 'rejected' ? one.error : one.kind)),
    ['KAFKA_STORAGE_ERROR', 'inspected'],
  )
})

test('a broker without a schema registry rejects batches for a topic that requires schema ids', async () => {
  const { time, begin } = open()
  const { inspection } = await time.until(later(begin().inspect(withId(1), VALIDATED)))
  assert.equal(inspection.kind === 'rejected' && inspection.error, 'POLICY_VIOLATION')
})
