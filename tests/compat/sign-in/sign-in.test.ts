/**
 * People sign in to the console with OpenID Connect, in Chromium. `npm run interop -- keycloak` runs the same scenarios
 * with Keycloak.
 */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import type { Page } from 'playwright-core'
import { CertificateAuthority } from '../../support/certificates.ts'
import { needs } from '../../support/debian.ts'
import { reservePort } from '../../support/ports.ts'
import { type Company, consoleUrlAt, SCENARIOS, signIn, startCompany } from './company.ts'
import { type NpmProvider, startNpmProvider } from './npm-provider.ts'

const PATHS = ['/api/v1/topics', '/registry/subjects', '/topics/pay-in/records?limit=1']

describe('signing in to the console', await needs('chromium', 'nginx', 'openssl'), () => {
  const stack = new AsyncDisposableStack()
  let provider: NpmProvider
  let company: Company

  before(async () => {
    const [ca, port] = [stack.use(await CertificateAuthority.make()), await reservePort()]
    provider = stack.use(await startNpmProvider(await ca.certify('provider'), consoleUrlAt(port)))
    company = stack.use(await startCompany(provider, { ca, port }))
  })

  after(async () => await stack.disposeAsync())

  for (const [name, scenario] of Object.entries(SCENARIOS)) test(name, () => scenario(company))

  test('a browser enters with a password while the provider is down', async () => {
    const page = await company.newPage('en-US', { httpCredentials: { username: 'admin', password: 'pw' } })
    provider.isUnreachable = true
    try {
      assert.match(await failureAt(page, company.url), /^503 The identity provider is unavailable/)
      await page.getByRole('link', { name: 'Use a password' }).click()
      await page.getByRole('link', { name: /^Topics/ }).click()
      await page.getByRole('link', { name: 'salaries', exact: true }).waitFor()
    } finally {
      provider.isUnreachable = false
      await page.context().close()
    }
  })

  /** The statuses of the console's API, the registry and the gateway, for a request with the page's cookies. */
  function statusesOf(page: Page, headers: Record<string, string> = {}): Promise<number[]> {
    return Array.fromAsync(PATHS, async (path) => (await page.request.get(company.url + path, { headers })).status())
  }

  async function failureAt(page: Page, url: string): Promise<string> {
    const status = (await page.goto(url))!.status()
    await page.getByRole('heading', { name: 'Cannot sign you in' }).waitFor()
    return `${status} ${await page.locator('p').textContent()}`
  }

  test('a session opens only the console, and every service refuses what must not open it', async (t) => {
    const page = await company.newPage()
    const callback = page.waitForRequest(/\/oidc\/callback/)
    await signIn(page, { url: `${company.url}/topics`, user: 'bob' })
    await page.locator('summary', { hasText: 'Bob' }).waitFor()
    assert.deepEqual(await statusesOf(page), [200, 401, 401])
    const stranger = await company.newPage()

    await t.test('a password works as before', async () => {
      assert.deepEqual(await statusesOf(stranger, { authorization: `Basic ${btoa('admin:pw')}` }), [200, 200, 200])
    })

    await t.test('a replayed callback', async () => {
      const replayed = await callback
      await page.goto(replayed.url())
      assert.equal(page.url(), `${company.url}/topics`)
      await stranger.goto(replayed.url())
      await stranger.locator('[name=username]').waitFor()
      const headers = { cookie: (await replayed.allHeaders())['cookie']! }
      const response = await stranger.request.get(replayed.url(), { headers, maxRedirects: 0 })
      assert.ok(response.headers()['location']!.startsWith(provider.issuer))
      assert.deepEqual(await statusesOf(stranger), [401, 401, 401])
    })

    await t.test('a foreign redirect target', async () => {
      const url = `${company.url}/oidc/sign-in?next=${provider.issuer}/elsewhere`
      assert.equal(await failureAt(stranger, url), '400 The page to open is not part of the console')
      assert.deepEqual(await statusesOf(stranger), [401, 401, 401])
    })

    await t.test('a cross-site request', async () => {
      await page.goto(`${provider.issuer}/interaction/other-site`)
      for (const path of [...PATHS, '/oidc/sign-out', '/oidc/session']) {
        const url = company.url + path
        const response = page.waitForResponse(url)
        await page.evaluate(`Object.assign(document.forms[0], { action: ${JSON.stringify(url)} }).submit()`)
        assert.equal((await response).status(), 403)
        await page.waitForURL(url)
        await page.goto(`${provider.issuer}/interaction/other-site`)
      }
      assert.deepEqual(await statusesOf(page, { 'sec-fetch-site': 'same-site' }), [403, 403, 403])
      assert.deepEqual(await statusesOf(page), [200, 401, 401])
    })

    await t.test('an ID token', async () => {
      const { url } = await (await page.request.post(`${company.url}/oidc/sign-out`)).json()
      const authorization = `Bearer ${new URL(url).searchParams.get('id_token_hint')}`
      assert.match(authorization, /^Bearer ey/)
      assert.deepEqual(await statusesOf(stranger, { authorization }), [401, 401, 401])
      await page.context().clearCookies({ name: /ottla/ })
    })

    await t.test('another audience', async () => {
      provider.audience = 'payroll'
      assert.match(await failureAt(page, company.url), /^403 The brokers have rejected the token/)
      assert.deepEqual(await statusesOf(page), [401, 401, 401])
      provider.audience = 'kafka'
    })

    await t.test('an unreachable provider', async () => {
      const started = await stranger.request.get(`${company.url}/oidc/sign-in`, { maxRedirects: 0 })
      const query = new URLSearchParams({ code: 'any', iss: provider.issuer })
      query.set('state', new URL(started.headers()['location']!).searchParams.get('state')!)
      provider.isUnreachable = true
      assert.match(
        await failureAt(stranger, `${company.url}/oidc/callback?${query}`),
        /^503 The identity provider is unavailable/,
      )
      assert.deepEqual(await statusesOf(stranger), [401, 401, 401])
      provider.isUnreachable = false
    })

    assert.deepEqual(company.problems, [])
    assert.doesNotMatch(company.brokers.logLines.join('\n'), /eyJ|"level":"error"/)
  })
})
