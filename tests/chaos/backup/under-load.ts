/** Backs up a secured cluster while applications run, and checks each restore against a ledger. */
import assert from 'node:assert/strict'
import { rowsOf } from '@ottla/backup/testing/backup-fixture.ts'
import { systemTimers } from '@ottla/base/time'
import { formats, TypedTopic } from '@ottla/client'
import { describeTopics, groupPositions, listAcls, listConfigResources, listQuotas } from '@ottla/client/admin'
import type { Kafka } from '@ottla/client/kafka'
import { StreamsApp } from '@ottla/streams'
import { assertAtLeast } from '../../support/least-work.ts'
import { run } from '../../support/processes.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { passwordOf, Site } from './site.ts'

const SCHEMA = { type: 'record', name: 'Order', fields: [{ name: 'id', type: 'string' }] }
const KEYS = 20
const BETWEEN_BACKUPS_MS = 2000

/** What has been acknowledged. `places` has `PARTITION OFFSET KEY` for each committed order. */
interface Ledger {
  readonly places: string[]
  readonly jobs: string[]
  readonly clicks: string[]
  readonly state: Map<string, number>
}

const ordersOf = async (kafka: Kafka) =>
  new TypedTopic('orders', { value: (await kafka.registry()).avro<{ id: string }>(SCHEMA) })

/** Repeats a step until the disposal. */
function repeating(step: (index: number) => Promise<unknown>): AsyncDisposable {
  let isStopped = false
  const running = (async () => {
    for (let index = 0; !isStopped; index++) await Promise.all([step(index), systemTimers.sleep(30)])
  })()
  return {
    [Symbol.asyncDispose]: () => {
      isStopped = true
      return running
    },
  }
}

/** Aborts every third transaction. */
async function produceOrders(kafka: Kafka, ledger: Ledger): Promise<AsyncDisposable> {
  const [orders, producer] = [await ordersOf(kafka), await kafka.producer({ transactionalId: 'shop' })]
  const abort = new Error('Abort')
  return repeating(async (index) => {
    const keys = [...'abcdefghijklmnopqrst'].map((part) => `${index % 3 === 2 ? 'aborted' : 'order'}-${index}${part}`)
    const places = await producer
      .transaction(async (transaction) => {
        const sent = await Promise.all(keys.map((key) => orders.send(transaction, { key, value: { id: key } })))
        if (index % 3 === 2) throw abort
        return sent.map(({ partition, offset }, at) => `${partition} ${offset} ${keys[at]}`)
      })
      .catch((error) => (error === abort ? [] : Promise.reject(error)))
    ledger.places.push(...places)
  })
}

function produceOthers(kafka: Kafka, ledger: Ledger): AsyncDisposable {
  const mails = kafka.queue('mails', { value: formats.text })
  const produce = async (index: number): Promise<void> => {
    const key = `key-${index % KEYS}`
    await Promise.all([
      mails.add(`job-${index}`, { id: `job-${index}`, delayMs: index % 5 === 0 ? 3000 : 0 }),
      kafka.send('clicks', { key: `click-${index}`, value: key }),
      kafka.send('state', { key, value: String(index) }),
    ])
    ledger.jobs.push(`job-${index}`)
    ledger.clicks.push(key)
    ledger.state.set(key, index)
  }
  return repeating((round) => Promise.all([0, 1, 2, 3, 4].map((index) => produce(5 * round + index))))
}

/** Writes a bill for each order. Without `from`, a group that lacks its offsets would skip records. */
async function startBilling(site: Site, from: 'beginning' | 'end'): Promise<Kafka> {
  const kafka = site.kafka()
  const orders = await ordersOf(kafka)
  const consumer = await kafka.consumer({ group: 'billing', topics: ['orders'], isolation: 'read_committed', from })
  void consumer.forEach(async (record) => {
    const order = await orders.decode(record)
    if (order.error !== null) throw order.error
    await kafka.send('bills', { key: order.value!.id, value: '' })
  })
  return kafka
}

/** Starts the queue's worker, and a stream application that counts the clicks through a repartition topic. */
async function startWorkers(site: Site): Promise<Kafka> {
  const kafka = site.kafka()
  void kafka
    .queue('mails', { value: formats.text })
    .work(async ({ value }) => void (await kafka.send('sent', { key: value, value: '' })), { concurrency: 5 })
  const app = new StreamsApp({ id: 'counter' })
  app
    .stream(new TypedTopic('clicks', { value: formats.text }))
    .groupBy((key) => key)
    .count('counts')
    .updates()
    .to(new TypedTopic('counts', { value: formats.json<number>() }))
  await app.start({ kafka, stateDirectory: site.directory.of('state') })
  return kafka
}

async function read(site: Site, topic: string) {
  await using kafka = site.kafka()
  return await rowsOf(await kafka.client(), topic)
}

/** Waits until `results` has a record for each of the keys. */
async function untilProcessed(site: Site, keys: readonly string[], results: string): Promise<void> {
  const check = async () => {
    const done = new Set((await read(site, results)).map(({ key }) => key))
    const missing = keys.filter((key) => !done.has(key))
    return missing.length === 0 || { missing: `${missing}` }
  }
  await waitUntil(`the records of ${results}`, check, { intervalMs: 1000 })
}

/** Checks the restored orders against the ledger and the original topic, and that their group skips none. */
async function checkOrders(site: Site, ledger: Ledger, original: readonly object[]): Promise<number> {
  const rows = await read(site, 'orders')
  const places = new Set(rows.map(({ partition, offset, key }) => `${partition} ${offset} ${key}`))
  assert.deepEqual(
    ledger.places.filter((place) => !places.has(place)),
    [],
  )
  const originals = new Set(original.map((row) => JSON.stringify(row)))
  assert.deepEqual(
    rows.filter((row) => !originals.has(JSON.stringify(row))),
    [],
  )
  await using kafka = site.kafka()
  const client = await kafka.client()
  assert.deepEqual(
    (await describeTopics(client, ['orders']))[0]!.partitions.map(({ replicas }) => replicas.length),
    [3, 3, 3],
  )
  assert.deepEqual(await listConfigResources(client, 'link'), [])
  const offsets = await groupPositions(client, 'billing', {})
  assert.equal(offsets.filter(({ offset }) => offset > 0).length, 3)
  await using _billing = await startBilling(site, 'end')
  await untilProcessed(
    site,
    rows.map(({ key }) => key),
    'bills',
  )
  return rows.length
}

async function checkOthers(site: Site, ledger: Ledger): Promise<void> {
  const latest = async (topic: string) =>
    new Map((await read(site, topic)).map(({ key, value }) => [key, Number(value)]))
  const state = await latest('state')
  for (const [key, index] of ledger.state) assert.ok(state.get(key)! >= index, `${key} must not be older than ${index}`)
  await using _workers = await startWorkers(site)
  const jobs = (await read(site, 'mails')).map(({ value }) => value!)
  await untilProcessed(site, [...ledger.jobs, ...jobs], 'sent')
  const clicks = Map.groupBy(await read(site, 'clicks'), ({ value }) => value!)
  assert.ok([...clicks.values()].flat().length >= ledger.clicks.length)
  const isCounted = async () => {
    const counts = await latest('counts')
    return [...clicks].every(([key, { length }]) => counts.get(key)! >= length)
  }
  await waitUntil('the counts of all clicks', isCounted, { intervalMs: 1000 })
}

async function accessOf(site: Site) {
  await using kafka = site.kafka()
  const client = await kafka.client()
  return [new Set(await listAcls(client)), await listQuotas(client)]
}

/** Starts the applications. Those of the orders can be stopped before the others. */
async function startLoad(site: Site) {
  await site.allowBackups()
  for (const topic of ['orders', 'bills', 'clicks', 'counts', 'sent'])
    await site.ottla('admin', `topic create ${topic} --partitions 3 --replication-factor 3`)
  await site.ottla(
    'admin',
    'topic create state -s cleanup.policy=compact -s segment.ms=300 -s min.cleanable.dirty.ratio=0.01',
  )
  await site.ottla('admin', 'quota set --user shop --produce 10MB')
  const ledger: Ledger = { places: [], jobs: [], clicks: [], state: new Map() }
  await using stack = new AsyncDisposableStack()
  const kafka = stack.use(site.kafka())
  stack.use(produceOthers(kafka, ledger))
  stack.use(await startWorkers(site))
  const orders = stack.use(new AsyncDisposableStack())
  orders.use(await produceOrders(kafka, ledger))
  orders.use(await startBilling(site, 'beginning'))
  const hasCommitted = async () => (await groupPositions(await kafka.client(), 'billing', {})).length === 3
  await waitUntil('the first commits', hasCommitted, { intervalMs: 500 })
  return Object.assign(stack.move(), { ledger, orders })
}

/** Backs up into a bucket, and then removes all brokers, and the directory in which the commands have run. */
export async function lostSite(url: string, { runs, keep }: { runs: number; keep: number }): Promise<string> {
  const { before, original, access } = await (async () => {
    await using site = await Site.start()
    await using load = await startLoad(site)
    let acknowledged = load.ledger
    for (let count = 0; count < runs; count++) {
      acknowledged = structuredClone(load.ledger)
      assert.doesNotMatch(await site.ottla('backup', `backup create ${url} --keep ${keep}`), /Warning/)
    }
    await load.disposeAsync()
    return { before: acknowledged, original: await read(site, 'orders'), access: await accessOf(site) }
  })()
  assertAtLeast(20, { orders: before.places.length, jobs: before.jobs.length })
  await using empty = await Site.start()
  assert.equal((await empty.ottla('admin', `backup verify ${url}`)).match(/ is intact\n/g)?.length, keep)
  await empty.ottla('admin', `backup restore ${url} --execute`)
  assert.deepEqual(await accessOf(empty), access)
  const count = await checkOrders(empty, before, original)
  await checkOthers(empty, before)
  return `After ${runs} runs, ${count} orders were restored; ${before.places.length} orders and ${before.jobs.length} jobs were acknowledged before the last one`
}

export async function underLoad(): Promise<string> {
  await using site = await Site.start()
  await using load = await startLoad(site)
  const { ledger, orders } = load
  const path = site.directory.of('backups')
  const backUp = async () => {
    await systemTimers.sleep(BETWEEN_BACKUPS_MS)
    const before = structuredClone(ledger)
    const output = await site.ottla('backup', `backup create ${path} --rate-limit 200KB`)
    return { before, output, id: /the backup (\S+):/.exec(output)![1] }
  }
  await backUp()
  await backUp()
  const third = await backUp()
  assertAtLeast(20, { orders: third.before.places.length, jobs: third.before.jobs.length })
  assert.match(third.output, /SCRAM passwords of admin, backup/)
  await orders.disposeAsync()
  const original = await read(site, 'orders')
  await site.ottla('admin', 'topic delete orders')
  assert.match((await backUp()).output, /^Deleted since the backup \S+: orders$/m)
  await site.ottla('admin', `backup restore ${path} --topic orders --backup ${third.id} --execute`)
  const count = await checkOrders(site, third.before, original)
  await load.disposeAsync()
  await site.ottla('backup', `backup verify ${path}`)
  assert.equal((await run('grep', ['-r', passwordOf('backup'), path])).exitCode, 1)

  await using empty = await Site.start()
  await empty.ottla('admin', `backup restore ${path} --backup ${third.id} --execute`)
  assert.deepEqual(await accessOf(empty), await accessOf(site))
  assert.equal(await checkOrders(empty, third.before, original), count)
  await checkOthers(empty, third.before)
  return `${count} orders were restored twice; ${third.before.jobs.length} jobs and clicks were acknowledged before the backup`
}
