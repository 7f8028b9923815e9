import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ObjectStoreError } from '@ottla/base/objects'
import { retired } from '../columns/retyping.ts'
import { RETYPE_PROPERTY, SOURCES_PROPERTY, sourcesText, tableColumnsOf } from '../columns/table-columns.ts'
import { currentSchema, currentSnapshot, schemaWith } from '../format/metadata.ts'
import { stateOf } from '../table/table-writer.ts'
import { intercepted, KINDS, range } from '../testing/lake.ts'
import { encoderOf } from '../testing/record-fixture.ts'
import { SyncFixture } from '../testing/sync-fixture.ts'

const of = (...values: unknown[]) => values.map((x) => ({ x }))

for (const kind of KINDS) {
  test(`a column of integers becomes one of all numbers with its first fraction, in a ${kind}`, async () => {
    await using fixture = await SyncFixture.start({ kind })
    await fixture.commit([{ other: true }], of(30), of(12.95, 7))
    assert.deepEqual(await fixture.types(), { other: 'boolean', x: 'double', x_old: 'long' })
    assert.deepEqual(await fixture.column('x'), [undefined, 30, 12.95, 7])
    assert.deepEqual(await fixture.column('x_old'), [undefined, 30n, undefined, undefined])
    const rewrite = (await fixture.lake.metadata()).snapshots.find(
      ({ summary }) => summary!['operation'] === 'overwrite',
    )!
    assert.equal(rewrite.summary!['deleted-data-files'], '1')
  })

  test(`a rollback past a rewrite leaves the earlier values in their column, in a ${kind}`, async () => {
    const cases = [
      [[], 'skip', { x: 'long' }, [30n, 7n]],
      [[], 'replay', { x: 'double', x_old: 'long' }, [30, 0.5, 7]],
      [['x=string'], 'skip', { x: 'long' }, [30n, 7n]],
    ] as const
    for (const [columns, afterRollback, types, values] of cases) {
      await using fixture = await SyncFixture.start({ kind })
      await fixture.commit(of(30))
      const kept = currentSnapshot(await fixture.lake.metadata())!
      fixture.log.append(of(0.5))
      await fixture.sync({ columns: [...columns] })
      await fixture.lake.rollBackTo(kept)
      await fixture.sync({ afterRollback })
      await fixture.commit(of(7))
      assert.deepEqual([await fixture.types(), await fixture.column('x')], [types, values])
    }
  })

  test(`rows that another engine deletes during a rewrite stay deleted, in a ${kind}`, async () => {
    for (const hasDeleteFile of [false, true]) {
      await using fixture = await SyncFixture.start({ kind })
      const { lake } = fixture
      await fixture.commit(of(1), of(2))
      const erasures = [
        () => (hasDeleteFile ? lake.addDeletes(0) : lake.rewrite({ keeps: (entry) => entry.sequence_number > 1 })),
      ]
      const store = intercepted(lake.store, async (call, what) => {
        if (what.startsWith('put orders/data')) await erasures.pop()?.()
        return await call()
      })
      fixture.log.append(of(0.5))
      const { conflicts } = await fixture.sync({ tables: await lake.tables({ store }) })
      // A delete file applies to the path of a data file, so that file must not be replaced.
      assert.deepEqual([conflicts, await fixture.column('x')], [1, hasDeleteFile ? [1n, 2n, undefined] : [2, 0.5]])
    }
  })
}

test('a kill at any write of a rewrite leaves each value in the column once, after the next run', async () => {
  for (let writesMax = 0, isKilled = true; isKilled; writesMax++) {
    await using fixture = await SyncFixture.start()
    await fixture.commit(of(1))
    fixture.log.append(of(2, 0.5))
    let writes = 0
    const store = intercepted(fixture.lake.store, async (call, what) => {
      if (what.startsWith('put')) writes++
      if (writes > writesMax) throw new ObjectStoreError('Killed', 'denied')
      return await call()
    })
    await fixture
      .sync({ tables: await fixture.lake.tables({ store }) })
      .catch((error) => assert.match(error.message, /Killed/))
    isKilled = writes > writesMax
    await fixture.sync()
    assert.deepEqual(await fixture.column('x'), [1, 2, 0.5], `after ${writesMax} writes`)
  }
})

test('two numbers that no one type holds do not retype their column back and forth', async () => {
  await using fixture = await SyncFixture.start()
  const encoded = ([scale, x]: readonly [number, string]) => {
    const fields = [{ name: 'x', type: { type: 'bytes', logicalType: 'decimal', precision: 38, scale } }]
    const schema = { type: 'record', name: 'R', fields }
    return encoderOf(fixture.registry, { subject: 't-value', type: 'AVRO', schema })({ x })
  }
  await fixture.commit([encoded([18, '1'])])
  fixture.log.append([encoded([30, `0.${'3'.repeat(30)}`]), encoded([18, '10000000000'])])
  const sync = await fixture.topicSync()
  assert.deepEqual([await fixture.until(sync.runCycle(1)), await fixture.until(sync.runCycle(1))], [false, true])
  assert.equal((await fixture.rows()).length, 3)
})

test('a record may both add a field and outgrow a column', async () => {
  await using fixture = await SyncFixture.start()
  await fixture.commit(of(1))
  fixture.log.append([{ x: 0.5, added: true }])
  const sync = await fixture.topicSync()
  assert.deepEqual([await fixture.until(sync.runCycle(1)), await fixture.until(sync.runCycle(1))], [false, true])
  assert.deepEqual(await fixture.types(), { x: 'double', x_old: 'long', added: 'boolean' })
})

test('a nested column is retyped too, and so is a decimal that gets a larger scale', async () => {
  await using fixture = await SyncFixture.start()
  await fixture.commit(of({ a: 1, items: [{ price: 2 }, null] }), of({ a: 0.5, items: [{ price: 2.5 }] }))
  assert.deepEqual(await fixture.column('x'), [
    { a: 1, a_old: 1n, items: [{ price: 2, price_old: 2n }, null] },
    { a: 0.5, items: [{ price: 2.5 }] },
  ])
  for (const [scale, d] of [
    [1, '0.1'],
    [2, '0.01'],
  ] as const) {
    const fields = [{ name: 'd', type: { type: 'bytes', logicalType: 'decimal', precision: 4, scale } }]
    const schema = { type: 'record', name: 'R', fields }
    await fixture.commit([encoderOf(fixture.registry, { subject: 't-value', type: 'AVRO', schema })({ d })])
  }
  assert.deepEqual((await fixture.column('d')).slice(2).map(Number), [0.1, 0.01])
})

test('a fraction in a later block of the same cycle retypes the column, and each record is written once', async () => {
  await using fixture = await SyncFixture.start({ partitions: 2 })
  for (const x of range(0, 20)) fixture.partitions[x % 2]!.append(of(x === 15 ? 15.5 : x))
  const sync = await fixture.topicSync()
  // Such a high concurrency leaves a few records for each block.
  while (!(await fixture.until(sync.runCycle(16_000))));
  const values = (await fixture.column('x')) as number[]
  assert.deepEqual(
    values.sort((a, b) => a - b),
    range(0, 20).with(15, 15.5),
  )
})

test('a column that cannot be retyped keeps its values, and gets a companion', async () => {
  const cases: Record<string, (fixture: SyncFixture) => Promise<unknown>> = {
    'a double would round a value': (fixture) => fixture.commit(['{"x":9007199254740993}']),
    'a delete file may apply': (fixture) => fixture.lake.addDeletes(0),
    'the table is sorted by it': ({ lake }) =>
      lake.edit((metadata) => ({
        'sort-orders': [{ 'order-id': 1, fields: [{ 'source-id': currentSchema(metadata).fields[0]!.id }] }],
        'default-sort-order-id': 1,
      })),
    'the table is partitioned by it': ({ lake }) =>
      lake.edit((metadata) => {
        const x = { 'source-id': currentSchema(metadata).fields[0]!.id, 'field-id': 1001, name: 'x' }
        const spec = { 'spec-id': 1, fields: [{ ...x, transform: 'identity' }] }
        return { 'partition-specs': [...metadata['partition-specs'], spec] }
      }),
    'the table is of 0.5.0': async ({ lake }) =>
      (await lake.table()).commit(async () => ({ properties: { [RETYPE_PROPERTY]: null } })),
  }
  for (const [name, prepare] of Object.entries(cases)) {
    await using fixture = await SyncFixture.start()
    await fixture.commit(of(1))
    await prepare(fixture)
    await fixture.commit(of(0.5))
    assert.deepEqual(await fixture.types(), { x: 'long', x_double: 'double' }, name)
  }
})

test('files that cannot be rewritten do not keep a column that they lack from being retyped', async () => {
  await using fixture = await SyncFixture.start()
  await fixture.commit([{ other: 1 }])
  await fixture.lake.addDeletes(0)
  await fixture.commit(of([{ n: 1 }]), of([{ n: 0.5 }]))
  assert.deepEqual(await fixture.types(), { other: 'long', x: '{n: double, n_old: long}[]' })
})

test('no number of values of another type replaces a column, and a stated type gets the rejected ones', async () => {
  await using fixture = await SyncFixture.start()
  await fixture.commit([{ x: 10, y: 'n/a' }], of(...Array(200).fill('')), of(20), Array(200).fill({ y: 1 }))
  assert.deepEqual(await fixture.types(), { x: 'long', y: 'string' })
  assert.match(fixture.logger.lines.findLast(({ level }) => level === 'warn')!.message, /--column and --retry-rejected/)
  await fixture.sync({ columns: ['x=long', 'y=long'], retriesRejected: true })
  assert.deepEqual(
    [(await fixture.column('x')).filter(Boolean), (await fixture.column('y')).filter(Boolean)],
    [[10n, 20n], Array(200).fill(1n)],
  )
  assert.equal((await fixture.rows('orders_rejected')).length, 200)
  const { summary } = currentSnapshot(await fixture.lake.metadata('orders_rejected'))!
  assert.partialDeepStrictEqual(summary, { operation: 'overwrite', 'deleted-records': '400', 'total-records': '200' })
})

test('a stated type collects the values of the columns that 0.6.0 has displaced, once', async () => {
  for (const [column, values] of [
    ['x=double', [1, 0.5, 7, 9]],
    ['x=string', ['1', '0.5', '7', '9']],
  ] as const) {
    await using fixture = await SyncFixture.start()
    await fixture.commit([{ x: 1, x_old_9: 5 }], of(0.5))
    await (await fixture.lake.table()).commit(async (base) => {
      const { columns } = retired(tableColumnsOf(stateOf(base)), [currentSchema(base).fields[0]!])
      return {
        schema: schemaWith(base, columns.schema.fields),
        properties: { [SOURCES_PROPERTY]: sourcesText(columns) },
      }
    })
    await fixture.commit(of('7'), of(9))
    await fixture.sync({ columns: [column], retriesRejected: true })
    assert.deepEqual(await fixture.column('x'), values)
    const { snapshots } = await fixture.lake.metadata()
    await fixture.sync({ columns: [column] })
    assert.equal((await fixture.lake.metadata()).snapshots.length, snapshots.length)
  }
})

test('text has one spelling for a value, whether it was copied or written later', async () => {
  const decimal = (scale: number) => ({ type: 'bytes', logicalType: 'decimal', precision: 9, scale })
  const instant = (unit: string) => ({ type: 'long', logicalType: `timestamp-${unit}` })
  const cases = [
    [{ type: 'int', logicalType: 'time-millis' }, 'x=time', [43_200_500], ['12:00:00.500000']],
    [instant('millis'), null, [500], ['1970-01-01T00:00:00.500000Z']],
    [
      instant('nanos'),
      null,
      [1_000, 1, 2_000],
      ['000001Z', '000000001Z', '000002Z'].map((end) => `1970-01-01T00:00:00.${end}`),
    ],
    [decimal(1), 'x=decimal(9,3)', ['1.5'], ['1.500']],
    [null, 'x=decimal(9,2)', [30], ['30.00']],
  ] as const
  for (const [type, first, values, texts] of cases) {
    await using fixture = await SyncFixture.start()
    const schema = { type: 'record', name: 'R', fields: [{ name: 'x', type }] }
    const encode = type && encoderOf(fixture.registry, { subject: 't-value', type: 'AVRO', schema })
    const records = of(...values).map((record) => encode?.(record) ?? record)
    if (first !== null) await fixture.sync({ columns: [first] })
    await fixture.commit(...records.map((record) => [record]))
    await fixture.sync({ columns: ['x=string'] })
    await fixture.commit(records)
    assert.deepEqual(await fixture.column('x'), [...texts, ...texts])
  }
})

test('a fraction among many rejected strings still retypes its column', async () => {
  await using fixture = await SyncFixture.start()
  await fixture.commit(of(1), of(...Array(20).fill(''), 0.5))
  assert.deepEqual([await fixture.column('x'), (await fixture.rows('orders_rejected')).length], [[1, 0.5], 20])
})

test('a format that would leave the columns NULL stops the sync and a retry, and no warning recommends one', async () => {
  for (const [own, other] of [
    ['auto', 'text'],
    ['json', 'bytes'],
    ['text', 'auto'],
    ['bytes', 'json'],
    ['bytes', 'text'],
  ] as const) {
    await using fixture = await SyncFixture.start()
    for (const value of [{ total: 1 }, Buffer.of(255)]) {
      fixture.log.append([value])
      await fixture.sync({ format: own })
    }
    const types = await fixture.types()
    fixture.log.append([{ total: 2 }])
    for (const retriesRejected of [false, true])
      await assert.rejects(
        fixture.sync({ format: other, retriesRejected }),
        /Omit --format|Pass --format \w+ as before/,
      )
    await fixture.sync({ format: own })
    assert.deepEqual(await fixture.types(), types)
    assert.ok(!fixture.logger.lines.some(({ message }) => message.includes('--format')))
  }
})

test('a writer whose files have the former column is superseded', async () => {
  await using fixture = await SyncFixture.start()
  await fixture.commit(of(1))
  await using client = await fixture.cluster.open()
  const stating = await fixture.topicSync({ client, columns: ['x=double'] })
  fixture.log.append(of(2))
  fixture.onFetch = async () => {
    fixture.onFetch = () => true
    fixture.log.lastStableOffset = 1
    await stating.runCycle(1)
    fixture.log.lastStableOffset = null
  }
  assert.deepEqual([(await fixture.sync()).conflicts, await fixture.column('x')], [1, [1, 2]])
})

test('a stated type is kept by the table, takes text that spells a value, and gets no companion', async () => {
  await using fixture = await SyncFixture.start()
  const columns = [
    'total=decimal(6,2)',
    'at=timestamptz',
    'zip=string',
    'lines[].price=double',
    'a.tags=map<long>',
    'any=json',
  ]
  await fixture.sync({ columns })
  const first = {
    total: 30,
    at: '1970-01-01T02:00:01+02:00',
    zip: 12_345,
    lines: [{ price: 1, sku: 'a' }],
    a: { tags: { k: '1' } },
    any: 1,
  }
  await fixture.commit([first], [{ total: '12.95', any: 'a' }, { total: 0.001 }, { at: 'soon' }])
  const snapshots = (await fixture.lake.metadata()).snapshots.length
  await fixture.sync({ columns })
  assert.equal((await fixture.lake.metadata()).snapshots.length, snapshots)
  assert.deepEqual(await fixture.types(), {
    total: 'decimal(6, 2)',
    at: 'timestamptz',
    zip: 'string',
    lines: '{price: double, sku: string}[]',
    a: '{tags: map<long>}',
    any: 'string',
  })
  assert.partialDeepStrictEqual(await fixture.rows(), [
    { total: '30.00', at: 1_000_000n, zip: '12345', a: { tags: new Map([['k', 1n]]) }, any: '1' },
    { total: '12.95', any: '"a"' },
  ])
  assert.equal((await fixture.rows('orders_rejected')).length, 2)
})

test('a stated type converts an existing column with its companions, and leaves what does not fit in the former one', async () => {
  await using fixture = await SyncFixture.start()
  await fixture.commit([{ x: 30, s: '1', t: 1 }, { s: 'n/a' }])
  await fixture.lake.setProperties({ [RETYPE_PROPERTY]: 'false' })
  await fixture.commit(of(12.95))
  await fixture.sync({ columns: ['x=decimal(9,2)', 's=int', 't=string'] })
  await fixture.sync({ columns: ['x=decimal(12,2)'] })
  assert.deepEqual(await fixture.types(), {
    x: 'decimal(12, 2)',
    x_old: 'long',
    s: 'int',
    s_old: 'string',
    t: 'string',
    x_double: 'double',
  })
  assert.partialDeepStrictEqual(await fixture.rows(), [{ x: '30.00', s: 1, t: '1' }, { s_old: 'n/a' }, { x: '12.95' }])
  assert.ok(fixture.events().includes('table.values-left'))
})

test('correcting a stated type gets back the values that it has left behind', async () => {
  const cases = [
    ['x=decimal(4,2)', 'x=decimal(9,2)', ['1.50', '1000.00']],
    ['x=timestamptz', 'x=double', [1.5, 1_000]],
    ['x=int', 'x=string', ['1.5', '1000']],
  ] as const
  for (const [mistake, correction, values] of cases) {
    await using fixture = await SyncFixture.start()
    await fixture.commit(of(1.5, 1_000))
    for (const column of [mistake, mistake, correction]) await fixture.sync({ columns: [column] })
    assert.deepEqual(await fixture.column('x'), values)
  }
})

test('a stated type replaces the stand-in of a field that was always empty', async () => {
  await using fixture = await SyncFixture.start()
  await fixture.commit([{ tags: {}, lines: [] }])
  await fixture.sync({ columns: ['tags=map<long>', 'lines[].n=int'] })
  await fixture.commit([{ tags: { a: 1 }, lines: [{ n: 1 }] }])
  assert.partialDeepStrictEqual((await fixture.rows())[1], { tags: new Map([['a', 1n]]), lines: [{ n: 1 }] })
})

test('a type that cannot be stated stops the run, and changes nothing', async () => {
  await using fixture = await SyncFixture.start()
  await fixture.commit([{ x: 1, s: { a: 1 } }])
  await fixture.lake.addDeletes(0)
  const before = await fixture.lake.metadata()
  const cases = {
    'x=double': /another engine has/,
    's=json': /has the type struct/,
    'x.y=int': /not a struct/,
    's[].a=int': /not a list/,
    'X=int': /another column/,
  }
  for (const [column, problem] of Object.entries(cases))
    await assert.rejects(fixture.sync({ columns: [column] }), problem)
  assert.deepEqual(await fixture.lake.metadata(), before)
})
