/**
 * Upgrades brokers of each release that were killed, so that this version must recover what that release had stored.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { lineOf, untilAudited } from '@ottla/broker/testing/audit-events.ts'
import { formats } from '@ottla/client'
import { Kafka } from '@ottla/client/kafka'
import type { Producer, Transaction } from '@ottla/client/producer'
import { BrokerProcess } from '../../support/broker-process.ts'
import { needs } from '../../support/debian.ts'
import { reserveAddress } from '../../support/ports.ts'
import { OTTLA, succeed } from '../../support/processes.ts'
import { commandOf, type Release, releases } from '../../support/releases.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { HANG_MS } from '../../support/wait-until.ts'
import { Power } from '../crash/power.ts'
import { UpgradeFixture } from './upgrade-fixture.ts'

/** With this many partitions, a release that has a journal keeps the newest records only there. */
const PARTITIONS = Array.from({ length: 50 }, (_, partition) => partition)
const FIRST_FORMAT_WITH_TRANSACTIONS = 2
const FIRST_FORMAT_WITH_QUEUE_TOPICS = 4
const FIRST_FORMAT_WITH_TABLES_AND_AUDIT = 6
const FIRST_FORMAT_WITHOUT_MIGRATION = 6

/** A standalone broker of a release, with the topic `t`. */
async function startStandalone({ commit, format }: Release, args: readonly string[] = []) {
  await using stack = new AsyncDisposableStack()
  const dataDir = stack.use(new TempDirectory('upgrade-after-crash')).of('data')
  const power = await Power.on(dataDir)
  const brokers = stack.use(new AsyncDisposableStack())
  const old = brokers.use(
    await BrokerProcess.start({
      dataDir,
      listen: await reserveAddress(),
      ottla: await commandOf(commit),
      wrapper: power.wrapper,
      args,
    }),
  )
  const kafka = stack.use(new Kafka({ brokers: old.bootstrap }))
  const admin = await kafka.admin()
  const [created] = await admin.createTopics([
    { name: 't', partitions: PARTITIONS.length, configs: { 'retention.ms': '123456789' } },
  ])
  assert.equal(created?.error, null)
  /**
   * Kills the broker, discards what it has not fsynced, and starts this version at the same address. If that has to
   * migrate the cluster, its first process is killed as soon as it has raised the level.
   */
  const losePowerAndUpgrade = async (): Promise<void> => {
    await old.kill()
    power.fail()
    if (format < FIRST_FORMAT_WITHOUT_MIGRATION) {
      await using interrupted = BrokerProcess.launch({ dataDir, listen: old.bootstrap, args })
      await interrupted.untilPrinted(/metadata-store\.level-raised/)
    }
    brokers.use(await BrokerProcess.start({ dataDir, listen: old.bootstrap, args }))
  }
  return Object.assign(stack.move(), { bootstrap: old.bootstrap, kafka, admin, losePowerAndUpgrade })
}

function sendToAll(sender: Producer | Transaction, value: string): Promise<unknown> {
  return Promise.all(PARTITIONS.map((partition) => sender.send('t', { partition, value })))
}

/** Reads each partition up to the last expected value. */
async function assertCommitted(kafka: Kafka, expected: readonly string[]): Promise<void> {
  const found = PARTITIONS.map((): string[] => [])
  const assignments = PARTITIONS.map((partition) => ({ topic: 't', partition, from: 'beginning' as const }))
  await using reader = await kafka.reader({ assignments, isolation: 'read_committed' })
  for await (const { partition, value } of reader.records({ signal: AbortSignal.timeout(HANG_MS) })) {
    found[partition]!.push(`${value}`)
    if (found.every((values) => values.includes(expected.at(-1)!))) break
  }
  for (const values of found) assert.deepEqual(values, expected)
}

async function keepsRecords(release: Release): Promise<void> {
  await using standalone = await startStandalone(release)
  const { kafka, admin } = standalone
  const producer = await kafka.producer()
  for (const value of ['first', 'second']) await sendToAll(producer, value)
  const offsets = [{ topic: 't', partition: 7, offset: 1 }]
  assert.equal((await admin.alterGroupOffsets('billing', { offsets }))[0]?.error, null)

  await standalone.losePowerAndUpgrade()
  await sendToAll(producer, 'after')
  await assertCommitted(kafka, ['first', 'second', 'after'])
  const committed = await admin.listGroupOffsets('billing')
  assert.deepEqual(
    committed.map(({ topic, partition, offset }) => ({ topic, partition, offset })),
    offsets,
  )
  const [config] = await admin.describeConfigs([{ type: 'topic', name: 't' }])
  assert.equal(config?.entries.find(({ name }) => name === 'retention.ms')?.value, '123456789')
}

async function endsTransactions(release: Release): Promise<void> {
  await using standalone = await startStandalone(release)
  const { kafka } = standalone
  const plain = await kafka.producer()
  const continuing = await kafka.producer({ transactionalId: 'continuing' })
  const vanishing = await kafka.producer({ transactionalId: 'vanishing', transactionTimeoutMs: 5_000 })
  for (const value of ['first', 'second']) {
    for (const producer of [continuing, vanishing]) await producer.transaction((open) => sendToAll(open, value))
  }
  const [isOpen, isOver] = [deferred<unknown>(), deferred<void>()]
  using _ = { [Symbol.dispose]: () => isOver.resolve() }
  const vanished = vanishing.transaction((open) => {
    isOpen.resolve(sendToAll(open, 'never committed'))
    return isOver.promise
  })
  await isOpen.promise

  await continuing.transaction(async (open) => {
    await sendToAll(open, 'before')
    await sendToAll(plain, 'plain')
    await standalone.losePowerAndUpgrade()
    await sendToAll(open, 'after')
  })
  await assertCommitted(kafka, ['first', 'first', 'second', 'second', 'before', 'plain', 'after'])
  isOver.resolve()
  await assert.rejects(vanished)
}

async function keepsJobs(release: Release): Promise<void> {
  await using standalone = await startStandalone(release)
  const queue = standalone.kafka.queue('mails', { value: formats.text })
  const workOn = async (count: number): Promise<string[]> => {
    const [done, drain] = [[] as string[], new AbortController()]
    const signal = AbortSignal.any([drain.signal, AbortSignal.timeout(HANG_MS)])
    const handle = async ({ value }: { value: string }): Promise<void> => {
      if (done.push(value) === count) drain.abort()
    }
    await assert.rejects(queue.work(handle, { signal }))
    return done.toSorted()
  }
  await queue.add('finished', { id: 'once' })
  assert.deepEqual(await workOn(1), ['finished'])
  await queue.add('waiting')
  await queue.add('delayed', { delayMs: 3_000 })

  await standalone.losePowerAndUpgrade()
  assert.equal((await queue.add('duplicate', { id: 'once' })).isDuplicate, true)
  assert.deepEqual(await workOn(2), ['delayed', 'waiting'])
}

async function continuesTable(release: Release): Promise<void> {
  await using standalone = await startStandalone(release)
  using lake = new TempDirectory('upgrade-lake')
  const producer = await standalone.kafka.producer()
  const warehouse = ['--warehouse', lake.path]
  const print = async (ottla: string, ...args: string[]): Promise<string> =>
    `${(await succeed(ottla, [...args, '-b', standalone.bootstrap])).output}`
  const addAndSync = async (ottla: string, value: object): Promise<void> => {
    await sendToAll(producer, JSON.stringify(value))
    await producer.send('t', { value: 'not JSON' })
    await print(ottla, 'table', 'sync', 't', ...warehouse, '--until', 'caught-up')
  }
  await addAndSync(await commandOf(release.commit), { total: 1 })

  await standalone.losePowerAndUpgrade()
  await addAndSync(OTTLA, { total: 10, coupon: 'SPRING' })
  const [{ lag, rows, rejectedRows }] = JSON.parse(await print(OTTLA, 'table', 'status', 't', ...warehouse, '--json'))
  assert.deepEqual({ lag, rows, rejectedRows }, { lag: 0, rows: 2 * PARTITIONS.length, rejectedRows: 2 })
  const files = `read_parquet('${lake.of('t')}/data/**/*.parquet', union_by_name = true, hive_partitioning = false)`
  const sums = await print(OTTLA, 'sql', `select sum(total), count(coupon) from ${files}`, '--format', 'csv')
  assert.equal(sums.split('\n')[1], `${11 * PARTITIONS.length},${PARTITIONS.length}`)
}

async function continuesAuditTrail(release: Release): Promise<void> {
  await using standalone = await startStandalone(release, ['--set', 'audit.enable=true'])
  const client = await standalone.kafka.client()
  const before = await untilAudited(client, 'User:ANONYMOUS CreateTopics topic t Success')

  await standalone.losePowerAndUpgrade()
  await sendToAll(await standalone.kafka.producer(), 'after')
  assert.equal((await standalone.admin.deleteTopics(['t']))[0]?.error, null)
  // The new run reports that the killed run of the release may have lost events.
  const wanted = ['User:ANONYMOUS DeleteTopics topic t Success', 'Gap EVENTS_MAY_BE_LOST']
  const after = await untilAudited(client, (events) => wanted.every((line) => events.map(lineOf).includes(line)))
  assert.deepEqual(after.slice(0, before.length), before)
}

async function keepsReplicatedRecords({ commit }: Release): Promise<void> {
  await using mixed = await UpgradeFixture.start(await commandOf(commit))
  try {
    for (const id of await mixed.inOrder()) await mixed.become(id, { by: 'SIGKILL' })
    assert.ok((await mixed.finish()) > 0)
  } catch (error) {
    throw new Error(`The brokers' logs are\n${mixed.cluster.logs}`, { cause: error })
  }
}

const forStandalone = await needs('gcc')
const forCluster = await needs('etcd-server', 'python3-confluent-kafka')

// Every run of CI opens the data of each format and of the last release. The nightly tier has the other releases.
const all = releases()
const inEveryRun = all.filter(({ format }, index) => format !== all[index - 1]?.format || index === all.length - 1)

for (const release of IS_NIGHTLY ? all.filter((release) => !inEveryRun.includes(release)) : inEveryRun) {
  const { name, format } = release
  test(`records, offsets and settings of ${name} survive a power failure and an upgrade`, forStandalone, () =>
    keepsRecords(release),
  )
  if (format >= FIRST_FORMAT_WITH_TRANSACTIONS)
    test(`open transactions of ${name} commit or abort after a power failure and an upgrade`, forStandalone, () =>
      endsTransactions(release),
    )
  if (format >= FIRST_FORMAT_WITH_QUEUE_TOPICS)
    test(`each job of ${name} runs once across a power failure and an upgrade`, forStandalone, () => keepsJobs(release))
  if (format >= FIRST_FORMAT_WITH_TABLES_AND_AUDIT) {
    test(`an Iceberg table of ${name} is continued after an upgrade, with each record once`, forStandalone, () =>
      continuesTable(release),
    )
    test(`the audit trail of ${name} is continued after a power failure and an upgrade`, forStandalone, () =>
      continuesAuditTrail(release),
    )
  }
}

test('three brokers of the last release lose nothing when each is killed under load and upgraded', forCluster, () =>
  keepsReplicatedRecords(all.at(-1)!),
)
