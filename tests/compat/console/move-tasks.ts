/** Balancing and draining brokers, as users with and without the permissions. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import {
  createTopics,
  deleteTopics,
  describeConfigs,
  describeTopics,
  incrementalAlterConfigs,
  listPartitionReassignments,
} from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import type { Page } from 'playwright-core'
import { waitUntil } from '../../support/wait-until.ts'
import type { OperatedCluster } from './operated-cluster.ts'
import { commandIn, dialogOf, type Grant, goTo, refusalOf, type SecuredConsole } from './secured-console.ts'

const BROKERS = ['1', '2'].map((name) => ({ type: 'broker', name }) as const)
const OPERATOR: readonly Grant[] = [
  ...(['alter', 'alterConfigs'] as const).map((operation): Grant => [operation, 'cluster']),
  ...(['describe', 'alterConfigs'] as const).map((operation): Grant => [operation, 'topic', '*']),
]

/** Creates a topic on broker 2, which a throttle of 100 bytes per second cannot copy within the time of a test. */
export async function createSlowTopic({ client }: SecuredConsole, name: string): Promise<void> {
  await createTopics(client, [{ name, assignments: [[2]] }])
  await using producer = new Producer(client)
  for (let i = 0; i < 60; i++) await producer.send(name, { value: randomBytes(1024) })
}

export function moveTasks(started: () => OperatedCluster): void {
  const replicasOf = async (topic: string) =>
    (await describeTopics(started().console.client, [topic]))[0]!.partitions[0]?.replicas.join()

  async function untilUnthrottled(topic: string): Promise<void> {
    await waitUntil('the throttle to be removed', async () => {
      const described = await describeConfigs(started().console.client, [...BROKERS, { type: 'topic', name: topic }])
      const entries = described.flatMap((one) => one.entries)
      return !entries.some(({ name, source }) => /throttled/.test(name) && /topic|dynamic/.test(source))
    })
  }

  async function startDrain(page: Page, rate: string): Promise<string> {
    const dialog = await dialogOf(page, 'Start the moves')
    await dialog.getByLabel('MiB per second').fill(rate)
    const command = await commandIn(dialog)
    await dialog.getByRole('button', { name: 'Start the moves' }).click()
    return command
  }

  test('an operator drains a broker, follows the moves in another console, and cancels them', async () => {
    const { console, origins } = started()
    await createSlowTopic(console, 'heavy')
    await console.addUser('operator', ...OPERATOR)
    const page = await console.open('operator', `${origins[0]}/brokers/2`)
    await page.getByRole('link', { name: 'Drain' }).click()
    await page.getByRole('row', { name: /^heavy 0 2 → 1 [\d.]+\sKiB$/ }).waitFor()
    await page.getByRole('row', { name: /^Broker 2 [\d.]+\sKiB → / }).waitFor()
    assert.equal(await startDrain(page, '0.0001'), 'ottla cluster drain 2 --execute --throttle 0.0001MiB')
    const progress = { name: /^heavy 0 2 → 1 .*\/ [\d.]+\sKiB$/ }
    await page.getByRole('row', progress).waitFor()
    await page.reload()
    await page.getByRole('row', progress).waitFor()
    await page.context().close()

    await console.addUser('watcher', ['describe', 'cluster'], ['describe', 'topic', 'heavy'])
    const watching = await console.open('watcher', `${origins[1]}/brokers`)
    await watching.getByRole('row', progress).waitFor()
    assert.match((await watching.locator('.moves .facts').textContent())!, /ThrottleUnknown/)
    assert.equal(await refusalOf(watching, 'Cancel the moves'), 'You need the Alter permission on the cluster.')
    assert.equal((await watching.request.delete(`${origins[1]}/api/v1/moves`)).status(), 403)
    await watching.context().close()

    const other = await console.open('operator', `${origins[1]}/brokers`)
    await other.getByText(/^105\sB\/s$/).waitFor()
    await (await dialogOf(other, 'Cancel the moves')).getByRole('button', { name: 'Cancel the moves' }).click()
    await other.getByText('The moves were cancelled').waitFor()
    await untilUnthrottled('heavy')
    await waitUntil('the old replicas', async () => (await replicasOf('heavy')) === '2')
    await other.context().close()
  })

  test('a stale plan is refused, and the page that starts a plan removes its throttle at the end', async () => {
    const { console, origins } = started()
    await createTopics(console.client, [{ name: 'fleeting', assignments: [[2]] }])
    await createSlowTopic(console, 'lasting')
    const page = await console.open('admin', `${origins[0]}/brokers`)
    await page.getByRole('link', { name: 'Balance or drain' }).click()
    await page.getByRole('checkbox', { name: 'Broker 2' }).check()
    await page.getByRole('row', { name: /^fleeting 0 2 → 1/ }).waitFor()
    await deleteTopics(console.client, ['fleeting'])
    await waitUntil('the deletion', async () => (await replicasOf('fleeting')) === undefined)
    await startDrain(page, '50')
    await page.getByText('The plan is stale, and no move was started: fleeting-0 no longer exists').waitFor()
    assert.equal(await replicasOf('lasting'), '2')
    await page.getByRole('button', { name: 'Cancel', exact: true }).click()
    await page.getByRole('row', { name: /^fleeting/ }).waitFor({ state: 'detached' })
    await startDrain(page, '50')
    await page.getByText('The drain of broker 2 has ended.').waitFor()
    await untilUnthrottled('lasting')
    assert.equal(await replicasOf('lasting'), '1')

    await goTo(page, '/brokers/plan')
    await page.getByRole('row', { name: /^Broker 2 .*→/ }).waitFor()
    const dialog = await dialogOf(page, 'Start the moves')
    await dialog.getByLabel('Throttle the replication').uncheck()
    assert.equal(await commandIn(dialog), 'ottla cluster balance --execute')
    // The page ends its plan by removing any throttle, which must not be that of the next test.
    const [finished] = await Promise.all([
      page.waitForResponse(`${origins[0]}/api/v1/moves/finish`),
      dialog.getByRole('button', { name: 'Start the moves' }).click(),
    ])
    assert.ok(finished.ok(), await finished.text())
    await waitUntil('the balance', async () => {
      const { moves } = await (await page.request.get(`${origins[0]}/api/v1/moves/plan`)).json()
      return moves.length === 0 && (await listPartitionReassignments(console.client)).length === 0
    })
    await page.context().close()
  })

  test('a throttle that outlives its moves is shown on the Overview page until somebody removes it', async () => {
    const { console, origins } = started()
    const changes = [{ name: 'leader.replication.throttled.rate', operation: 'set', value: '1000' }] as const
    await createTopics(console.client, [{ name: 'forgotten', assignments: [[1]] }])
    await incrementalAlterConfigs(console.client, [{ resource: BROKERS[1]!, changes }])
    await console.addUser('successor', ...OPERATOR)
    const page = await console.open('successor', `${origins[0]}/`)
    await page.locator('.caution', { hasText: 'their throttle is still set' }).getByRole('link').click()
    await (await dialogOf(page, 'Remove the throttle')).getByRole('button', { name: 'Remove the throttle' }).click()
    await untilUnthrottled('forgotten')
    await page.getByText('their throttle is still set').waitFor({ state: 'detached' })
    await page.context().close()
  })

  test('a user is offered only the moves and the throttle that the brokers would accept', async () => {
    const { console, origins } = started()
    await createTopics(
      console.client,
      ['seen', 'unseen'].map((name) => ({ name, assignments: [[2]] })),
    )
    await console.addUser('planner', ['describe', 'cluster'], ['describe', 'topic', 'seen'])
    await console.addUser('mover', ['alter', 'cluster'], ['describe', 'topic', 'seen'])
    const guest = await console.open('guest', `${origins[0]}/brokers`)
    await guest.getByRole('link', { name: 'Broker 2' }).waitFor()
    assert.equal(await guest.getByRole('link', { name: 'Balance or drain' }).count(), 0)
    await guest.context().close()

    const planner = await console.open('planner', `${origins[0]}/brokers/plan?drain=2`)
    await planner.getByText(/The plan omits .* of topics that you are not authorized to describe/).waitFor()
    assert.equal(await refusalOf(planner, 'Start the moves'), 'You need the Alter permission on the cluster.')
    const data = { moves: [{ topic: 'seen', partition: 0, from: [2], to: [1] }] }
    assert.equal((await planner.request.post(`${origins[0]}/api/v1/moves`, { data })).status(), 403)
    await planner.context().close()

    const mover = await console.open('mover', `${origins[0]}/brokers/plan?drain=2`)
    const dialog = await dialogOf(mover, 'Start the moves')
    await dialog.getByText('You need the AlterConfigs permission on the cluster.').waitFor()
    await dialog.getByLabel('Throttle the replication').uncheck()
    await dialog.getByRole('button', { name: 'Start the moves' }).click()
    await mover.getByText('it is unknown whether all are done').waitFor()
    await waitUntil('the move', async () => (await replicasOf('seen')) === '1')
    assert.equal(await replicasOf('unseen'), '2')
    await mover.context().close()
  })
}
