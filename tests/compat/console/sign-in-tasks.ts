/** Signing in and out with a password and with a client certificate, and the main pages in Firefox. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createAcls, createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import type { Page } from 'playwright-core'
import { startFirefox } from './firefox.ts'
import { PASSWORD } from './secured-console.ts'
import type { ThreeMachines } from './three-machines.ts'

export function signInTasks(started: () => ThreeMachines, needsFirefox: { skip?: string }): void {
  /** A browser keeps the credentials of an address as it keeps those of its prompt, which a test cannot fill in. */
  async function signIn(page: Page, user: string): Promise<void> {
    const { origin } = started()
    await page.goto(origin.replace('//', `//${user}:${PASSWORD}@`).concat('/nowhere'))
    await page.goto(`${origin}/topics`)
  }

  async function signOut(page: Page, user: string): Promise<void> {
    await page.locator('summary', { hasText: user }).click()
    await page.getByText(`Authenticated as User:${user}.`).waitFor()
    await page.getByRole('button', { name: 'Sign out' }).click()
    await page.getByRole('heading', { name: 'You have signed out' }).waitFor()
  }

  test('a user with a password signs out, and another signs in', async () => {
    const { console, origin } = started()
    const page = await console.browser.newPage()
    await signIn(page, 'admin')
    await page.goto(`${origin}/signed-out`)
    await page.getByRole('heading', { name: 'The browser has kept your password' }).waitFor()
    await page.goto(origin)
    await signOut(page, 'admin')
    assert.equal((await page.goto(`${origin}/api/v1/topics`))!.status(), 401)
    await signIn(page, 'guest')
    await signOut(page, 'guest')
    await page.context().close()
  })

  test('signing out ends the live view of another tab', async () => {
    const { console, client, origin } = started()
    await createTopics(client, [{ name: 'watched' }])
    await using producer = new Producer(client)
    await producer.send('watched', { value: 'before' })
    const page = await console.browser.newPage()
    await signIn(page, 'admin')
    const other = await page.context().newPage()
    await other.goto(`${origin}/topics/watched`)
    await other.getByRole('cell', { name: 'before' }).waitFor()
    const live = other.waitForResponse(/live=true/)
    await other.getByRole('button', { name: 'Live' }).click()
    await live
    await signOut(page, 'admin')
    await producer.send('watched', { value: 'afterwards' })
    const left = other.getByRole('heading', { name: 'You have signed out' })
    await left.or(other.getByRole('cell', { name: 'afterwards' })).waitFor()
    assert.ok(await left.isVisible())
    await page.context().close()
  })

  test('a wrong password ends on a page, in the language of the browser', async () => {
    const { console, origin } = started()
    const page = await console.open('nobody', `${origin}/topics`, { locale: 'zh-CN' })
    await page.getByRole('heading', { name: '用户名或密码未填写或不正确' }).waitFor()
    await page.context().close()
  })

  test('a client certificate identifies its user, who sees only its topics', async () => {
    const { console, client, brokers, ca } = started()
    await createTopics(client, [{ name: 'of-ann' }, { name: 'of-bob' }])
    const acl = {
      host: '*',
      permission: 'allow',
      operation: 'read',
      resourceType: 'topic',
      patternType: 'literal',
    } as const
    await createAcls(client, [{ ...acl, principal: 'User:CN=ann', resourceName: 'of-ann' }])
    const origin = `https://127.0.0.1:${brokers[0]!.listeners[2]!.bindPort}`
    const { cert: certPath, key: keyPath } = await ca.certify('ann')
    const options = { ignoreHTTPSErrors: true, clientCertificates: [{ origin, certPath, keyPath }] }
    const page = await console.browser.open(`${origin}/topics`, options)
    await page.getByRole('link', { name: 'of-ann' }).waitFor()
    assert.equal(await page.getByRole('link', { name: 'of-bob' }).count(), 0)
    await page.locator('summary', { hasText: 'CN=ann' }).click()
    await page.getByText('To sign out, close the browser.').waitFor()
    await page.context().close()
    const stranger = await console.browser.newPage({ ignoreHTTPSErrors: true })
    await assert.rejects(stranger.goto(`${origin}/topics`), /net::ERR_/)
    await stranger.context().close()
  })

  test('the main pages, a change and the sign-out work in Firefox', needsFirefox, async () => {
    const { client, origin } = started()
    await createTopics(client, [{ name: 'foxes' }])
    await using producer = new Producer(client)
    await producer.send('foxes', { value: '{"name":"vixen"}' })
    await using firefox = await startFirefox()
    await firefox.open(`${origin.replace('//', `//admin:${PASSWORD}@`)}/api/v1/cluster`)
    await firefox.open(origin)
    await firefox.find('.tiles')
    for (const section of ['groups', 'clients', 'schemas', 'brokers', 'access', 'audit', 'topics']) {
      await firefox.click(`.menu a[href=${section}]`)
      await firefox.find(`body:has([href=${section}][aria-current]) :is(tr[data-row], .code, .empty)`)
    }
    await firefox.click('a', 'foxes')
    await firefox.find('td', { text: 'vixen' })
    await firefox.click('button', 'Send a record')
    await firefox.fill('dialog [aria-label=Value]', 'cub')
    await firefox.click('dialog [type=submit]:enabled')
    await firefox.find('td', { text: 'cub' })
    await firefox.click('button', 'Sign out')
    await firefox.find('h1', { text: 'You have signed out' })
    // Firefox asks for an icon for JSON and for the sign-in pages, whose policy allows no images.
    assert.deepEqual(
      firefox.problems.filter((text) => !text.includes('/favicon.ico')),
      [],
    )
  })
}
