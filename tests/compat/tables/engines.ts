/**
 * Uses tables as a lakehouse does, with one Spark for all parts:
 *
 * - `rust`: Iceberg's Rust library reads the partitions, also of a table that the command in `--old` has written.
 * - `rest`, `nessie`: syncs alternate with Spark's deletes, overwrites, rewrites and expiry, and then with a rollback.
 * - `debezium`: the view of a table of changes equals the table in PostgreSQL, in DuckDB and in Spark.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { useVariables } from '@ottla/base/testing/s3-fixture.ts'
import { LocalCluster } from '@ottla/broker/local-cluster'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { ottlaAt } from '../../support/ottla-command.ts'
import { succeed } from '../../support/processes.ts'
import { chosenParts, runParts } from '../../support/run-parts.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { startDatabase, WAIT } from '../debezium/database.ts'
import { icebergOracles } from './oracles.ts'
import { compiled, Spark, startNessie, startRestCatalog, startS3 } from './servers.ts'

const DAY_MS = 86_400_000
const FIRST_DAY = 20_500
const CUSTOMERS = 10
const PARTS = [rust, rest, nessie, debezium].map((run) => ({ name: run.name, run }))

const { values: flags, positionals } = parseArgs({ options: { old: { type: 'string' } }, allowPositionals: true })
const parts = chosenParts(PARTS, positionals)

useVariables({
  AWS_ACCESS_KEY_ID: 'key',
  AWS_SECRET_ACCESS_KEY: 'secret',
  AWS_REGION: 'us-east-1',
  AWS_EC2_METADATA_DISABLED: 'true',
})
const { python, classPath } = await icebergOracles()
using directory = new TempDirectory('table-engines')
await using stack = new AsyncDisposableStack()
const { bootstrap } = stack.use(await LocalCluster.start({ brokers: 1, storage: 'memory', port: 0 }))
const client = stack.use(await openClient({ bootstrap }))
const producer = stack.use(new Producer(client))
const ottla = ottlaAt(bootstrap)
const warehouse = directory.of('lake')
const s3 = stack.use(await startS3(python))
const spark = stack.use(await Spark.start(directory.path))

await runParts(parts)

async function runPython(file: string, argument: string): Promise<unknown[]> {
  return JSON.parse(String((await succeed(python, [join(import.meta.dirname, file), argument], WAIT)).output))
}

async function rust(): Promise<void> {
  const days = [FIRST_DAY, FIRST_DAY + 1]
  await createTopics(client, [{ name: 'days', partitions: 1, configs: { 'retention.ms': '-1' } }])
  for (const day of days) await producer.send('days', { value: `{"day":${day}}`, timestampMs: day * DAY_MS })
  for (const table of flags.old === undefined ? ['new'] : ['new', 'old']) {
    const sync = ['table', 'sync', 'days', '--table', table, '-w', warehouse, '--until', 'caught-up']
    const partitions = async () => (await runPython('read-partitions.py', join(warehouse, table))).sort()
    if (table === 'old') {
      await succeed(flags.old!, [...sync, '-b', bootstrap], WAIT)
      console.log(`rust: the old command has written the partitions ${JSON.stringify(await partitions())}`)
    }
    await ottla(sync)
    assert.deepEqual(await partitions(), days)
    console.log(`rust: the ${table} table has the right partitions`)
  }
}

async function rest(): Promise<void> {
  await using server = await startRestCatalog(
    await compiled('Engine', { classPath, folder: directory.path }),
    directory.path,
  )
  const { table, add, sync, check } = await maintained('rest', server.url)
  const mainSql = `SELECT snapshot_id FROM rest.${table}.refs WHERE name = 'main'`
  const [[kept]] = (await spark.sql(mainSql)) as [string[]]
  const rollBack = (id = kept) => spark.sql(`CALL rest.system.rollback_to_snapshot('${table}', ${id})`)
  await add()
  await sync()
  await rollBack()
  assert.match(await sync([], 1), /it was rolled back.*skip.*replay.*the current one again/)
  await sync(['--after-rollback', 'replay'])
  await check('a rollback and its replay')
  await add((id) => ({ level: id }))
  await sync()
  const [[untyped]] = (await spark.sql(mainSql)) as [string[]]
  const levels = () => spark.sql(`SELECT sum(level) FROM rest.${table}`)
  const before = await levels()
  await sync(['--column', 'level=string'])
  await rollBack(untyped)
  await sync(['--after-rollback', 'skip'])
  assert.deepEqual(await levels(), before)
  console.log('rest: a rollback past a retyping gives the column its type and its values back')
  await spark.sql(`ALTER TABLE rest.${table} ADD PARTITION FIELD level`)
  assert.match(await sync(['--column', 'level=double'], 1), /partitioned or sorted by it/)
  await rollBack()
  await spark.sql(`DELETE FROM rest.${table} WHERE customer = 9`)
  assert.match(await sync(['--after-rollback', 'replay'], 1), /A replay is not possible/)
  console.log('rest: a replay after a rollback and a deletion is rejected')
}

/** A reset of Nessie's branch takes back the offsets together with the rows. */
async function nessie(): Promise<void> {
  await using server = await startNessie()
  const { add, sync, check } = await maintained('nessie', `${server.url}/iceberg`)
  const trees = `${server.url}/api/v2/trees`
  const head = async () => ((await (await fetch(`${trees}/main`)).json()) as { reference: { hash: string } }).reference
  const kept = await head()
  await add((id) => ({ code: id + 0.5 }))
  await sync(['--column', 'code=double'])
  const request = { method: 'PUT', headers: { 'content-type': 'application/json' }, body: JSON.stringify(kept) }
  assert.equal((await fetch(`${trees}/main@${(await head()).hash}?type=BRANCH`, request)).status, 200)
  // The reset has taken back the type too.
  assert.match(await sync(), /orders +0 +20 +caught up/)
  assert.match(await sync(['--column', 'code=double', '--retry-rejected']), /orders +20 +0 +caught up/)
  await check('a reset of the branch')
}

async function maintained(catalog: string, url: string) {
  const topic = `${catalog}-orders`
  const table = 'shop.orders'
  const name = `${catalog}.${table}`
  const place = ['--catalog', url, '--namespace', 'shop', '--warehouse', `?endpoint=${s3.url}`]
  const sync = (more: readonly string[] = [], code = 0) =>
    ottla(['table', 'sync', topic, '--table', 'orders', ...place, '--until', 'caught-up', ...more], { code })
  const ids = new Set<number>()
  let nextId = 0
  const add = async (more: (id: number) => object = () => ({})): Promise<void> => {
    const sending = Array.from({ length: 2 * CUSTOMERS }, () => {
      const id = nextId++
      ids.add(id)
      const value = JSON.stringify({ id, customer: id % CUSTOMERS, total: 1, ...more(id) })
      return producer.send(topic, {
        key: String(id),
        value,
        timestampMs: (FIRST_DAY + (id % 2)) * DAY_MS,
        headers: [{ key: 'h', value: 'v' }],
      })
    })
    await Promise.all(sending)
  }
  const check = async (after: string, from = name): Promise<void> => {
    const rows = await spark.sql(`SELECT id FROM ${from} ORDER BY id`)
    assert.deepEqual(rows.map(Number), [...ids], after)
    console.log(`${catalog}: each of the ${ids.size} records that were not erased is there once, after ${after}`)
  }
  const erase = async (customer: number, statement = `DELETE FROM ${name} WHERE customer = ${customer}`) => {
    await spark.sql(statement)
    for (const id of ids) if (id % CUSTOMERS === customer) ids.delete(id)
  }
  const rewrite = (one = table) =>
    spark.sql(`CALL ${catalog}.system.rewrite_data_files(table => '${one}', options => map('rewrite-all', 'true'))`)
  const expire = async () => {
    // Nessie has no snapshots to expire, and its tables forbid the procedure.
    if (catalog === 'rest') await spark.sql(`CALL rest.system.expire_snapshots('${table}', TIMESTAMP '2100-01-01', 1)`)
  }
  const jobs = {
    'a delete': () => erase(1),
    'an overwrite': () => erase(2, `INSERT OVERWRITE ${name} SELECT * FROM ${name} WHERE customer <> 2`),
    'a delete, a rewrite and an expiry': () =>
      erase(3)
        .then(() => rewrite())
        .then(expire),
    'a delete file, a rewrite of manifests and an expiry': async () => {
      await spark.sql(`ALTER TABLE ${name} SET TBLPROPERTIES ('write.delete.mode' = 'merge-on-read')`)
      await erase(4)
      await spark.sql(`CALL ${catalog}.system.rewrite_manifests('${table}')`)
      await expire()
    },
  }

  await createTopics(client, [{ name: topic, partitions: 3, configs: { 'retention.ms': '-1' } }])
  const access = {
    'io-impl': 'org.apache.iceberg.aws.s3.S3FileIO',
    's3.endpoint': s3.url,
    's3.path-style-access': 'true',
  }
  await spark.addCatalog(catalog, { type: 'rest', uri: url, 'view-endpoints-supported': 'true', ...access })
  await add((id) => ({ lines: [{ price: id }] }))
  await sync()
  await add(() => ({ total: 0.5, lines: [{ price: 0.5, sku: 'a' }] }))
  await sync()
  assert.deepEqual(await spark.sql(`SELECT sum(total), sum(lines[0].price) FROM ${name}`), [['30.0', '200.0']])
  for (const [job, run] of Object.entries(jobs)) {
    await run()
    await add()
    await sync()
    await check(job)
  }

  await add((id) => ({ code: id % 2 === 0 ? 'n/a' : 'none' }))
  await sync()
  await add((id) => ({ code: id }))
  assert.match(await sync(), /orders +0 +20 +caught up/)
  await spark.sql(`ALTER TABLE ${name}_rejected SET TBLPROPERTIES ('write.delete.mode' = 'merge-on-read')`)
  await spark.sql(`DELETE FROM ${name}_rejected WHERE _key = CAST('${nextId - 1}' AS BINARY)`)
  ids.delete(nextId - 1)
  assert.match(await sync(['--retry-rejected'], 1), /it has delete files/)
  await rewrite(`${table}_rejected`)
  await spark.sql(
    `CALL ${catalog}.system.rewrite_position_delete_files(table => '${table}_rejected', options => map('rewrite-all', 'true'))`,
  )
  for (const moved of [19, 0])
    assert.match(await sync(['--column', 'code=long', '--retry-rejected']), new RegExp(`orders +${moved} +0`))
  assert.deepEqual(await spark.sql(`SELECT count(*) FROM ${name}_rejected`), [['0']])
  await spark.sql(await ottla(['table', 'view', 'orders', ...place, '--engine', 'spark', '--engine-catalog', catalog]))
  await check('two retries of rejected records that Spark has rewritten, in the view', `${name}_latest`)
  return { table, add, sync, check }
}

async function debezium(): Promise<void> {
  await using servers = new AsyncDisposableStack()
  const { tableSql, psql, startConnect } = await startDatabase({ directory, stack: servers, bootstrap })
  const topic = 'json.public.orders'
  const sync = async (lastId: number): Promise<void> => {
    const hasLast = async () =>
      (await ottla(['consume', topic, '--decode']).catch(() => '')).includes(`"id":${lastId},`)
    await waitUntil(`the row ${lastId}`, hasLast, WAIT)
    assert.match(await ottla(['table', 'sync', topic, '-w', warehouse, '--until', 'caught-up']), / 0 +caught up/)
  }
  await psql(`${tableSql} alter table orders add opens time, add note text; update orders set total = 30`)
  await startConnect()
  await sync(1)
  await psql(`insert into orders select n, n * 1.95, '2026-05-01 12:00:00.123456+02', '2026-05-01'::date + n,
      '09:00:00.000001'::time + n * interval '1 minute', 'é' || n from generate_series(2, 200) n;
    update orders set total = total / 8, opens = null where id % 3 = 0; delete from orders where id % 7 = 0; insert into orders values (201)`)
  await sync(201)
  await psql(`update orders set id = id + 1000 where id % 10 = 0; delete from orders where id % 11 = 0;
    insert into orders values (7, -0.000001); update orders set opens = '23:59:59.999999' where id = 1; insert into orders values (202, 1e15)`)
  await sync(202)

  const cells = `id::text, total::numeric(38, 18)::text, (extract(epoch from placed) * 1e6)::bigint::text, due::text, to_char(opens, 'HH24:MI:SS.US'), note`
  const expected = JSON.parse(await psql(`select json_agg(array[${cells}] order by id) from orders`))
  const queryWith = (micros: string): string => {
    const texts = ['id', 'total', `${micros}(CAST(placed AS TIMESTAMP))`, 'due', 'opens', 'note'].map(
      (cell) => `CAST(${cell} AS STRING)`,
    )
    return `SELECT ${texts.join(', ')} FROM json_public_orders_latest v ORDER BY v.id`
  }
  const viewFor = (...engine: string[]) => ottla(['table', 'view', topic, '-w', warehouse, '--engine', ...engine])
  assert.deepEqual(await runPython('read-duckdb.py', (await viewFor('duckdb')) + queryWith('epoch_us')), expected)
  await spark.addCatalog('folder', { type: 'hadoop', warehouse })
  await spark.sql(await viewFor('spark', '--engine-catalog', 'folder'))
  assert.deepEqual(await spark.sql(queryWith('unix_micros')), expected)
  console.log(`debezium: the view has the ${expected.length} rows of PostgreSQL, in DuckDB and in Spark`)
}
