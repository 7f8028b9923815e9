/**
 * Compares `ottla sql` on JSON, Avro and Protobuf topics with DuckDB on a file of the same orders. The queries for each
 * format run in one interactive session, so the first query scans the topic and later queries reuse its scan.
 */
import assert from 'node:assert/strict'
import { type DuckDBConnection, DuckDBInstance } from '@duckdb/node-api'
import { MemoryDisk } from '@ottla/base/disk'
import { systemClock } from '@ottla/base/time'
import { fakeStreams } from '@ottla/cli/testing/cli-fixture.ts'
import { runCommand } from '@ottla/cli/testing/internals.ts'
import { openClient } from '@ottla/client'
import { ottlaAt } from '../../support/ottla-command.ts'
import type { TempDirectory } from '../../support/temp-directory.ts'
import { FORMATS, PARTITIONS, START_MS, writeOrders } from './orders.ts'

/**
 * `ORDERS` and `LATEST` are placeholders for a topic and its latest values. Results contain no commas or quotes that
 * CSV would escape.
 */
const QUERIES = {
  count: 'select count(*), sum(id) from ORDERS',
  'group by': 'select country, sum(total), count(coupon) from ORDERS where paid group by 1 order by 1',
  distinct: 'select count(distinct customer), count(distinct _key) from ORDERS',
  'top 10': 'select id, total from ORDERS order by total desc, id limit 10',
  nested: 'select md5(address.city), sum(list_sum(items)) from ORDERS group by 1 order by 1',
  time: `select date_trunc('hour', _timestamp), count(*) from ORDERS where _timestamp >= '2024-01-01 00:00:05' group by 1 order by 1`,
  offsets: 'select count(*), sum(total) from ORDERS where _partition in (1, 5) and _offset between 10 and 100000',
  join: 'select count(*), sum(b.total) from ORDERS a join ORDERS b on a.customer = b.id where a.coupon is not null',
  window: `with spent as (select customer, sum(total) as total from ORDERS group by 1)
    select customer, rank() over (order by total desc) from spent order by 2, 1 limit 10`,
  latest: 'select count(*), sum(id), sum(total) from LATEST',
}

/** The query for `exported`, which selects one partition. */
const EXPORTED = 'select * from ORDERS where _partition = 0'

export interface ComparisonOptions {
  readonly count: number
  /** Whether each format runs only the first query and a third of the others. */
  readonly divides: boolean
  readonly directory: TempDirectory
  readonly log: (text: string) => void
}

export interface Comparison {
  /** The run times, keyed by query and then by `file` or format. */
  readonly seconds: Record<string, Record<string, number>>
  /** The Parquet files, by format. */
  readonly exported: Record<string, string>
  /** The number of exported orders, and the sums of their ids and totals. */
  readonly exportedSums: string
}

/** Rejects if a result differs. */
export async function compare(
  bootstrap: string,
  { count, divides, directory, log }: ComparisonOptions,
): Promise<Comparison> {
  const file = directory.of('orders.jsonl')
  await using client = await openClient({ bootstrap })
  await writeOrders(client, { count, file, registry: `http://${bootstrap}/registry` })
  log(`Wrote ${count} records in each format`)
  const instance = await DuckDBInstance.create(':memory:', { temp_directory: directory.of('spill') })
  const duckdb = await instance.connect()
  await duckdb.run(`set TimeZone = 'UTC';
    create view ORDERS as select *, 'c' || customer as _key, make_timestamptz((${START_MS} + 10 * id) * 1000) as _timestamp,
      id % ${PARTITIONS} as _partition, id // ${PARTITIONS} as _offset from read_ndjson('${file}');
    create view LATEST as select max(id) as id, arg_max(total, id) as total from ORDERS group by _key`)
  const seconds: Comparison['seconds'] = {}
  const expected = new Map<string, string>()
  for (const [name, query] of Object.entries(QUERIES)) {
    const startMs = performance.now()
    expected.set(name, await csvOf(duckdb, query))
    seconds[name] = { file: (performance.now() - startMs) / 1000 }
  }
  const exportedSums = await csvOf(duckdb, `select count(*), sum(id), sum(total * 4)::bigint from (${EXPORTED})`)
  duckdb.closeSync()
  instance.closeSync()
  log('DuckDB has run the queries on the file')
  const exported: Record<string, string> = {}
  for (const format of FORMATS) {
    const onTopic = (query: string) => query.replaceAll('ORDERS', format).replaceAll('LATEST', `latest.${format}`)
    const own = Object.entries(QUERIES).filter(
      (_, i) => !divides || i === 0 || i % FORMATS.length === FORMATS.indexOf(format),
    )
    const results = await atPrompt(
      bootstrap,
      own.map(([, query]) => onTopic(query)),
    )
    for (const [i, [name]] of own.entries()) {
      assert.equal(results[i]!.text.replace(/^.*\n/, ''), expected.get(name), `${name} on ${format}`)
      seconds[name]![format] = results[i]!.seconds
    }
    exported[format] = directory.of(`${format}.parquet`)
    await ottlaAt(bootstrap)(['sql', onTopic(EXPORTED), '--output', exported[format]])
    log(`The results on ${format} are equal`)
  }
  return { seconds, exported, exportedSums }
}

async function csvOf(duckdb: DuckDBConnection, query: string): Promise<string> {
  const rows = await (await duckdb.run(`select columns(*)::varchar from (${query})`)).getRows()
  assert.ok(rows.length > 0)
  return rows.map((row) => `${row.join(',')}\n`).join('')
}

async function atPrompt(bootstrap: string, queries: readonly string[]): Promise<{ text: string; seconds: number }[]> {
  const results: { text: string; seconds: number }[] = []
  let text = ''
  let startMs: number | null = null
  const readLine = async (): Promise<string | null> => {
    if (startMs !== null) results.push({ text, seconds: (performance.now() - startMs) / 1000 })
    text = ''
    startMs = performance.now()
    return results.length < queries.length ? `${queries[results.length]};` : null
  }
  const write = (more: string | Uint8Array): null => {
    text += String(more)
    return null
  }
  const code = await runCommand(['sql', '--format', 'csv', '--bootstrap', bootstrap], {
    streams: fakeStreams({ write, writeError: write }),
    clock: systemClock,
    disk: new MemoryDisk(),
    signal: new AbortController().signal,
    openClient: () => openClient({ bootstrap }),
    openPrompt: async () => ({ readLine, [Symbol.dispose]() {} }),
  })
  assert.equal(code, 0, text)
  return results
}
