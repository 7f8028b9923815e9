/** The tasks of the Access page: ACLs, users, quotas, and the question of who may do what. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Acl, createAcls, deleteAcls, listAcls, listQuotas, setUserCredential } from '@ottla/client/admin'
import type { Locator, Page } from 'playwright-core'
import { waitUntil } from '../../support/wait-until.ts'
import { commandIn, dialogOf, goTo, PASSWORD, refusalOf, type SecuredConsole } from './secured-console.ts'

/** Brokers accept only ASCII in the name of a SCRAM user. */
export const HOSTILE_USER = `o'Neil "<img src=x>" $HOME`
export const HOSTILE = `${HOSTILE_USER} 张三`
const READ = { host: '*', permission: 'allow', operation: 'read', patternType: 'literal' } as const

export function accessTasks(started: () => SecuredConsole): void {
  async function untilAcls(principal: string, expected: readonly string[]): Promise<void> {
    const lineOf = ({ permission, operation, resourceType, resourceName, patternType, host }: Acl): string =>
      [permission, operation, resourceType, resourceName, patternType, host].join(' ')
    await waitUntil(`the ACLs of ${principal}`, async () => {
      const lines = (await listAcls(started().client, { principal })).map(lineOf).toSorted().join('\n')
      return lines === expected.join('\n') ? { found: true } : { missing: lines }
    })
  }

  /**
   * Reloads the list until it has the row, because a broker of Apache Kafka applies a change after it has responded.
   */
  async function rowButton(page: Page, name: string): Promise<Locator> {
    const button = page.getByRole('button', { name, exact: true })
    if (started().cluster.kind === 'kafka') await page.reload()
    return button
  }

  test('the presets add the ACLs of a producer and a consumer, and the shown commands do the same', async () => {
    const console = started()
    await console.addUser('keeper', ['alter', 'cluster'])
    const page = await console.open('keeper', '/access')
    const principal = `User:${HOSTILE}`
    const dialog = page.getByRole('dialog')
    const cases: readonly (readonly [preset: string, fields: Record<string, string>, acls: string[]])[] = [
      [
        'Producer',
        { Topic: 'orders', 'Transactional ID': HOSTILE },
        ['allow write topic orders literal *', `allow write transactionalId ${HOSTILE} literal *`],
      ],
      [
        'Consumer',
        { Topic: '*', 'Consumer group': '-billing', 'Client address': '10.0.0.1' },
        ['allow read group -billing literal 10.0.0.1', 'allow read topic * literal 10.0.0.1'],
      ],
    ]
    for (const [preset, fields, acls] of cases) {
      await dialogOf(page, 'Add ACLs')
      await dialog.getByText(preset, { exact: true }).click()
      for (const [name, text] of Object.entries({ Principal: principal, ...fields }))
        await dialog.getByRole('textbox', { name }).fill(text)
      const command = await commandIn(dialog)
      await dialog.getByRole('button', { name: 'Add', exact: true }).click()
      await page.getByText('ACLs added: 2').waitFor()
      await dialog.waitFor({ state: 'detached' })
      await untilAcls(principal, acls)
      await deleteAcls(console.client, [{ principal }])
      await untilAcls(principal, [])
      await console.run(command)
      await untilAcls(principal, acls)
      await deleteAcls(console.client, [{ principal }])
    }
    await page.context().close()
  })

  test('ACLs of a group are added, filtered and removed with the keyboard', async () => {
    const console = started()
    const page = await console.open('admin', '/access')
    const principal = `Group:${HOSTILE}`
    const dialog = page.getByRole('dialog')
    const press = async (...keys: string[]): Promise<void> => {
      for (const key of keys) await page.keyboard.press(key)
    }
    await page.getByRole('button', { name: 'Add ACLs' }).press('Enter')
    await dialog.getByRole('textbox', { name: 'Principal' }).and(page.locator(':focus')).waitFor()
    await page.keyboard.insertText(principal)
    await press('Shift+Tab', 'ArrowLeft')
    await dialog.getByLabel('Permission').waitFor()
    await press('Tab', 'Tab', 'Tab', 'ArrowDown', 'Tab', 'Tab', 'Space', 'Tab', 'Space')
    await dialog.getByRole('textbox', { name: 'Topic' }).pressSequentially('pay-*')
    await dialog.getByText('An asterisk within a name is an ordinary character').waitFor()
    await press('Backspace', 'Tab', 'Space')
    await dialog.getByText(`${principal}: Deny Write on Topic prefix pay-`).waitFor()
    await dialog.getByRole('button', { name: 'Add', exact: true, disabled: false }).press('Enter')
    await untilAcls(principal, ['deny read topic pay- prefixed *', 'deny write topic pay- prefixed *'])
    await createAcls(console.client, [{ ...READ, principal, resourceType: 'group', resourceName: 'other' }])
    await waitUntil('the third ACL', async () => (await listAcls(console.client, { principal })).length === 3)

    await page.reload()
    await page.getByLabel('Filter by principal').fill('张三')
    await page.getByLabel('Filter by resource').fill('pay-eu')
    await page.getByText(/^2 of \d+$/).waitFor()
    await page.getByRole('button', { name: `Remove ${principal}: Deny Read` }).press('Enter')
    await console.run(await commandIn(dialog))
    await untilAcls(principal, ['allow read group other literal *', 'deny write topic pay- prefixed *'])
    await press('Escape')
    await (await rowButton(page, `Remove ${principal}: Deny Write on Topic prefix pay-`)).press('Enter')
    await dialog.getByRole('checkbox').press('Space')
    await dialog.getByText(`${principal}: Allow Read on Consumer group other`).waitFor()
    assert.equal(await dialog.getByRole('button', { name: 'Remove' }).isDisabled(), true)
    await dialog.getByLabel('to confirm').fill(principal)
    await press('Enter')
    await page.getByText('ACLs removed: 2').waitFor()
    await untilAcls(principal, [])
    assert.equal(await page.locator('img[src=x]').count(), 0)
    await page.context().close()
  })

  test('a user is warned before locking itself out', async () => {
    const console = started()
    await console.addUser('careless', ['alter', 'cluster'])
    const page = await console.open('careless', '/access?principal=careless')
    const warning = console.cluster.kind === 'ottla' ? 'You will lock yourself out' : 'You may lock yourself out'
    const dialog = await dialogOf(page, 'Add ACLs')
    await dialog.getByText('Custom').click()
    await dialog.getByRole('textbox', { name: 'Principal' }).fill('User:*')
    await dialog.getByLabel('Resource type').selectOption('cluster')
    await dialog.getByLabel('Permission').selectOption('deny')
    await dialog.getByLabel('All', { exact: true }).check()
    await dialog.getByText(warning).waitFor()
    assert.equal(await dialog.getByRole('button', { name: 'Add', exact: true }).isDisabled(), true)
    await page.keyboard.press('Escape')
    await dialogOf(page, 'Remove User:careless: Allow Alter on Cluster')
    await dialog.getByText(warning).waitFor()
    await dialog.getByLabel('to confirm').fill('User:careless')
    await dialog.getByRole('button', { name: 'Remove' }).click()
    await untilAcls('User:careless', [])
    await page.context().close()
  })

  test('a user is created, gets a new password and is removed, and the password is shown nowhere', async () => {
    const console = started()
    await console.addUser('registrar', ['alter', 'cluster'])
    const page = await console.open('registrar', '/access?tab=users')
    const urls: string[] = []
    page.on('request', (request) => urls.push(request.url()))
    const setPassword = async (dialog: Locator, password: string): Promise<void> => {
      await dialog.getByLabel('Password', { exact: true }).fill(password)
      await dialog.getByLabel('Repeat the password').fill('typo')
      await dialog.getByText('The passwords differ.').waitFor()
      await dialog.getByLabel('Repeat the password').fill(password)
      assert.doesNotMatch(`${await page.content()} ${urls}`, /s3cret/)
    }
    const dialog = await dialogOf(page, 'New user')
    await dialog.getByLabel('Name').fill('admin')
    await dialog.getByText('The user admin already exists.').waitFor()
    await dialog.getByLabel('Name').fill(HOSTILE)
    await dialog.getByText('could never log in').waitFor()
    await dialog.getByLabel('Name').fill(HOSTILE_USER)
    await setPassword(dialog, 's3cret-1')
    await dialog.getByRole('button', { name: 'Create' }).click()
    await waitUntil('the first password', () => console.canLogIn(HOSTILE_USER, 's3cret-1'))

    await (await rowButton(page, `Password ${HOSTILE_USER}`)).click()
    await setPassword(dialog, 's3cret-2')
    await console.run(await commandIn(dialog), { 'password.txt': 's3cret-3' })
    await waitUntil('the password of the command', () => console.canLogIn(HOSTILE_USER, 's3cret-3'))
    await dialog.getByRole('button', { name: 'Save' }).click()
    await waitUntil('the second password', () => console.canLogIn(HOSTILE_USER, 's3cret-2'))

    await dialogOf(page, 'Remove registrar')
    await dialog.getByText('you will lock yourself out').waitFor()
    await page.keyboard.press('Escape')
    await dialogOf(page, `Remove ${HOSTILE_USER}`)
    const command = await commandIn(dialog)
    await dialog.getByLabel('to confirm').fill(HOSTILE_USER)
    await dialog.getByRole('button', { name: 'Remove' }).click()
    await waitUntil('the removal', async () => !(await console.canLogIn(HOSTILE_USER, 's3cret-2')))
    await setUserCredential(console.client, { user: HOSTILE_USER, password: PASSWORD })
    await waitUntil('the user', () => console.canLogIn(HOSTILE_USER))
    await console.run(command)
    await waitUntil('the removal by the command', async () => !(await console.canLogIn(HOSTILE_USER)))
    await page.context().close()
  })

  test('quotas are set, changed and removed, and the shown commands do the same', async () => {
    const console = started()
    await console.addUser('planner', ['alterConfigs', 'cluster'])
    const page = await console.open('planner', '/access?tab=quotas')
    const untilQuotas = async (expected: Readonly<Record<string, number>>): Promise<void> => {
      await waitUntil(`the quotas ${JSON.stringify(expected)}`, async () => {
        const [found] = await listQuotas(console.client, { user: HOSTILE, 'client-id': null })
        return String([...(found?.values ?? [])].toSorted()) === String(Object.entries(expected).toSorted())
      })
    }
    const dialog = await dialogOf(page, 'New quota')
    await dialog.getByLabel('Entity').selectOption('user client-id')
    await dialog.getByRole('textbox', { name: 'User' }).fill(HOSTILE)
    await dialog.getByLabel('Produce rate').fill('fast')
    await dialog.getByText('Enter a positive number').waitFor()
    await dialog.getByLabel('Produce rate').fill('2 MiB')
    await dialog.getByLabel('Request time').fill('50')
    const creation = await commandIn(dialog)
    await dialog.getByRole('button', { name: 'Save' }).click()
    await untilQuotas({ producer_byte_rate: 2_097_152, request_percentage: 50 })

    const entity = `user ${HOSTILE}, default client ID`
    await (await rowButton(page, `Change ${entity}`)).click()
    await dialog.getByLabel('Produce rate').fill('')
    await dialog.getByLabel('Fetch rate').fill('1024')
    await console.run(await commandIn(dialog))
    await untilQuotas({ consumer_byte_rate: 1024, request_percentage: 50 })
    await page.reload()
    await dialogOf(page, `Remove ${entity}`)
    await dialog.getByLabel('to confirm').fill(HOSTILE)
    await dialog.getByRole('button', { name: 'Remove' }).click()
    await untilQuotas({})
    await console.run(creation)
    await untilQuotas({ producer_byte_rate: 2_097_152, request_percentage: 50 })
    await page.context().close()
  })

  test('the form says whether a principal may do something, and by which rule', async () => {
    const console = started()
    const asked = { ...READ, resourceType: 'topic', resourceName: 'asked' } as const
    await createAcls(console.client, [
      { ...asked, principal: `User:${HOSTILE}`, operation: 'all', resourceName: 'ask', patternType: 'prefixed' },
      { ...asked, principal: 'Group:temps', permission: 'deny', operation: 'write' },
    ])
    await console.addUser('asker', ['describe', 'cluster'])
    const page = await console.open('asker', '/access?tab=explain')
    await page.getByLabel('Principal').fill(`User:${HOSTILE}`)
    await page.getByLabel('Member of').fill('staff, temps')
    await page.getByLabel('Name').fill('asked')
    await page.keyboard.press('Enter')
    if (console.cluster.kind === 'kafka') await page.getByText('These brokers do not explain').waitFor()
    else {
      const cellsOf = (name: RegExp) => page.getByRole('row', { name }).getByRole('cell').allInnerTexts()
      await page.getByRole('table').waitFor()
      const allow = `User:${HOSTILE}: Allow All on Topic prefix ask`
      assert.deepEqual(await cellsOf(/^Read/), ['Read', 'Allowed', allow])
      const overridden = `Group:temps: Deny Write on Topic asked\n${allow} (overridden)`
      assert.deepEqual(await cellsOf(/^Write/), ['Write', 'Denied', overridden])
      const output = await console.run((await page.locator('.code pre').textContent())!)
      assert.match(output, /^write .* denied +Group:temps: deny write on topic asked$/m)
    }
    await page.getByRole('link', { name: 'Show the ACLs of this resource' }).click()
    await page.getByRole('cell', { name: 'Topic prefix ask', exact: true }).waitFor()
    await page.getByRole('cell', { name: 'Topic asked', exact: true }).waitFor()
    await page.context().close()
  })

  test('a user who may only look is offered no change, and one who may not is told so', async () => {
    const console = started()
    await console.addUser('auditor', ['describe', 'cluster'], ['describeConfigs', 'cluster'])
    const page = await console.open('auditor', '/access?principal=auditor')
    const needs = (operation: string): string => `You need the ${operation} permission on the cluster.`
    assert.equal(await refusalOf(page, 'Add ACLs'), needs('Alter'))
    assert.equal(await refusalOf(page, 'Remove User:auditor: Allow Describe on Cluster'), needs('Alter'))
    await goTo(page, '/access?tab=users&filter=auditor')
    for (const button of ['New user', 'Password auditor', 'Remove auditor'])
      assert.equal(await refusalOf(page, button), needs('Alter'))
    await goTo(page, '/access?tab=quotas')
    assert.equal(await refusalOf(page, 'New quota'), needs('AlterConfigs'))
    await page.context().close()

    const guest = await console.open('guest', '/', { locale: 'zh-CN' })
    for (const [tab, operation] of Object.entries({ acls: 'Describe', quotas: 'DescribeConfigs', users: 'Describe' })) {
      await goTo(guest, `/access?tab=${tab}`)
      // Apache Kafka does not say whether a user without Describe has DescribeConfigs.
      await guest.getByText(new RegExp(`你需要集群的 ${operation} 权限。|你没有在集群上执行此操作的权限。`)).waitFor()
    }
    await goTo(guest, '/access?tab=explain&type=cluster&operation=alter')
    await guest.getByText('你可以查询自己的权限。查询他人的权限受到限制。 你需要集群的 Describe 权限。').waitFor()
    await guest.getByText(console.cluster.kind === 'kafka' ? '不能解释其判定' : '没有 ACL 允许此操作').waitFor()
    await guest.context().close()
  })

  test('the overview does not call a cluster healthy whose topics the user cannot all see', async () => {
    const console = started()
    await console.addUser('watcher', ['describe', 'cluster'], ['describe', 'group', '*'])
    const page = await console.open('watcher', '/')
    await page.getByRole('heading', { name: 'No problems in what you are authorized to see' }).waitFor()
    await page.context().close()
  })
}
