/** The runbooks of docs/develop. tests/e2e/manual.test.ts runs the TypeScript blocks of these pages. */
import assert from 'node:assert/strict'
import { symlinkSync } from 'node:fs'
import { Child } from '../../support/child.ts'
import type { ManualPage } from '../../support/manual-page.ts'
import { initProject } from '../../support/reader-project.ts'
import { readCsvFiles } from './csv-files.ts'
import { createTopic, produce, startBroker } from './states.ts'

export async function consumerGroups(page: ManualPage): Promise<void> {
  await using broker = await startBroker(page)
  const ordersAt = (partition: number, hours: readonly number[]) =>
    hours.map((hour) => ({ partition, value: 'order', timestampMs: Date.UTC(2025, 5, 1, hour) }))
  const topic = { name: 'orders', partitions: 2, configs: { 'retention.ms': '-1' } }
  await createTopic(broker, topic, [...ordersAt(0, [10, 11, 13, 14]), ...ordersAt(1, [11, 13, 14])])
  await page.shell('ottla consume orders --group billing --count 7')
  await produce(broker, 'orders', ordersAt(0, [15, 16]))
  await page.runUntilShown('group describe')
  await page.run('reset-offsets')
  await page.shell('ottla group reset-offsets billing --topic orders --to 2025-06-01T12:00Z --execute')
  assert.match(await page.shell('ottla group describe billing'), /^orders +0 +2 .*\norders +1 +1 /m)
}

export async function transactions(page: ManualPage): Promise<void> {
  await using broker = await startBroker(page, { settings: ['transaction.state.log.num.partitions=1'] })
  page.substitute('kafka1:9092', broker.bootstrap)
  page.substitute("from 'ottla'", `from '${import.meta.resolve('@ottla/client/kafka')}'`)
  await page.run('topic create')
  const file = page.directory.write('billing.mts', [page.take('ts', 'transactionalId')])
  await using _program = new Child([process.execPath, file], { stderr: 'inherit' })
  await page.runUntilShown('consume invoices')
}

export async function csv(page: ManualPage): Promise<void> {
  const settings = ['transaction.state.log.num.partitions=1', 'group.initial.rebalance.delay.ms=0']
  await using broker = await startBroker(page, { settings })
  page.substitute('127.0.0.1:9092', broker.bootstrap)
  await initProject(page.directory)
  symlinkSync(process.execPath, page.directory.of('.bin/node'))
  page.directory.write('sales.mts', [page.take('ts', 'StreamsApp')])
  for (const part of ['orders.csv', 'from orders', 'create sales', 'node sales.mts']) await page.run(part)
  await page.runUntilShown('from sales')
  await using _live = new Child(page.commandLine(page.take('sh', '--live')), { stderr: 'inherit' })
  await page.run('echo')
  await page.runUntilShown('from sales')
  await page.run('produce products', { exitCode: 1 })
  await readCsvFiles(page)
}

export async function schemas(page: ManualPage): Promise<void> {
  await using _broker = await startBroker(page, { settings: ['transaction.state.log.num.partitions=1'] })
  for (const part of ['schema register', '--decode', 'with-default']) await page.run(part)
  await page.run('without-default', { exitCode: 1 })
}

export async function tables(page: ManualPage): Promise<void> {
  await using _broker = await startBroker(page)
  for (const part of ['--until caught-up', 'table status']) await page.run(part)
}
