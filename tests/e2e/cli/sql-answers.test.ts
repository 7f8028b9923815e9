/**
 * Compares the answers of `ottla sql` with DuckDB's for random records and queries. For JSON, DuckDB reads the same
 * lines as a file. For Avro and Protobuf, other libraries encode the records, and DuckDB gets the same values as typed
 * literals. `SQL_RUNS` sets the number of topics of each kind, and `SQL_SEED` the seed.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { after, test } from 'node:test'
import { DuckDBInstance } from '@duckdb/node-api'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { LocalCluster } from '@ottla/broker/local-cluster'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { SchemaRegistryError } from '@ottla/client/errors'
import { Producer } from '@ottla/client/producer'
import { withId } from '@ottla/schemas'
import { SqlSession } from '@ottla/sql'
import * as fc from 'fast-check'
import { TempDirectory } from '../../support/temp-directory.ts'
import { AVRO, PROTOBUF } from './sql-typed-values.ts'

const RUNS = Number(process.env['SQL_RUNS'] ?? 0)
const seed = Number(process.env['SQL_SEED'] ?? 1)
const { signal } = new AbortController()

const cluster = await LocalCluster.start({ brokers: 1, storage: 'memory', port: 0 })
const client = await openClient({ bootstrap: cluster.bootstrap })
const producer = new Producer(client)
const directory = new TempDirectory('sql')
const instance = await DuckDBInstance.create(':memory:')
const duckdb = await instance.connect()
const FORMATS = [AVRO, PROTOBUF]
const requestObject = async ({ path }: { path: string }) => {
  const format = FORMATS[Number(/^\/schemas\/ids\/(\d+)/.exec(path)?.[1]) - 1]
  if (format === undefined) throw new SchemaRegistryError('Not found', 'unknown')
  return format.registered
}
const session = await SqlSession.open({
  client,
  registry: { isAssumed: false, advice: '', requestObject },
  memory: '1GB',
  narrows: true,
  allowsMissing: false,
  isStrict: false,
  infersFromPart: false,
  keepsNanos: false,
  onProgress: () => {},
  onNotice: () => {},
})
after(async () => {
  session[Symbol.dispose]()
  duckdb.closeSync()
  instance.closeSync()
  directory[Symbol.dispose]()
  await producer[Symbol.asyncDispose]()
  await client[Symbol.asyncDispose]()
  await cluster[Symbol.asyncDispose]()
})

let topicCount = 0

async function topicOf(values: readonly (string | Buffer)[]): Promise<string> {
  const name = `t${topicCount++}`
  await createTopics(client, [{ name, partitions: 1 }])
  await Promise.all(values.map((value) => producer.send(name, { value })))
  return name
}

type Answer = (string | null)[][] | Error

/** Runs a query on a topic and on DuckDB's view `reference`. Each cell is JSON. */
async function answersOf(query: string, topic: string): Promise<[own: Answer, reference: Answer]> {
  const own = async () => {
    const result = await session.run(query.replaceAll('TABLE', topic), { signal })
    assert.ok(typeof result !== 'string')
    return (await Array.fromAsync(result.rows('json', { signal }))).flat()
  }
  const reference = async () => {
    const result = await duckdb.run(
      `select to_json(columns(*))::varchar from (${query.replaceAll('TABLE', 'reference')})`,
    )
    return (await result.getRows()) as (string | null)[][]
  }
  return [await own().catch((error: Error) => error), await reference().catch((error: Error) => error)]
}

type Text = fc.Arbitrary<string>
const oneOf = (...texts: string[]): Text => fc.constantFrom(...texts)

/** Joins the parts of a template, with a random value for each of its placeholders. */
function text(parts: TemplateStringsArray, ...values: Text[]): Text {
  return fc.tuple(...values).map((texts) => String.raw(parts, ...texts))
}

const integer = fc.integer({ min: -20, max: 120 }).map(String)
const number = fc.oneof(
  integer,
  text`${integer}.${oneOf('0', '25', '5', '10')}`,
  oneOf('1e-07', '2E3', '-0', '1e999', 'NaN', 'Infinity', '-Infinity', '0.1234567890123456789', '0.30000000000000004'),
  oneOf('9007199254740993', '-9223372036854775808', '18446744073709551615', '1'.repeat(40)),
)
const string = oneOf('""', '"a"', '"B"', '"9"', '"25"', '"é東😀"', '"\\u00e9\\n\\""', '"null"', '"a\\u0000"')
const scalar = fc.oneof(number, string, oneOf('true', 'false', 'null'))
const listOf = (item: Text): Text => text`[${fc.array(item, { maxLength: 3 }).map((items) => items.join(' ,\t'))}]`
/** The members come in any order, and each may be absent or null. */
function objectOf(members: Readonly<Record<string, Text>>): Text {
  const all = Object.entries(members).map(([name, value]) =>
    fc.oneof({ arbitrary: value, weight: 6 }, oneOf('null')).map((json) => `"${name}": ${json}`),
  )
  const some = fc.tuple(...all).chain((texts) => fc.shuffledSubarray(texts, { minLength: texts.length - 2 }))
  return text`{${some.map(String)}}`
}
const line = objectOf({
  i: integer,
  n: number,
  s: string,
  b: oneOf('true', 'false'),
  mixed: fc.oneof(integer, string),
  list: listOf(integer),
  o: objectOf({ x: number, y: string, z: listOf(objectOf({ p: integer, q: integer, r: string })) }),
  junk: fc.oneof(scalar, listOf(scalar), objectOf({ a: scalar, A: scalar, '': scalar })),
})
const column = oneOf('i', 'n', 's', 'b', 'mixed', 'o.x', 'o.y', 'o.z[1].p', 'list[2]', 'len(list)')
/** The values of `n` and `o.x` may be decimals here, and doubles in DuckDB, which makes some of them equal. */
const key = oneOf('i', 's', 'b', 'mixed', 'o.y', 'list')
const condition = fc.oneof(
  oneOf('true', '_offset > 1', '_offset < 3', `s > 'B'`, 'b', 'mixed is null'),
  text`${oneOf('i', 'n', 'o.x')} ${oneOf('<', '>=', '=', '<>')} ${oneOf('0', '9', '10.5')}`,
  text`${column} is not null`,
)
const jsonQuery = fc.oneof(
  text`select count(*), count(${column}), min(${column}), max(${column}) from TABLE where ${condition}`,
  text`select sum(${oneOf('i', 'abs(n)', 'abs(o.x)', 'list_sum(list)')}), avg(i) from TABLE where ${condition}`,
  text`select ${key}, count(*), max(${column}) from TABLE where ${condition} group by 1 order by 1`,
  text`select ${column}, ${key} from TABLE where ${condition} order by ${key}, _offset limit 4`,
  text`select count(*) from TABLE join (select i, s from TABLE where ${condition}) using (${oneOf('i', 's')})`,
  text`select count(distinct ${key}), count(junk) from TABLE`,
)

/** Compares numbers to 12 digits, because a DECIMAL column is more precise than DuckDB's DOUBLE. */
function rounded(rows: (string | null)[][]): unknown {
  const numberText = (cell: string) => (/^-?\d/.test(cell) ? (Number(cell) + 0).toPrecision(12) : cell)
  return rows.map((row) => row.map((cell) => (cell === null ? null : numberText(cell))))
}

test('a query on messy JSON gives the answer of DuckDB on the same lines, or fails', async (context) => {
  const counts = { equal: 0, failed: 0, failedInDuckDb: 0, unordered: 0 }
  const lines = fc.array(line, { minLength: 2, maxLength: 12 })
  const queries = fc.array(jsonQuery, { minLength: 3, maxLength: 3 })
  const property = fc.property(lines, queries, async (lines, queries) => {
    const topic = await topicOf(lines)
    const file = directory.of('lines.jsonl')
    // DuckDB cannot infer a struct whose names differ only in case, so it gets another name.
    const numbered = lines.map((one, offset) => one.replace('{', `{"_offset":${offset},`).replace('"A":', '"c":'))
    writeFileSync(file, numbered.join('\n'))
    await duckdb.run(`create or replace view reference as from read_ndjson('${file}', sample_size = -1)`)
    for (const query of queries) {
      const [own, reference] = await answersOf(query, topic)
      if (reference instanceof Error) counts.failedInDuckDb++
      // DuckDB orders the numbers of such a field as text.
      else if (own instanceof Error && /^The field "mixed" .* has numbers as text/.test(own.message)) counts.unordered++
      else if (own instanceof Error) {
        // A column of only NULLs is VARCHAR, and the arithmetic of BIGINT and DECIMAL overflows earlier than that of
        // DuckDB's types.
        assert.match(own.message, /^(Binder|Out of Range) Error/, query)
        counts.failed++
      } else {
        assert.deepEqual(rounded(own), rounded(reference), query)
        counts.equal++
      }
    }
  })
  await fc.assert(property, { seed, numRuns: RUNS || 12, endOnFailure: true })
  context.diagnostic(JSON.stringify(counts))
  assert.ok(counts.equal > 8 * counts.failed)
})

/** In each list, some strings sort, compare or cast differently from their times. */
const TIME_TEXTS = [
  ['2026-05-01T23:30:00+09:00', '2026-05-01T20:00:00Z', '2026-05-01T22:00:00+02:00', '2026-05-01T23:00:00-05:00'],
  ['2026-05-01T12:00:00.5Z', '2026-05-01T12:00:00Z', '2026-05-02T00:00:00Z', '2026-05-01T08:00:00Z'],
  ['2026-05-01T08:00:00', '2026-05-01T20:00:00', '2026-05-01T12:00:00', '2026-05-02T00:00:00'],
  ['2026-05-01 20:00:00.0', '2026-05-01 20:00:00.25', '2026-05-01 20:00:00.00', '2026-05-02 00:00:00.0'],
  ['2026-05-01 20:00:00.0000002', '2026-05-01 20:00:00.0000001', '2026-05-01 20:00:00.5', '2026-05-02 00:00:00.0'],
  ['2026-10-01', '2026-5-2', '2026-05-02', '2026-05-01'],
  ['12:00:00', '9:30:00', '09:30:00.0', '23:00:00'],
  ['2026-05-01T23:30:00+09:00', '2026-05-01T20:00:00Z', 'unknown', '2026-05-01T20:00:00.000Z'],
]
const TIME_QUERIES = [
  ...[`> '2026-05-01 12:00:00'`, `<= '2026-05-02'`, `= '2026-05-01 20:00:00'`, `= date '2026-05-02'`, `< '10:00'`]
    .concat(`between '2026-05-01' and '2026-05-02'`, `not in ('2026-05-02')`, `> now() - interval 900 year`)
    .map((test) => `select id from TABLE where t ${test}`),
  `select id from TABLE where '2026-05-01 12:00:00' < o.list[1]`,
  'select id from TABLE where t = (select max(t) from TABLE)',
  'select id from TABLE where t < o.other',
  'select id from TABLE order by t, id',
  'select id from (select id, coalesce(t, null) as u from TABLE) order by u desc, id',
  'select id from (select o.other, id from TABLE order by 1, 2 limit 2)',
  'select id from (select * from TABLE order by all limit 1)',
  'select i from (select id, t from TABLE) x(i, j) order by j, i',
  'with x(i, j) as (select id, t from TABLE) select i from x order by j, i',
  'select count(distinct t), arg_max(id, t) from TABLE',
  'select count(*) from (select t from TABLE union select o.other from TABLE)',
  'select count(*) from TABLE a join TABLE b using (t)',
  'select rank() over (order by t) from TABLE order by id',
  'select t::date from TABLE',
  `select date_trunc('day', t), count(*) from TABLE group by 1 order by 1`,
  'select distinct t from TABLE order by 1',
  'select t as u from TABLE order by u',
  'select t, count(*) from TABLE group by all order by t',
  'select id, t::varchar from TABLE',
  'select list_position(list_sort(list(t)), first(t order by id)) from TABLE',
  'select id from TABLE order by o, id',
  'select id from TABLE order by (t, id)',
  'select isEarlier(t, o.other) from TABLE',
  'select count(columns(*)) from (pivot (select t, id from TABLE) on t using min(id))',
  'pivot (select t, id from TABLE) on id using max(t)',
]
/** Each of these leaves its answer in the table `copied`. */
const TIME_STATEMENTS = [
  'create or replace table copied as select id, t from TABLE',
  'update copied set id = id + 10 where t > (select min(t) from TABLE)',
  'delete from copied using TABLE source where copied.t < source.o.other and source.id = 2',
]

for (const [index, texts] of TIME_TEXTS.entries()) {
  test(`a query on the JSON times ${texts} gives the answer of DuckDB, or does not order them as text`, async () => {
    await duckdb.run(`set TimeZone = 'UTC'`)
    await session.run(`set TimeZone = 'UTC'`, { signal })
    const lines = texts.map((t, id) => JSON.stringify({ t, id, o: { list: [t], other: texts.at(id - 1) } }))
    const topic = await topicOf(lines)
    writeFileSync(directory.of(`${topic}.jsonl`), lines.join('\n'))
    await duckdb.run(`create or replace view reference as from read_ndjson('${directory.of(`${topic}.jsonl`)}')`)
    const [type] = (await duckdb.runAndReadAll('select typeof(t) from reference')).getRows()[0]!
    const isRejected = (outcome: unknown): boolean => type === 'VARCHAR' && /has times as text/.test(String(outcome))
    const runOnBoth = async (statement: string) => {
      const outcome = await session.run(statement.replaceAll('TABLE', topic), { signal }).catch((error) => error)
      if (isRejected(outcome)) return
      assert.equal(outcome, '')
      await duckdb.run(statement.replaceAll('TABLE', 'reference'))
    }
    await runOnBoth('create or replace macro isEarlier(a, b) as a < b')
    for (const statement of TIME_STATEMENTS) {
      await runOnBoth(statement)
      const key = type === 'VARCHAR' ? 't::varchar' : 't'
      const [own, reference] = await answersOf(`from copied order by ${key}, id`, topic)
      assert.deepEqual(own, reference, statement)
    }
    let compared = 0
    // Outside the nightly run the lists take turns, so that each query runs on half of them.
    const queries = TIME_QUERIES.filter((_, at) => IS_NIGHTLY || (at + index) % 2 === 0)
    for (const query of queries) {
      const [own, reference] = await answersOf(query, topic)
      if (reference instanceof Error) continue
      if (!isRejected(own)) assert.deepEqual(own, reference, query)
      compared++
    }
    assert.ok(compared > queries.length / 2, `${compared}`)
  })
}

const ZONES = ['UTC', 'Asia/Tokyo', 'America/St_Johns', 'Pacific/Kiritimati']
const TIME_TYPE = /^(TIMESTAMP(TZ)?|DATE)$/
/**
 * Each query has these expressions for each column `X` whose type matches. Only those for times depend on the time
 * zone.
 */
const TYPED_QUERIES = [
  { types: /./, cells: ['X', 'typeof(X)'], zones: ['UTC'] },
  { types: /./, cells: ['min(X)', 'max(X)'], zones: ['UTC'] },
  { types: /^(U?BIGINT|INTEGER|DECIMAL\(.*\))$/, cells: ['sum(X)', 'count_if(X > 9)'], zones: ['UTC'] },
  {
    types: TIME_TYPE,
    cells: [
      ...[`X >= date '2026-05-02'`, `X < timestamptz '2026-05-02 00:00:00'`, `X - '2026-01-01'::timestamptz`],
      ...[`date_trunc('day', X)`, 'hour(X)', 'time_bucket(interval 7 day, X)'],
    ],
    zones: ZONES,
  },
]

for (const [index, { name: format, columns, messageIndexes, encode }] of FORMATS.entries()) {
  test(`each ${format} type gives the answers of its SQL type, in several time zones`, async () => {
    const rows = fc.array(fc.tuple(...columns.map(({ samples }) => samples)), { minLength: 8, maxLength: 8 })
    const property = fc.property(rows, async (rows) => {
      const topic = await topicOf(rows.map((row) => withId(index + 1, messageIndexes, encode(row))))
      const literals = rows.map((row) => `(${row.map(({ sql }, i) => `(${sql})::${columns[i]!.type}`)})`)
      await duckdb.run(`create or replace table typed(${columns.map(({ name }) => name)}) as values ${literals};
        create or replace view reference as from typed`)
      for (const query of TYPED_QUERIES) {
        const names = columns.flatMap(({ name, type }) => (query.types.test(type) ? name : []))
        const cells = names.flatMap((name) => query.cells.map((cell) => cell.replaceAll('X', name)))
        for (const zone of query.zones) await assertSameCells(topic, { cells, zone })
      }
    })
    await fc.assert(property, { seed, numRuns: RUNS || 1, endOnFailure: true })
  })
}

async function assertSameCells(topic: string, { cells, zone }: { cells: string[]; zone: string }): Promise<void> {
  await duckdb.run(`set TimeZone = '${zone}'`)
  await session.run(`set TimeZone = '${zone}'`, { signal })
  const answers = await answersOf(`select ${cells} from TABLE`, topic)
  const [own, reference] = answers.map((answer) => (answer instanceof Error ? assert.fail(answer) : answer))
  for (const [i, cell] of cells.entries()) {
    const columnOf = (rows: typeof own) => rows!.map((row) => row[i])
    assert.deepEqual(columnOf(own), columnOf(reference), `${cell} in ${zone}`)
  }
}
