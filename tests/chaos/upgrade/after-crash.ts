/**
 * Upgrades a broker that lost power with records in its journal, and with two open transactions: one producer continues, the other
 * never returns.
 *
 *   npm run interop -- upgrade-after-crash REVISION
 */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { deferred } from '@ottla/base'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { AssignedConsumer } from '@ottla/client/consumer'
import { Producer, type Transaction } from '@ottla/client/producer'
import { BrokerProcess } from '../../support/broker-process.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { Power } from '../crash/power.ts'
import { Installation } from './installation.ts'

const PARTITIONS = Array.from({ length: 50 }, (_, partition) => partition)
const READ_MS_MAX = 60_000

const [revision] = process.argv.slice(2)
assert.ok(revision !== undefined, 'Missing argument: the Git revision to upgrade from')
using earlier = await Installation.of(revision)
using directory = new TempDirectory('upgrade-after-crash')
const dataDir = directory.of('data')
const power = await Power.on(dataDir)
await using old = await BrokerProcess.start({ dataDir, ottla: earlier.ottla, wrapper: power.wrapper })
await using client = await openClient({ bootstrap: old.bootstrap })
await createTopics(client, [{ name: 't', partitions: PARTITIONS.length }])

const sendToAll = (sender: Producer | Transaction, value: string) =>
  Promise.all(PARTITIONS.map((partition) => sender.send('t', { partition, value })))
await using plain = new Producer(client)
await using continuing = new Producer(client, { transactionalId: 'continuing' })
await using vanishing = new Producer(client, { transactionalId: 'vanishing', transactionTimeoutMs: 5_000 })
for (const value of ['first', 'second']) {
  for (const producer of [continuing, vanishing]) await producer.transaction((open) => sendToAll(open, value))
}
const [isOpen, isOver] = [deferred<unknown>(), deferred<void>()]
const vanished = vanishing.transaction((open) => {
  isOpen.resolve(sendToAll(open, 'never committed'))
  return isOver.promise
})
await isOpen.promise

await using started = new AsyncDisposableStack()
await continuing.transaction(async (open) => {
  await sendToAll(open, 'before')
  await sendToAll(plain, 'plain')
  await old.kill()
  const lostBytes = power.fail()
  const journals = readdirSync(dataDir).filter((name) => name.startsWith('.ottla_journal')).length
  console.log(`The power failure discarded ${lostBytes} bytes of the segments; journal files: ${journals}`)
  started.use(await BrokerProcess.start({ dataDir, listen: old.bootstrap }))
  await sendToAll(open, 'after')
})

const expected = ['first', 'first', 'second', 'second', 'before', 'plain', 'after']
const found = PARTITIONS.map((): string[] => [])
const assignments = PARTITIONS.map((partition) => ({ topic: 't', partition, from: 'beginning' as const }))
await using consumer = await AssignedConsumer.open(client, { assignments, isolation: 'read_committed' })
for await (const { partition, value } of consumer.records({ signal: AbortSignal.timeout(READ_MS_MAX) })) {
  found[partition]!.push(`${value}`)
  if (found.every((values) => values.includes('after'))) break
}
for (const values of found) assert.deepEqual(values, expected)
isOver.resolve()
await assert.rejects(vanished)
console.log(`All ${found.flat().length} committed records survived, and the abandoned transaction was aborted`)
