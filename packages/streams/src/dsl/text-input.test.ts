/** Numbers and times that come from a file in another form than the application expects. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Aggregator, max, min, StreamsApp, topN } from '../index.ts'
import { LEFT, OUT } from '../testing/app-fixture.ts'

async function aggregateOf(
  aggregator: Aggregator<string, unknown, unknown>,
  cells: readonly string[],
): Promise<unknown> {
  const app = new StreamsApp({ id: 'app' })
  const table = app.stream(LEFT).groupByKey().aggregate('it', aggregator)
  const driver = app.test()
  await driver.send(
    LEFT,
    cells.map((value) => ({ key: 'a', value })),
  )
  return await driver.query(table).get('a')
}

const itself = (cell: string): string => cell

test('numbers in text are not ordered as text if that gives another result', async () => {
  for (const cells of [
    '95 450',
    '450 95',
    '-1 -2',
    '9.5 10.25',
    '2 1.5e3',
    '2 1e+21',
    '.9 0.7',
    '9,5 45,0',
    '950 1,200',
    '1.209,49 95',
    '450 NA',
    'null 7',
    ' 450',
  ])
    for (const aggregator of [max(itself), min(itself), topN(1, itself)])
      await assert.rejects(aggregateOf(aggregator, cells.split(' ')), /one order as text.* Number\(\)/, cells)
  assert.equal(await aggregateOf(max(Number), ['95', '450']), 450)
})

test('dates, padded ids, hexadecimal ids and words are ordered as text', async () => {
  for (const cells of [
    '2024-03-09 2024-10-01',
    '00095 00450',
    '1e50 2000',
    '450x 95x',
    'x450 x95',
    'DE NA',
    'NA null',
    '1984 Emma',
    '1.900 2',
    '1,2,3 10,2',
    '1 1.0',
  ]) {
    const [lower, higher] = cells.split(' ') as [string, string]
    assert.equal(await aggregateOf(max(itself), [lower, higher, lower]), higher)
    assert.equal(await aggregateOf(min(itself), [higher, lower, higher]), lower)
  }
})

async function timesOf(time: (cell: string) => number | Date, cells: readonly unknown[]): Promise<number[]> {
  const app = new StreamsApp({ id: 'app' })
  app.stream(LEFT, { time }).to(OUT)
  const driver = app.test()
  await driver.send(
    LEFT,
    cells.map((cell) => ({ value: String(cell) })),
  )
  return (await driver.read(OUT)).map(({ timestampMs }) => timestampMs)
}

test('an event time in another unit is an error that names the conversion', async () => {
  for (const cells of [[1709251200], [1709251200.5], [0, 1709251200], [1709251200000, 1709251200]])
    await assert.rejects(timesOf(Number, cells), /is 2024-03-01T.* in seconds, but 1970-01-20T.* multiply by 1000/)
  const mistakes = [(cell: string) => new Date(Number(cell)), (cell: string) => Number(cell) + 1]
  for (const time of mistakes) await assert.rejects(timesOf(time, [1709251200]), /multiply by 1000/)
  for (const cell of [1709251200000000, 1709251200000000000])
    await assert.rejects(timesOf(Number, [cell]), /microseconds or nanoseconds/)
})

test('the timestamp of a record is never taken for seconds', async () => {
  const app = new StreamsApp({ id: 'app' })
  app.stream(LEFT).to(OUT)
  const driver = app.test()
  await driver.send(LEFT, { value: 'v', timestampMs: 1709251200 })
  assert.equal((await driver.read(OUT))[0]?.timestampMs, 1709251200)
})

test('a Date in 1970 is an event time, and so are times that count from 0', async () => {
  for (const time of [Date.parse, (cell: string) => new Date(cell), () => new Date('1970-01-20')])
    assert.deepEqual(await timesOf(time, ['1970-01-20']), [19 * 86_400_000])
  assert.deepEqual(await timesOf((day) => new Date(Number(day) * 86_400_000), [19]), [19 * 86_400_000])
  const days = Array.from({ length: 130 }, (_, day) => day * 86_400_000)
  assert.deepEqual(await timesOf(Number, days), days)
  assert.deepEqual(await timesOf(Number, [6e9]), [6e9])
})
