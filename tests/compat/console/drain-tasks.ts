/** Drains that are cancelled or interrupted, and what the pages show after a broker has stopped. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import {
  createTopics,
  deleteTopics,
  describeLogDirs,
  describeTopics,
  incrementalAlterConfigs,
  listPartitionReassignments,
  listTopics,
} from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { serveStandalone } from '@ottla/server/standalone'
import type { Page } from 'playwright-core'
import { reservePort } from '../../support/ports.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { dialogOf } from './secured-console.ts'
import { confirm, type ThreeMachines } from './three-machines.ts'

const RATES = ['leader', 'follower'].map((role) => `${role}.replication.throttled.rate`)

export function drainTasks(started: () => ThreeMachines): void {
  /** A follower gets one batch with each fetch, so a low throttle holds the moves of this topic for minutes. */
  async function createSlow(name: string, assignments: number[][]): Promise<void> {
    const { client } = started()
    await createTopics(client, [{ name, assignments }])
    await using producer = new Producer(client)
    for (let i = 0; i < 8; i++)
      await producer.sendBatch(
        name,
        assignments.map((_, partition) => ({ partition, value: randomBytes(4_096) })),
      )
  }

  async function startDrain(page: Page, { isGradual }: { isGradual: boolean }): Promise<void> {
    const dialog = await dialogOf(page, 'Start the moves')
    await dialog.getByLabel('MiB per second').fill('0.00001')
    await dialog.getByLabel('Move 20 partitions at a time').setChecked(isGradual)
    await confirm(dialog)
    await page.getByText('Remaining moves').waitFor()
  }

  test('a cancelled drain leaves the broker open, and the replicas in their order', async () => {
    const { client } = started()
    const others = (await listTopics(client)).filter(({ name }) => !name.startsWith('_'))
    await deleteTopics(
      client,
      others.map(({ name }) => name),
    )
    await createSlow('ordered', [
      [3, 1],
      [3, 2],
    ])
    const page = await started().open('/brokers/plan?drain=3')
    await startDrain(page, { isGradual: false })
    await page.getByText('Broker 3 is cordoned').waitFor()
    await confirm(await dialogOf(page, 'Cancel the moves'))
    await page.getByText('The moves were cancelled').waitFor()
    await waitUntil('the old state', async () => {
      const replicas = (await describeTopics(client, ['ordered']))[0]!.partitions.map((one) => one.replicas)
      return replicas.join(' ') === '3,1 3,2' && !(await describeLogDirs(client)).some(({ isCordoned }) => isCordoned)
    })
    await deleteTopics(client, ['ordered'])
  })

  test('a drain whose console restarts is unfinished until the broker is empty', async () => {
    const { client, console } = started()
    await createSlow(
      'single',
      Array.from({ length: 25 }, () => [3]),
    )
    const cluster = {
      bootstrap: console.cluster.login,
      mechanisms: ['SCRAM-SHA-256'],
      tls: null,
      shortcuts: [],
    } as const
    const options = { host: '127.0.0.1', port: await reservePort(), cluster, settings: {}, logger: new MemoryLogger() }
    let page: Page
    {
      await using _ = await serveStandalone('console', options)
      page = await console.open('admin', `http://127.0.0.1:${options.port}/brokers/plan?drain=3`)
      await startDrain(page, { isGradual: true })
    }
    await using _ = await serveStandalone('console', options)
    const changes = RATES.map((name) => ({ name, operation: 'set', value: '1000000000' }) as const)
    await incrementalAlterConfigs(
      client,
      ['1', '2', '3'].map((name) => ({ resource: { type: 'broker', name }, changes })),
    )
    await waitUntil('the started moves', async () => (await listPartitionReassignments(client)).length === 0)
    const left = (await describeTopics(client, ['single']))[0]!.partitions.filter(({ replicas }) =>
      replicas.includes(3),
    )
    assert.ok(left.length > 0)
    await page.getByText(`The drain is unfinished. Replicas still on broker 3: ${left.length}.`).waitFor()
    await page.getByRole('link', { name: 'Plan again' }).click()
    await confirm(await dialogOf(page, 'Start the moves'))
    await page.getByText('The drain of broker 3 has ended.').waitFor()
    await confirm(await dialogOf(page, 'Uncordon'))
    await waitUntil(
      'the cordon to end',
      async () => !(await describeLogDirs(client)).some(({ isCordoned }) => isCordoned),
    )
    await page.context().close()
  })

  test('a problem names its topics, whose partitions show their replicas on a phone', async () => {
    const { client, brokers } = started()
    const configs = { 'min.insync.replicas': '2' }
    await createTopics(
      client,
      ['strict-a', 'strict-b'].map((name) => ({ name, assignments: [[1, 3]], configs })),
    )
    await brokers[2]!.close()
    const page = await started().open('/')
    await page.setViewportSize({ width: 390, height: 800 })
    await page.locator('.problems li', { hasText: 'under min ISR' }).getByRole('link', { name: 'strict-b' }).click()
    await page.locator('.replica.out', { hasText: '3' }).waitFor()
  })
}
