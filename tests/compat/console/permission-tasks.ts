/**
 * The changes of topics and groups: who is offered them, and whether the commands that their dialogs show do the same.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  alterGroupOffsets,
  createTopics,
  describeConfigs,
  describeTopics,
  listGroupOffsets,
  listGroups,
  listOffsets,
} from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import type { Locator } from 'playwright-core'
import { waitUntil } from '../../support/wait-until.ts'
import { commandIn, dialogOf, goTo, refusalOf, type SecuredConsole } from './secured-console.ts'

/** It looks like an option, and means something to a shell and to a browser. */
const GROUP = `-"it's" <b>$HOME</b> 账单 \\ \`id\``

export function permissionTasks(started: () => SecuredConsole): void {
  async function fill(topic: string, group: string): Promise<void> {
    const { client } = started()
    await createTopics(client, [{ name: topic, partitions: 1 }])
    await using producer = new Producer(client)
    await producer.send(topic, { value: 'old', timestampMs: Date.now() - 2 * 86_400_000 })
    await alterGroupOffsets(client, group, { offsets: [{ topic, partition: 0, offset: 1 }] })
  }

  test('a user is offered only the changes that the brokers would accept', async () => {
    const console = started()
    await fill('guarded', 'guarded')
    await console.addUser(
      'viewer',
      ['write', 'topic', 'guarded'],
      ['describeConfigs', 'topic', 'guarded'],
      ['describe', 'topic', 'wanted'],
      ['describe', 'group', 'guarded'],
      ['describe', 'cluster'],
      ['describeConfigs', 'cluster'],
    )
    const page = await console.open('viewer', '/topics/guarded?tab=settings')
    const needs = (what: string, on: string): string => `You need the ${what} permission on the ${on}.`
    assert.equal(await refusalOf(page, 'Delete'), needs('Delete', 'topic guarded'))
    assert.equal(await refusalOf(page, 'Delete old records'), needs('Delete', 'topic guarded'))
    assert.equal(await refusalOf(page, 'Change'), needs('AlterConfigs', 'topic guarded'))
    await page.getByRole('button', { name: 'Delete', exact: true }).focus()
    await page.keyboard.press('Enter')
    await page.getByRole('status').getByText(needs('Delete', 'topic guarded')).waitFor()
    assert.equal(await page.getByRole('dialog').count(), 0)
    const send = await dialogOf(page, 'Send a record')
    await send.getByLabel('Topic').fill('wanted')
    await send.getByText(needs('Write', 'topic wanted')).waitFor()
    await send.getByLabel('Topic').fill('guarded')
    await send.getByRole('button', { name: 'Send', exact: true }).click()
    await page.getByText('Sent to partition 0, offset 1').waitFor()
    await page.getByRole('link', { name: 'Partitions' }).click()
    assert.equal(await refusalOf(page, 'Add partitions'), needs('Alter', 'topic guarded'))
    await goTo(page, '/groups/guarded')
    assert.equal(await refusalOf(page, 'Reset offsets'), needs('Read', 'group guarded'))
    assert.equal(await refusalOf(page, 'Delete'), needs('Delete', 'group guarded'))
    await goTo(page, '/brokers/1')
    assert.equal(await refusalOf(page, 'Change'), needs('AlterConfigs', 'cluster'))
    await goTo(page, '/topics')
    const create = await dialogOf(page, 'New topic')
    await create.getByLabel('Name').fill('wanted')
    await create.getByText(needs('Create', 'topic wanted')).waitFor()
    assert.equal(await create.getByRole('button', { name: 'Create' }).isDisabled(), true)
    await page.context().close()
  })

  test('a permission that the brokers do not disclose does not prevent a change', async () => {
    const console = started()
    await console.addUser('founder', ['create', 'topic', 'founded'])
    const page = await console.open('founder', '/topics')
    const create = await dialogOf(page, 'New topic')
    const checked = page.waitForResponse(/permissions.*founded/)
    await create.getByLabel('Name').fill('founded')
    const [{ allowed }] = await (await checked).json()
    assert.equal(allowed, console.cluster.kind === 'kafka' ? null : true)
    await create.getByRole('button', { name: 'Create' }).click()
    await page.getByText('Topic founded created').waitFor()
    await page.context().close()
  })

  test('a destructive change says what it destroys, and waits for the name', async () => {
    const console = started()
    await fill('doomed', `${GROUP}\n`)
    await console.addUser('janitor', ['delete', 'topic', 'doomed'], ['delete', 'group', `${GROUP}\n`])
    const page = await console.open('janitor', `/groups/${encodeURIComponent(`${GROUP}\n`)}`)
    const confirm = async (button: string, { what, name }: { what: string; name: string }): Promise<void> => {
      const dialog = await dialogOf(page, button)
      await dialog.getByText(what).waitFor()
      await dialog.getByLabel('to confirm').fill(name.slice(1))
      await dialog.getByRole('button', { name: 'Delete', exact: true, disabled: true }).waitFor()
      await dialog.getByLabel('to confirm').fill(name)
      await dialog.getByRole('button', { name: 'Delete', exact: true }).click()
      await dialog.waitFor({ state: 'detached' })
    }
    await confirm('Delete', { what: 'The committed offsets of', name: GROUP })
    await goTo(page, '/topics/doomed?tab=partitions')
    await confirm('Delete old records', {
      what: 'Records to delete: at most 1. This deletes every record',
      name: 'doomed',
    })
    await confirm('Delete', { what: 'All records of this topic', name: 'doomed' })
    await page.getByText('Topic doomed deleted').waitFor()
    await page.context().close()
  })

  test('the commands that the dialogs of topics and groups show make their changes', async () => {
    const console = started()
    const { client } = console
    const page = await console.open('admin', '/topics')
    const runShown = async (dialog: Locator, isDone: () => Promise<boolean>): Promise<void> => {
      const command = await commandIn(dialog)
      await dialog.getByRole('button', { name: 'Cancel' }).click()
      await console.run(command)
      await waitUntil(`the effect of ${command}`, isDone)
    }
    const topic = '-typed'
    const partitionCount = async () => (await describeTopics(client, [topic]))[0]!.partitions.length
    const hasSetting = async (type: 'topic' | 'broker', name: string, setting: string) => {
      const { entries } = (await describeConfigs(client, [{ type, name }]))[0]!
      return entries.some(({ name, value }) => `${name}=${value}` === setting)
    }
    const dialog = await dialogOf(page, 'New topic')
    await dialog.getByLabel('Name').fill(topic)
    await dialog.getByLabel(/^Partitions/).fill('1')
    await dialog.getByLabel('Retention').selectOption('-1')
    await runShown(dialog, () => hasSetting('topic', topic, 'retention.ms=-1'))
    await fill(topic, GROUP)

    await goTo(page, `/topics/${topic}?tab=partitions`)
    await dialogOf(page, 'Send a record')
    await dialog.getByRole('textbox', { name: 'Value' }).fill(GROUP)
    await runShown(dialog, async () => (await readValues(client, topic)).includes(GROUP))
    await dialogOf(page, 'Add partitions')
    await dialog.getByText('Ignore the order').click()
    await runShown(dialog, async () => (await partitionCount()) === 2)

    await goTo(page, `/groups/${encodeURIComponent(GROUP)}`)
    await dialogOf(page, 'Reset offsets')
    await runShown(dialog, async () => (await listGroupOffsets(client, GROUP))[0]!.offset === 0)
    await dialogOf(page, 'Delete')
    await runShown(dialog, async () => !(await listGroups(client)).some(({ groupId }) => groupId === GROUP))

    for (const [type, name, setting] of [
      ['broker', '1', 'log.cleaner.delete.retention.ms'],
      ['topic', topic, 'delete.retention.ms'],
    ] as const) {
      await goTo(page, `/${type}s/${name}?tab=settings`)
      const row = page.getByRole('listitem').filter({ has: page.getByText(setting, { exact: true }) })
      await row.getByRole('button').click()
      await dialog.getByLabel('Value').fill('2h')
      await runShown(dialog, () => hasSetting(type, name, `${setting}=7200000`))
    }
    await dialogOf(page, 'Delete old records')
    const start = async () => (await listOffsets(client, [{ topic, partition: 0, at: 'beginning' }]))[0]!.offset
    await runShown(dialog, async () => (await start()) === 1)
    await dialogOf(page, 'Delete')
    await runShown(dialog, async () => (await partitionCount()) === 0)
    await page.context().close()
  })
}
