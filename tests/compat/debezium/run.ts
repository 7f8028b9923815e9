/**
 * Follows docs/develop/change-data.md with a real PostgreSQL and Debezium, and compares the values in `ottla sql` with
 * PostgreSQL's, after a snapshot, inserts, updates, a delete and an added column. It uses Connect's JsonConverter, and
 * also Confluent's AvroConverter, which is not on Maven Central, if `--avro-converter` gives its class path.
 */
import assert from 'node:assert/strict'
import { parseArgs } from 'node:util'
import { createTopics } from '@ottla/client/admin'
import { AssignedConsumer } from '@ottla/client/consumer'
import { Kafka } from '@ottla/client/kafka'
import { BrokerProcess } from '../../support/broker-process.ts'
import { ottlaAt } from '../../support/ottla-command.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { COLUMNS } from './columns.ts'
import { startDatabase, WAIT } from './database.ts'

const ROWS = 6

const avroConverter = parseArgs({ options: { 'avro-converter': { type: 'string' } } }).values['avro-converter']
/** The topic prefix of each connector, and the column that has the changed row. */
const PIPELINES = { json: 'payload.after', ...(avroConverter === undefined ? {} : { shop: 'after' }) }
using directory = new TempDirectory('debezium')
await using stack = new AsyncDisposableStack()
const broker = stack.use(await BrokerProcess.start({ dataDir: directory.of('data') }))
const kafka = stack.use(new Kafka({ brokers: broker.bootstrap }))
const ottla = ottlaAt(broker.bootstrap)
const { tableSql, connectPort, psql, startConnect } = await startDatabase({
  directory,
  stack,
  bootstrap: broker.bootstrap,
  avroConverter,
})

const names = COLUMNS.map((_, i) => `c${i}`)
const quoted = (text: string | undefined | null): string => (text == null ? 'null' : `'${text.replaceAll("'", "''")}'`)

async function insertRows(firstId: number): Promise<void> {
  const rows = Array.from(
    { length: ROWS },
    (_, i) => `(${firstId + i}, ${COLUMNS.map(({ values }) => quoted(values[i]))})`,
  )
  await psql(`insert into orders(id, ${names}) values ${rows}`)
}

async function query(sql: string): Promise<Record<string, unknown>[]> {
  const text = await ottla(['sql', sql, '--format', 'jsonl'])
  // The defaults in the schema of an envelope have mixed types.
  const lines = text.split('\n').filter((line) => line !== '' && !line.startsWith('ottla: The column "schema"'))
  return lines.map((line) => (line.startsWith('{') ? JSON.parse(line) : assert.fail(line)))
}

/**
 * DuckDB casts the text that PostgreSQL prints for each value to the expected type, and compares it with the value from
 * the topic.
 */
async function compare(prefix: string, row: string): Promise<number> {
  const table = `(select unnest(${row}) from latest."${prefix}.public.orders")`
  const printed = COLUMNS.map((column, i) => (column.printed ?? 'X::text').replace('X', names[i]!))
  const rows: string[][] = JSON.parse(await psql(`select json_agg(array[id::text, ${printed}]) from orders`))
  const stored = `(values ${rows.map((cells) => `(${cells.map(quoted)})`)}) stored(id, ${names})`
  const [first] = await query(`select [${names.map((name) => `typeof(${name})`)}] as types from ${table} limit 1`)
  assert.deepEqual(
    first!['types'],
    COLUMNS.map(({ sqlType }) => sqlType),
  )
  const differences = COLUMNS.map(({ type, sqlType }, i) => {
    const [own, other] = [`own.c${i}`, `stored.c${i}::${sqlType}`]
    return `case when ${own} is distinct from ${other} then concat('${type}: ', ${own}::varchar, ' for ', stored.c${i}) end`
  })
  const cells = `own.id is not null and stored.id is not null as "isPaired", concat_ws('; ', ${differences}) as differences`
  const compared = await query(`select ${cells} from ${table} own full join ${stored} on own.id = stored.id::int`)
  assert.deepEqual(
    compared,
    rows.map(() => ({ isPaired: true, differences: '' })),
  )
  return rows.length * COLUMNS.length
}

/** Checks the page's order in the client, and that `produce` takes what `consume --decode` prints. */
async function checkAvroTools(topic: string): Promise<void> {
  const client = await kafka.client()
  const bigints = [names[COLUMNS.findIndex(({ type }) => type === 'bigint')]!]
  const format = (await kafka.registry()).avro<{ after: object; ts_ms: unknown }>('latest', {
    connectTypes: true,
    bigints,
  })
  const changes = []
  await using consumer = await AssignedConsumer.open(client, {
    assignments: [{ topic, partition: 0, from: 0, until: 'end' }],
  })
  for await (const { value, headers } of consumer.records()) {
    if (value !== null) changes.push(await format.decode(value, { topic, part: 'value', headers }))
  }
  assert.partialDeepStrictEqual(changes[0]!.after, {
    id: 1,
    total: '12.95',
    placed: '2026-05-01T12:00:00.000000Z',
    due: '2026-05-31',
  })
  assert.equal(typeof changes[0]!.ts_ms, 'number')
  const lines = (await ottla(['consume', topic, '--decode'])).split('\n').filter((line) => line.includes('"added"'))
  await createTopics(client, [{ name: 'copy', partitions: 1 }])
  await ottla(['produce', 'copy', '--schema', `${topic}-value`], { file: lines.join('\n') })
  assert.deepEqual(
    await query('select after from copy'),
    (await query(`select after from "${topic}"`)).slice(-lines.length),
  )
}

await psql(`${tableSql} create type mood as enum ('sad', 'happy');
  alter table orders ${COLUMNS.map(({ type }, i) => `add ${names[i]} ${type}`)}`)
await insertRows(100)
await startConnect()
await insertRows(200)
await psql(`update orders set total = 7 where id = 201; delete from orders where id = 105;
  alter table orders add added int not null default 3`)
await insertRows(300)

for (const [prefix, row] of Object.entries(PIPELINES)) {
  const topic = `${prefix}.public.orders`
  const hasLast = async () => {
    const status = await (await fetch(`http://127.0.0.1:${connectPort}/connectors/${prefix}/status`)).text()
    assert.doesNotMatch(status, /FAILED/, status)
    return (await ottla(['consume', topic, '--decode']).catch(() => '')).includes(`"id":${300 + ROWS - 1},`)
  }
  await waitUntil(`the last change in ${topic}`, hasLast, WAIT)
  assert.match(
    await ottla(['consume', topic, '--decode']),
    /"total":12.95,"placed":"2026-05-01T12:00:00.000000Z","due":"2026-05-31"/,
  )
  console.log(`${topic}: ${await compare(prefix, row)} values of ${COLUMNS.length} types are equal to PostgreSQL's`)
}
if (avroConverter !== undefined) {
  const [sums] = await query(
    'select sum(after.added) || $$ $$ || sum(after.total) as text from latest."shop.public.orders"',
  )
  assert.equal(sums!['text'], await psql(`select sum(added) || ' ' || sum(total) from orders`))
  await checkAvroTools('shop.public.orders')
  console.log('The client decodes every change, and ottla produce takes what ottla consume --decode prints')
}
