import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ObjectStoreError } from '@ottla/base/objects'
import { DAY_MS } from '@ottla/base/time'
import { FakeRegistry } from '@ottla/client/testing/fake-registry.ts'
import { intercepted, range } from '../testing/lake.ts'
import { encoderOf } from '../testing/record-fixture.ts'
import { SyncFixture } from '../testing/sync-fixture.ts'
import { syncStatusOf } from './sync-status.ts'

const numbered = (from: number, to: number) => range(from, to).map((n) => ({ n }))
const bigints = (from: number, to: number) => range(from, to).map(BigInt)

function avroIn(registry: FakeRegistry, type = 'int') {
  const schema = { type: 'record', name: 'R', fields: [{ name: 'n', type }] }
  return encoderOf(registry, { subject: 't-value', type: 'AVRO', schema })
}

test('cycles that end by the commit interval copy each record once', async () => {
  await using fixture = await SyncFixture.start({ partitions: 2 })
  for (const n of range(0, 8)) fixture.partitions[n % 2]!.append([{ n }])
  fixture.onFetch = () => fixture.cluster.time.sleep(60)
  const { commits, rows, lag } = await fixture.sync({ commitIntervalMs: 100 })
  assert.ok(commits > 1)
  assert.deepEqual([rows, lag, (await fixture.column('n')).sort()], [8, 0, bigints(0, 8)])
})

test('a cycle that another writer overtakes commits nothing, and the next one continues after that writer', async () => {
  await using fixture = await SyncFixture.start()
  fixture.log.append(numbered(0, 2))
  const slow = await fixture.topicSync({ endsCaughtUp: false })
  await using other = await fixture.cluster.open()
  const racer = await fixture.topicSync({ client: other })
  fixture.onFetch = async () => {
    fixture.onFetch = () => true
    await racer.runCycle(1)
    fixture.log.append(numbered(2, 3))
  }
  assert.deepEqual([await fixture.until(slow.runCycle(1)), slow.progress.conflicts, slow.progress.rows], [false, 1, 0])
  assert.equal(await fixture.until(slow.runCycle(1)), true)
  assert.deepEqual(await fixture.column('n'), bigints(0, 3))
})

test('a stopping process commits what it has read', async () => {
  await using fixture = await SyncFixture.start()
  for (const n of range(0, 3)) fixture.log.append([{ n }])
  let fetches = 0
  fixture.onFetch = async () => {
    if (++fetches < 3) return true
    await fixture.cluster.time.sleep(10)
    fixture.stopping.abort(new Error('Interrupted'))
    return false
  }
  assert.deepEqual([(await fixture.sync()).lag, await fixture.column('n')], [1, bigints(0, 2)])
})

test('a run that ends stops before an open transaction, and at the ends that it found first', async () => {
  await using fixture = await SyncFixture.start()
  for (const n of range(0, 3)) fixture.log.append([{ n }])
  fixture.log.lastStableOffset = 2
  fixture.onFetch = async () => {
    fixture.log.lastStableOffset = null
    await fixture.cluster.time.sleep(200)
  }
  await fixture.sync({ commitIntervalMs: 100 })
  assert.deepEqual(await fixture.column('n'), bigints(0, 2))
  assert.ok(fixture.events().includes('table.held-back'))
})

test('deleted records stop the table until they are skipped, and the status says so', async () => {
  await using fixture = await SyncFixture.start()
  await fixture.commit(numbered(0, 1))
  fixture.log.append(numbered(1, 4))
  fixture.log.start = 3
  await assert.rejects(fixture.sync(), /Offsets 1 to 2 .* were deleted/)
  const status = (await (await fixture.lake.tables()).status('orders'))!
  const { lag, problem } = await fixture.until(syncStatusOf(status, await fixture.options()))
  assert.deepEqual([lag, /--skip-lost/.test(problem!)], [1, true])
  await fixture.sync({ skipsLost: true })
  assert.deepEqual(await fixture.column('n'), [0n, 3n])
})

test('a new leader stops the table only if it lacks records that the table has', async () => {
  for (const [epochEnd, failure] of [
    [2, /^undefined$/],
    [1, /truncated to offset 1/],
  ] as const) {
    await using fixture = await SyncFixture.start()
    await fixture.commit(numbered(0, 2))
    Object.assign(fixture.log, { leaderEpoch: 1, epochEnd })
    assert.match(String(await fixture.commit(numbered(2, 3)).catch(String)), failure)
    assert.equal((await fixture.rows()).length, epochEnd === 2 ? 3 : 2)
  }
})

test('a wrong registry or format stops the table and rejects nothing, until it is corrected', async () => {
  const colliding = new FakeRegistry()
  avroIn(colliding, 'boolean')
  const cases = [
    { isNew: true, registry: new FakeRegistry(), problem: /cannot decode the records of "t"/ },
    { isNew: false, registry: new FakeRegistry(), problem: /cannot decode the records of "t"/ },
    { isNew: false, registry: colliding, problem: /has another schema ids\/1/ },
    { isNew: true, format: 'json', problem: /Omit --format/ },
    { isNew: false, format: 'json', problem: /Omit --format/ },
  ] as const
  for (const { isNew, problem, ...wrong } of cases) {
    await using fixture = await SyncFixture.start()
    const right = fixture.registry
    const encode = avroIn(right)
    if (!isNew) await fixture.commit([encode({ n: 0 })])
    fixture.log.append([null, encode({ n: 0 })])
    if ('registry' in wrong) fixture.registry = wrong.registry
    await assert.rejects(fixture.sync('format' in wrong ? { format: wrong.format } : {}), problem)
    fixture.registry = right
    assert.deepEqual([(await fixture.sync()).rows, await fixture.rows('orders_rejected')], [2, []])
  }
})

test('a forgotten --format stops a table of text', async () => {
  await using fixture = await SyncFixture.start()
  fixture.log.append(['one'])
  await fixture.sync({ format: 'text' })
  await assert.rejects(fixture.commit(['two']), /Pass --format text as before/)
  await fixture.sync({ format: 'text' })
  assert.deepEqual(await fixture.column('_value'), ['one', 'two'])
})

test('a table of text may continue with bytes, because they fill its column', async () => {
  await using fixture = await SyncFixture.start()
  for (const format of ['text', 'bytes'] as const) {
    fixture.log.append([format])
    await fixture.sync({ format })
  }
  assert.deepEqual(await fixture.column('_value'), ['text', 'bytes'])
})

test('a stated type of the whole value stops no format that fills it', async () => {
  for (const format of ['auto', 'bytes'] as const) {
    await using fixture = await SyncFixture.start()
    const encode = encoderOf(fixture.registry, { subject: 't-value', type: 'AVRO', schema: { type: 'string' } })
    for (const value of [encode('a'), 'stray', encode('b')]) {
      fixture.log.append([value])
      await fixture.sync({ format, columns: ['_value=string'] })
    }
    assert.equal((await fixture.column('_value')).filter(Boolean).length, format === 'auto' ? 2 : 3)
  }
})

test('a stray record stops no table, with or without a registry', async () => {
  for (const hasSchema of [true, false]) {
    await using fixture = await SyncFixture.start()
    await fixture.commit(
      [hasSchema ? avroIn(fixture.registry)({ n: 1 }) : { n: 1 }],
      [Buffer.of(0, 0, 0, 0, 9, 1)],
      ['text'],
    )
    assert.equal((await fixture.rows('orders_rejected')).length, 2)
  }
})

test('a registry that has replaced the first one is accepted once, and is then remembered', async () => {
  await using fixture = await SyncFixture.start()
  await fixture.commit([avroIn(fixture.registry)({ n: 1 })])
  fixture.registry = new FakeRegistry()
  const encode = avroIn(fixture.registry, 'long')
  await assert.rejects(fixture.commit([encode({ n: 2n })]), /--skip-decoding-check/)
  await fixture.sync({ skipsDecodingCheck: true })
  await fixture.commit([encode({ n: 3n })])
  assert.deepEqual(await fixture.column('n'), bigints(1, 4))
})

test('a cycle commits only if there is something new, and reports its progress', async () => {
  await using fixture = await SyncFixture.start()
  const reports: number[][] = []
  const sync = await fixture.topicSync({ endsCaughtUp: false, onProgress: (...report) => reports.push(report) })
  const cycle = async () => {
    await fixture.cluster.time.run(1_000)
    const beganMs = fixture.cluster.time.wallMs()
    const isCaughtUp = await fixture.until(sync.runCycle(1))
    const { commits, rows, rejected, lag, caughtUpMs } = sync.progress
    return [isCaughtUp, caughtUpMs === beganMs, commits, rows, rejected, lag]
  }
  assert.deepEqual([await cycle(), await cycle()], Array(2).fill([true, true, 1, 0, 0, 0]))
  for (const commits of [2, 3]) {
    fixture.log.append(['{"n":1}', '{"n":2}', 'text'])
    assert.deepEqual(await cycle(), [true, true, commits, 2 * (commits - 1), commits - 1, 0])
  }
  assert.deepEqual(reports, [
    [0, 0],
    [3, 18],
    [3, 18],
  ])
  assert.deepEqual(fixture.events(), [
    'table.committed',
    'table.committed',
    'table.evolved',
    'table.rejected',
    'table.committed',
    'table.rejected',
  ])
  assert.ok(fixture.logger.lines.every(({ fields }) => fields['table'] === 'orders'))
})

test('a cycle that reads nothing fails, and one that reads a part commits it without catching up', async () => {
  await using fixture = await SyncFixture.start()
  for (const n of range(0, 2)) fixture.log.append([{ n }])
  const sync = await fixture.topicSync({ commitIntervalMs: 1_000 })
  let fetches = 0
  fixture.onFetch = () => ++fetches === 1
  assert.equal(await fixture.until(sync.runCycle(1)), false)
  await assert.rejects(fixture.until(sync.runCycle(1)), /no broker has sent/)
  const { commits, lag, caughtUpMs } = sync.progress
  assert.deepEqual([commits, lag, caughtUpMs], [1, 1, 0])
})

test('a loss is skipped with a commit and a warning, even if no record follows it', async () => {
  await using fixture = await SyncFixture.start()
  await fixture.commit(numbered(0, 1))
  fixture.log.append(numbered(1, 3))
  fixture.log.start = 3
  await assert.rejects(fixture.sync(), { failure: 'unusable' })
  assert.equal(fixture.events().includes('table.skipped'), false)
  await fixture.sync({ skipsLost: true })
  assert.deepEqual([fixture.events().at(-1), (await fixture.sync()).commits], ['table.skipped', 0])
})

test('a truncation during a cycle is noticed before its commit', async () => {
  await using fixture = await SyncFixture.start()
  await fixture.commit(numbered(0, 2))
  fixture.onFetch = async () => {
    fixture.onFetch = () => true
    Object.assign(fixture.log, { leaderEpoch: 1, epochEnd: 1 })
    await fixture.client.metadata.refresh()
  }
  await assert.rejects(fixture.commit(numbered(2, 3)), { failure: 'unusable', message: /truncated to offset 1/ })
  assert.equal((await fixture.rows()).length, 2)
})

test('only a table without columns advises another format, and a companion is announced', async () => {
  await using fixture = await SyncFixture.start()
  await fixture.commit(['text'], [{ n: 1 }], ['text'], [{ l: [1] }], [{ l: [0.5] }])
  const warnings = fixture.logger.lines.filter(({ level }) => level === 'warn')
  assert.deepEqual(
    warnings.map(({ fields, message }) => [fields['event'], message.includes('--format')]),
    [
      ['table.rejected', true],
      ['table.rejected', false],
      ['table.companion-added', false],
    ],
  )
})

test('maintenance runs after each commit and every five minutes, and its failure stops nothing', async () => {
  await using fixture = await SyncFixture.start()
  const { time } = fixture.cluster
  let onRequest = (): void => {}
  const store = intercepted(fixture.lake.store, async (call) => {
    onRequest()
    return await call()
  })
  const sync = await fixture.topicSync({ tables: await fixture.lake.tables({ store }), endsCaughtUp: false })
  const failuresAfter = async (delayMs: number, meanwhile = () => {}): Promise<number> => {
    time.stall(delayMs)
    onRequest = () => {
      meanwhile()
      throw new ObjectStoreError('Down', 'unavailable')
    }
    await sync.maintain()
    onRequest = () => {}
    return sync.progress.maintenanceFailures
  }
  assert.equal(await failuresAfter(0), 0)
  await fixture.until(sync.runCycle(1))
  assert.equal(await failuresAfter(0), 1)
  fixture.log.append([{ n: 1 }])
  await fixture.until(sync.runCycle(1))
  assert.deepEqual([await failuresAfter(0), await failuresAfter(299_999), await failuresAfter(1)], [2, 2, 3])
  assert.equal(await failuresAfter(300_000, () => fixture.stopping.abort()), 3)
  assert.equal(fixture.events().filter((event) => event === 'table.maintenance-failed').length, 3)
})

test('maintenance is logged only if it has merged files', async () => {
  await using fixture = await SyncFixture.start()
  await fixture.commit(...range(0, 10).map((n) => [{ n }]))
  assert.equal(fixture.events().filter((event) => event === 'table.maintained').length, 1)
  assert.equal(fixture.events().at(-1), 'table.maintained')
})

test('a cycle ends after the block that reaches 500 files', async () => {
  await using fixture = await SyncFixture.start()
  for (const day of range(0, 501)) fixture.log.append([Buffer.alloc(0)], { timestampMs: day * DAY_MS })
  const sync = await fixture.topicSync({ format: 'bytes' })
  assert.deepEqual([await fixture.until(sync.runCycle(100_000)), sync.progress.rows], [false, 500])
})

test('the status of a table that cannot follow its topic has no lag, and says why', async () => {
  await using fixture = await SyncFixture.start()
  await fixture.commit(numbered(0, 2))
  const stored = (await (await fixture.lake.tables()).status('orders'))!
  const statusOf = async (more: object) => {
    const { lag, problem } = await fixture.until(syncStatusOf({ ...stored, ...more }, await fixture.options()))
    return `${lag} ${problem}`
  }
  assert.equal(await statusOf({}), '0 null')
  assert.match(await statusOf({ topicId: 'earlier' }), /^null .*was recreated/)
  assert.match(await statusOf({ topic: 'typo' }), /^null .*typo/)
  assert.equal(await statusOf({ topic: 'typo', problem: 'its own' }), 'null its own')
  fixture.stopping.abort(new Error('Interrupted'))
  await assert.rejects(statusOf({}), /Interrupted/)
})

test('a stated type that another writer overtakes is a conflict, and is applied in the next cycle', async () => {
  await using fixture = await SyncFixture.start()
  await fixture.commit(numbered(0, 1))
  const rewrites = [() => fixture.lake.rewrite()]
  const store = intercepted(fixture.lake.store, async (call, what) => {
    if (what.startsWith('put orders/data')) await rewrites.pop()?.()
    return await call()
  })
  const { conflicts } = await fixture.sync({ tables: await fixture.lake.tables({ store }), columns: ['n=string'] })
  assert.deepEqual([conflicts, await fixture.column('n')], [1, ['0']])
})
