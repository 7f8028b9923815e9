/** Changes that delete or replace something, and what the pages show of the changes of others. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  alterGroupOffsets,
  alterQuotas,
  createTopics,
  describeTopics,
  incrementalAlterConfigs,
} from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { succeed } from '../../support/processes.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { commandIn, dialogOf } from './secured-console.ts'
import { confirm, isBlockedBy, type ThreeMachines } from './three-machines.ts'

export function changeTasks(started: () => ThreeMachines): void {
  test('a new topic shows the three replicas that it gets by default, and may have fewer', async () => {
    for (const [name, typed, replicas] of [
      ['by-default', '', 3],
      ['by-choice', '2', 2],
    ] as const) {
      const dialog = await dialogOf(await started().open('/topics'), 'New topic')
      await dialog.getByLabel('Name').fill(name)
      await dialog.getByPlaceholder('3 (default)').fill(typed)
      assert.equal(await commandIn(dialog), `ottla topic create ${name}${typed && ' --replication-factor 2'}`)
      await confirm(dialog)
      await waitUntil(
        'the topic',
        async () => (await describeTopics(started().client, [name]))[0]!.partitions[0]?.replicas.length === replicas,
      )
    }
  })

  test('a topic grows only as its plan allows, and Cancel ends the wait for the order', async () => {
    const { client } = started()
    const compacted = { name: 'latest', partitions: 1, configs: { 'cleanup.policy': 'compact' } }
    await createTopics(client, [{ name: 'growing', partitions: 1 }, compacted])
    await using producer = new Producer(client)
    for (const topic of ['growing', 'latest']) await producer.send(topic, { key: 'k', value: 'v' })
    const commit = (offset: number) =>
      alterGroupOffsets(client, 'growers', { offsets: [{ topic: 'growing', partition: 0, offset }] })
    await commit(0)
    const refused = await dialogOf(await started().open('/topics/latest?tab=partitions'), 'Add partitions')
    await isBlockedBy(refused, 'This topic cannot grow.')
    await refused.getByText('ottla topic create latest-v2 --partitions 2 --set cleanup.policy=compact').waitFor()

    const page = await started().open('/topics/growing?tab=partitions')
    const dialog = await dialogOf(page, 'Add partitions')
    await dialog.getByText('growers: consumer group, not reading now, lag 1').waitFor()
    await isBlockedBy(dialog, 'Waiting for the groups to catch up.')
    assert.equal(await commandIn(dialog), 'ottla topic add-partitions growing --total 2 --keep-order')
    await commit(1)
    // If the cancelled request went on, it would end first, and the second would fail as stale.
    await dialog.getByRole('button', { name: 'Add partitions' }).click()
    await dialog.getByRole('button', { name: 'Cancel' }).click()
    await dialogOf(page, 'Add partitions')
    await dialog.getByLabel('Total partitions').fill('3')
    await confirm(dialog)
    await page.getByText('Restart the writers now.').waitFor()
    await waitUntil('the growth', async () => (await describeTopics(client, ['growing']))[0]!.partitions.length === 3)
  })

  test('a retention needs a unit, and says how many records it deletes', async () => {
    const { client, console } = started()
    await createTopics(client, [{ name: 'retained', partitions: 2 }])
    const script = `seq 120 | kcat -P -b ${console.cluster.plaintext} -t retained`
    await succeed('sh', ['-c', script])
    const page = await started().open('/topics/retained?tab=settings')
    await page
      .locator('li', { has: page.getByText('retention.ms', { exact: true }) })
      .getByRole('button')
      .click()
    const dialog = page.getByRole('dialog')
    const value = dialog.getByLabel('Value')
    for (const text of ['7', '1M']) {
      await value.fill(text)
      await isBlockedBy(dialog, 'A duration needs one of the units')
    }
    await value.fill('7 ms')
    await isBlockedBy(dialog, 'This permanently deletes up to 120 of the records in retained.')
    await value.fill('3 d')
    await dialog.getByText('This deletes none of the present records now.').waitFor()
    await confirm(dialog)
    await page.getByText('= 3 days').waitFor()
    await (await dialogOf(page, 'Delete')).getByText('Records to delete: at most 120.').waitFor()
  })

  test('the settings show what another client has changed', async () => {
    await createTopics(started().client, [{ name: 'changed' }])
    const page = await started().open('/topics/changed?tab=settings')
    await page.getByText('retention.ms', { exact: true }).waitFor()
    const changes = [{ name: 'retention.ms', operation: 'set', value: '777600000' }] as const
    await incrementalAlterConfigs(started().client, [{ resource: { type: 'topic', name: 'changed' }, changes }])
    await page.locator('.settings').getByText('= 9 days').waitFor()
  })

  test('a deletion counts no transaction markers, and labels a time with the offset of its date', async () => {
    const { client } = started()
    await createTopics(client, [{ name: 'ledger', partitions: 1 }])
    await using producer = new Producer(client, { transactionalId: 'ledger' })
    for (let i = 0; i < 5; i++) await producer.transaction((transaction) => transaction.send('ledger', { value: 'x' }))
    const page = await started().open('/topics/ledger')
    const dialog = await dialogOf(page, 'Delete old records')
    await dialog.getByLabel('Older than').fill('2099-01-15T12:00')
    await dialog.getByLabel('Older than (UTC+1)').fill('2099-07-15T12:00')
    await dialog.getByLabel('Older than (UTC+2)').waitFor()
    await dialog.getByText('Records to delete: 5.').waitFor()
    await dialog.getByLabel('Type ledger to confirm').fill('ledger')
    await confirm(dialog)
    await page.getByText('Deleted records: 5').waitFor()
  })

  test('a new user or quota replaces none that the page has not seen', async () => {
    const { console, client } = started()
    const page = await started().open('/access?tab=users')
    const dialog = await dialogOf(page, 'New user')
    await page.route(/\/api\/v1\/(users|quotas)$/, (route) =>
      route.request().method() === 'GET' ? route.fulfill({ json: [] }) : route.continue(),
    )
    await console.addUser('raced')
    await dialog.getByLabel('Name').fill('raced')
    for (const label of ['Password', 'Repeat the password'])
      await dialog.getByLabel(label, { exact: true }).fill('other')
    await confirm(dialog)
    await dialog.getByText('User "raced" already exists').waitFor()
    assert.ok(await console.canLogIn('raced'))

    await dialogOf(await started().open('/access?tab=quotas'), 'New quota')
    await alterQuotas(client, [{ entity: { user: 'raced' }, values: { producer_byte_rate: 1024 } }])
    await dialog.getByLabel(/^User/).fill('raced')
    await dialog.getByLabel('Produce rate').fill('1 MiB')
    await confirm(dialog)
    await dialog.getByText('A quota of user raced already exists').waitFor()
    await page.unrouteAll()
  })

  test('a change whose request is lost claims no retry, and can be sent again', async () => {
    const page = await started().open('/topics')
    const dialog = await dialogOf(page, 'New topic')
    await dialog.getByLabel('Name').fill('second-try')
    await page.route('**/api/v1/topics', (route) => route.abort())
    await confirm(dialog)
    assert.match(
      (await dialog.getByRole('alert').textContent())!,
      /may or may not have been made. Check, and try again.$/,
    )
    await page.unrouteAll()
    await confirm(dialog)
    await page.getByText('Topic second-try created').waitFor()
  })

  test('the audit shows an ACL whose topic resembles a mask, and all changes that concern a user', async () => {
    const { console, client, origin } = started()
    await console.addUser('zhao', ['read', 'topic', 'app-secrets'])
    await alterQuotas(client, [{ entity: { user: 'zhao' }, values: { producer_byte_rate: 1024 } }])
    await console.request('admin', `${origin}/api/v1/users/zhao`, { method: 'DELETE' })
    await waitUntil('the last event', async () =>
      (await (await console.request('admin', `${origin}/api/v1/audit`, { method: 'GET' })).text()).includes(
        'removed the password of user zhao',
      ),
    )
    const page = await started().open('/audit?user=zhao&kind=change')
    for (const text of [
      'granted User:zhao Read on topic app-secrets',
      'set the password of user zhao',
      'quotas of user=zhao',
    ])
      await page.getByText(text).waitFor()
    await page.getByLabel(/^From/).fill('2020-07-01T12:00')
    await page.getByLabel('From (UTC+2)').waitFor()
    const chinese = await started().open('/audit?user=zhao&kind=change', 'zh-CN')
    for (const text of ['已设置用户 zhao 的密码', '已删除用户 zhao 的密码']) await chinese.getByText(text).waitFor()
  })
}
