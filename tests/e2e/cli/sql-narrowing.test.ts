/**
 * Compares narrowed scans with full scans, for random queries on a topic whose records have different fields in
 * different orders.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { LocalCluster } from '@ottla/broker/local-cluster'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { SqlSession } from '@ottla/sql'
import * as fc from 'fast-check'

const RUNS = Number(process.env['SQL_NARROWING_RUNS'] ?? (IS_NIGHTLY ? 50 : 10))
const SEED = Number(process.env['SQL_SEED'] ?? 1)
const RECORD_COUNT = 1_800
const START_MS = Date.UTC(2020, 0, 1)
const { signal } = new AbortController()

const cluster = await LocalCluster.start({ brokers: 1, storage: 'memory', port: 0 })
const client = await openClient({ bootstrap: cluster.bootstrap })
after(async () => {
  await client[Symbol.asyncDispose]()
  await cluster[Symbol.asyncDispose]()
})

/** Only the first record of partition 0 has fields whose names collide with aliases, functions and the table name. */
function valueAt(n: number): object | null {
  if (n === 0) return { m: 0, n, x: 5, user: 'ada', current_date: '2001-01-01', t: { n: 7, z: 1 }, s: { b: 1 } }
  if (n % 97 === 0) return null
  return n % 3 === 1 ? { s: { a: n % 5 }, m: n % 7, n } : { n, m: n % 7, s: { a: n % 5 } }
}

{
  await using producer = new Producer(client)
  await createTopics(client, [{ name: 't', partitions: 3, configs: { 'retention.ms': '-1' } }])
  const sends = Array.from({ length: RECORD_COUNT }, (_, n) => {
    const value = valueAt(n)
    // Every tenth timestamp is out of order.
    const timestampMs = START_MS + 1_000 * (n % 10 === 5 ? RECORD_COUNT - n : n)
    const text = n % 101 === 50 ? 'not JSON' : value && JSON.stringify(value)
    return producer.send('t', { partition: n % 3, key: `k${n % 400}`, value: text, timestampMs })
  })
  await Promise.all(sends)
}

async function openSession(scan: 'full' | 'default' | 'partial'): Promise<SqlSession> {
  const registry = { isAssumed: true, advice: '', requestObject: () => assert.fail('No record has a schema') }
  const quiet = { onProgress: () => {}, onNotice: () => {} }
  const options = { allowsMissing: true, isStrict: false, keepsNanos: false, memory: '1GB', ...quiet }
  return await SqlSession.open({
    client,
    registry,
    narrows: scan !== 'full',
    infersFromPart: scan === 'partial',
    ...options,
  })
}

/**
 * The columns and the sorted rows, or the kind of error. `named` has the rows without NULLs and without the order of
 * their columns, because in a partial scan `*` lacks the columns that are NULL in every fetched record.
 */
async function outcomeOf(session: SqlSession, script: readonly string[]): Promise<{ exact: unknown; named: unknown }> {
  try {
    for (const statement of script.slice(0, -1)) await session.run(statement, { signal })
    const result = await session.run(script.at(-1)!, { signal })
    assert.ok(typeof result !== 'string')
    const rows = (await Array.fromAsync(result.rows('json', { signal }))).flat()
    const cellText = (cell: string | null, i: number): string[] => {
      const value = JSON.parse(cell ?? 'null', (_, member) => member ?? undefined)
      return value === undefined ? [] : [`${result.columns[i]!.name}=${JSON.stringify(value)}`]
    }
    const named = rows.map((row) => row.flatMap(cellText).sort().join(' ')).sort()
    return { exact: [result.columns, rows.map(String).sort()], named }
  } catch (error) {
    const kind = /^(Binder|Conversion) Error/.exec((error as Error).message)?.[0]
    if (kind === undefined) throw error
    return { exact: kind, named: kind }
  }
}

type Text = fc.Arbitrary<string>

/** Joins the parts of a template, with a random value for each of its placeholders. */
function sql(parts: TemplateStringsArray, ...values: Text[]): Text {
  return fc.tuple(...values).map((texts) => String.raw(parts, ...texts))
}

const oneOf = (...texts: string[]): Text => fc.constantFrom(...texts)
const operator = oneOf('=', '<>', '<', '<=', '>', '>=')
const not = oneOf('', 'not')

function comparison(column: Text, constant: Text): Text {
  return fc.oneof(
    sql`${column} ${operator} ${constant}`,
    sql`${constant} ${operator} ${column}`,
    sql`${column} ${not} between ${constant} and ${constant}`,
    sql`${column} ${not} in (${constant}, ${constant})`,
  )
}

const instant = fc.nat(RECORD_COUNT).map((n) => new Date(START_MS + 1_000 * n).toISOString().slice(0, 19))
const time = fc.oneof(
  sql`'${instant}${oneOf('Z', '.0005Z', '.001Z', '+00:10')}'`,
  sql`${oneOf('timestamp', 'timestamptz')} '${instant}' ${oneOf('', '- interval 5 minute', '+ interval 9 hour')}`,
  oneOf('now()', 'today()', 'current_date::date', `date '2020-01-01'`, `'infinity'`, 'null'),
)
const offset = fc.oneof(
  { arbitrary: fc.integer({ min: -1, max: RECORD_COUNT / 3 }).map(String), weight: 6 },
  oneOf('0', '1', '10.5', `'20'`, '1e2', 'null', 'm'),
)
const { condition } = fc.letrec<{ condition: string }>((tie) => ({
  condition: fc.oneof(
    { maxDepth: 2 },
    comparison(oneOf('_offset', 't._offset'), offset),
    comparison(oneOf('_partition', 'T._PARTITION'), oneOf('0', '1', '2', '3')),
    comparison(oneOf('_timestamp'), time),
    oneOf('_offset > 0', '_partition = 1', 'm < 3', 'x is null'),
    sql`${not} (${tie('condition')} ${oneOf('and', 'or')} ${tie('condition')})`,
  ),
}))

const name = fc.oneof(
  { arbitrary: oneOf('n', 'm', 't.n', 's.a', 't.s.a', '_key', '_offset'), weight: 3 },
  oneOf('x', 't.x', 't.z', 's.b', 'user', 'user.upper()', 'current_date', 't.t.n', 'len(t::varchar)', '#1', '#2'),
)
const from = sql`from ${oneOf('t', 't', 'latest.t')} where ${condition}`
/** The last sort keys break all ties, so that LIMIT is deterministic. */
const top = sql`order by ${fc.oneof(name, oneOf('1', 'x + 0', '*', 'columns(*)'))} ${oneOf('', 'desc')}, _partition, _offset limit 7`
const query = fc.oneof(
  { arbitrary: sql`select count(*) as a, sum(n) as b ${from}`, weight: 8 },
  sql`select ${name} as a, ${name} as b ${from}`,
  sql`select count(${name}) as a, max(${name}) as b ${from}`,
  sql`select -n as x, ${name} as a ${from} ${top}`,
  sql`select m % 2 as x, count(*) as a ${from} group by ${oneOf('1', 'all', 'x', 'x, m', 'rollup (m)')}
    having ${oneOf('true', 'x = 0')} order by ${oneOf('all', 'a', 'columns(*)')}`,
  sql`select distinct on (${oneOf('x', 'm', '1')}) m as x, n ${from} order by _partition, _offset`,
  sql`select n, rank() over (order by ${name}) as x ${from} qualify ${oneOf('x', 'm')} < 4`,
  sql`select ${oneOf('*', '* exclude (m)', '* exclude (x)', '*, n as x', 's.*')} ${from} ${fc.oneof(oneOf(''), top)}`,
  sql`select count(*) as a from ${oneOf('raw.t', 'rejected.t')} where ${condition}`,
  sql`select max(${oneOf('a', 'b')}) as a from ${fc.oneof(sql`(${from}) u(a, b)`, sql`t t(a, b) where ${condition}`)}`,
  sql`select count(${name}) as a from t, (select 1 as x) u where ${condition}`,
  sql`select count(*) as a ${from} and n > (select avg(n) from t)`,
  sql`with t as (select n, 599 - _offset as _offset, _partition, _timestamp, m, x from t) select n from t where ${condition}`,
  sql`select n ${from} union all select ${name} ${from}`,
)
const script = fc
  .tuple(oneOf('UTC', 'Asia/Tokyo'), query, fc.boolean())
  .map(([zone, text, isCopied]) => [
    `set TimeZone = '${zone}'`,
    ...(isCopied ? [`create or replace table copied as ${text}`, 'from copied'] : [text]),
  ])

/** Queries whose results depend on the order of the columns, or on a field that is outside the range. */
const EXAMPLES = [
  'select sum(a) from (from t where _partition = 1 and _offset > 0) u(x, a, b)',
  'select count(#3) from t where _partition = 1',
  'from t where _partition = 2 order by 1, _offset limit 2',
  'select n from t where _partition = 2 order by columns(*), _offset limit 2',
  'select count(current_date) from t where _partition = 1',
  'select -n as x from t where _partition = 1 order by x + 0, _offset limit 2',
  'select count(x) from t, (select 1 as x) where t._partition = 1',
  'select count(*) from t natural join (select 3 as m)',
  'select count(*) from t join (select 3 as m) using (m)',
  'select count(distinct u) from t u',
  'select count(distinct t.to_json()) from (select 1), t',
  'select sum(v) from (unpivot t on n, m into name k value v)',
  'select m, count(*) from t group by all order by all',
]

test('a query returns the same result with predicate pushdown as with a full scan', async () => {
  using full = await openSession('full')
  const property = fc.property(script, async (statements) => {
    // Open a new session each time, because an existing session would reuse a cached full scan.
    using narrow = await openSession('default')
    using partial = await openSession('partial')
    const { exact, named } = await outcomeOf(full, statements)
    assert.deepEqual((await outcomeOf(narrow, statements)).exact, exact)
    assert.deepEqual((await outcomeOf(partial, statements)).named, named)
  })
  await fc.assert(property, { seed: SEED, numRuns: RUNS, examples: EXAMPLES.map((text): [string[]] => [[text]]) })
})
