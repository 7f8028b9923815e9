/** The Audit page. Apache Kafka has no audit trail, which the page must say. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { untilAudited } from '@ottla/broker/testing/audit-events.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { HOSTILE, HOSTILE_USER } from './access-tasks.ts'
import { goTo, type SecuredConsole } from './secured-console.ts'

export function auditTasks(started: () => SecuredConsole): void {
  test('the audit trail is filtered by user, resource and time, or is said to be off', async () => {
    const console = started()
    const user = `${HOSTILE_USER} jr`
    await console.addUser(user, ['create', 'cluster'])
    await console.addUser('inspector', ['read', 'topic', '__audit_log'], ['describeConfigs', 'cluster'])
    const actor = await console.open(user, '/access?tab=explain')
    for (const name of ['ledger', 'notes'])
      await actor.request.post(`${console.browser.origin}/api/v1/topics`, { data: { name } })
    await actor.request.delete(`${console.browser.origin}/api/v1/topics/ledger`)
    await actor.context().close()
    await console.addUser('named', ['read', 'group', HOSTILE])
    const open = () => console.open('inspector', '/audit', { timezoneId: 'UTC' })
    if (console.cluster.kind === 'kafka') {
      const page = await open()
      await page.getByText('Auditing is off, so nothing is being recorded.').waitFor()
      return await page.context().close()
    }
    await untilAudited(console.client, `User:ANONYMOUS CreateAcls acl group:${HOSTILE} Success`)
    const page = await open()
    await page.getByLabel('User').fill('$home JR')
    await page.getByLabel('Resource').fill('ledger')
    await page.getByLabel('Events').selectOption('change')
    await page.getByLabel('From').fill('2020-01-01T00:00')
    await page.keyboard.press('Enter')
    const own = page.getByRole('row', { name: user })
    await page.getByText(/ found\. End of results\./).waitFor()
    await waitUntil('the filter to apply', async () => (await own.count()) === 1)
    assert.deepEqual((await own.getByRole('cell').allInnerTexts()).slice(1), [
      `User:${user} created topic ledger (partitions 1, replication factor 1)`,
      '127.0.0.1',
      'Success',
    ])
    assert.equal(await page.locator('.caution').count(), 0)
    await own.getByRole('link').press('Enter')
    await page.getByRole('dialog').getByText('"operation": "CreateTopics"').waitFor()
    await page.keyboard.press('Escape')

    await page.getByLabel('Events').selectOption('denial')
    await page.getByRole('button', { name: 'Search' }).click()
    await own.getByText('was not allowed to delete topic ledger').first().waitFor()
    await page.getByLabel('Until').fill('2021-01-01T00:00')
    await page.getByRole('button', { name: 'Search' }).click()
    await page.getByText('Nothing matches the filter.').waitFor()
    await page.goBack()
    await own.getByText('Denied').first().waitFor()
    assert.equal(await page.getByLabel('Until').inputValue(), '')
    await goTo(page, '/audit?text=granted+named')
    await page
      .getByRole('cell', { name: `granted User:named Read on group ${HOSTILE}` })
      .first()
      .waitFor()
    assert.equal(await page.locator('img[src=x]').count(), 0)
    await page.context().close()
  })

  test('a user who may not read the audit trail is told so, and not shown an empty one', async () => {
    const page = await started().open('guest', '/audit')
    await page.getByText('You need the Read permission on the topic __audit_log.').waitFor()
    assert.equal(await page.locator('table, .empty').count(), 0)
    await page.context().close()
  })

  test('gaps, brokers that do not record, and an unfinished search are visible', async () => {
    const page = await started().open('admin', '/access?tab=explain', { locale: 'zh-CN' })
    const gap = {
      id: 'run:1',
      offset: 9,
      timeMs: 2_000,
      sinceMs: 1_000,
      kind: 'gap',
      operation: 'Gap',
      broker: 'broker-1',
      user: null,
      groups: [],
      address: null,
      resource: null,
      status: 'Failure',
      code: 'EVENTS_LOST',
      count: 12,
    }
    await page.route(/api\/v1\/audit/, async (route) => {
      const events = route.request().url().includes('before=9') ? [] : [gap]
      const brokers = { recording: [1], notRecording: [2], unconfirmed: [3] }
      const scan = { events, read: 1, reachedMs: 2_000, cursor: 9 }
      await route.fulfill({ json: { topic: '__audit_log', access: 'readable', ...brokers, ...scan } })
    })
    await page.getByRole('link', { name: '审计' }).click()
    for (const text of ['审计记录缺口 × 12', '事件已丢失', '有 1 处缺口', '（2）未开启审计', '（3）没有响应'])
      await page.getByText(text).waitFor()
    await page.getByRole('link', { name: '更早的事件' }).first().click()
    await page.getByText('更早的事件尚未搜索').waitFor()
    await page.context().close()
  })
}
