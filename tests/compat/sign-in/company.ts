/**
 * A company's setup, as the manual describes it: three broker processes with TLS, behind nginx with its default limits,
 * which alternates between them. Also what its people do in Chromium, which is the same for every identity provider.
 */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { mkdirSync, readFileSync } from 'node:fs'
import { openClient } from '@ottla/client'
import { createAcls, createTopics } from '@ottla/client/admin'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { type BrowserContextOptions, chromium, type Page } from 'playwright-core'
import type { CertificateAuthority } from '../../support/certificates.ts'
import { Child } from '../../support/child.ts'
import { CHROMIUM } from '../../support/debian.ts'
import { sendHttp } from '../../support/http-call.ts'
import { manualBlocks } from '../../support/manual-blocks.ts'
import { startSecured, storeSettings } from '../../support/secured-broker.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { HANG_MS, waitUntil } from '../../support/wait-until.ts'

export const CLIENT_SECRET = 'the-secret-of-the-console-at-the-provider'
export const PASSWORD = 'open sesame'
const UUIDS = Array.from({ length: 199 }, (_, i) =>
  createHash('md5')
    .update(`${i}`)
    .digest('hex')
    .replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-'),
)
/** The groups of each person. */
export const PEOPLE: Readonly<Record<string, readonly string[]>> = {
  alice: ['payments'],
  bob: [],
  carol: ['payments', ...UUIDS],
}

/** A provider with PEOPLE, whose pages have the fields `username` and `password`. */
export interface Provider {
  readonly issuer: string
  readonly keysUrl: string
  setTokenSeconds(seconds: number): Promise<void>
  removeFromPayments(user: string): Promise<void>
  /** Confirms on the provider's page that the user wants to sign out, if it asks. */
  confirmSignOut(page: Page, user: string): Promise<void>
}

export type Company = Awaited<ReturnType<typeof startCompany>>

/** Returns the first block of the manual's page in this language that contains the text. */
export function manualBlock(language: string, text = ''): string {
  const blocks = manualBlocks().filter(({ place }) => place.includes('operate/single-sign-on.md'))
  return blocks.find((block) => block.language === language && block.code.includes(text))!.code
}

/** The name differs from the provider's address, so that the browser treats them as two sites. */
export function consoleUrlAt(port: number): string {
  return `https://localhost:${port}`
}

/** `port` is that of nginx, which the provider must know beforehand. */
export async function startCompany(provider: Provider, { ca, port }: { ca: CertificateAuthority; port: number }) {
  await using stack = new AsyncDisposableStack()
  const directory = stack.use(new TempDirectory('sign-in'))
  const url = consoleUrlAt(port)
  const ofManual = `${manualBlock('properties', 'jwks')}\n${manualBlock('properties', 'console.oidc')}`
    .replace(/(?<=jwks\.endpoint\.url=).*/, provider.keysUrl)
    .replaceAll('https://login.example.com/realms/company', provider.issuer)
    .replace('https://kafka.example.com', url)
    .replace(/(?<=client\.secret=).*/, CLIENT_SECRET)
  const settings = [
    ofManual,
    ...storeSettings({ trustStore: ca.cert }),
    'sasl.enabled.mechanisms=OAUTHBEARER,PLAIN',
    'sasl.mechanism.inter.broker.protocol=PLAIN',
    'listener.name.sasl_ssl.plain.sasl.jaas.config=PlainLoginModule required username="admin" password="pw" user_admin="pw";',
    `listener.name.sasl_ssl.oauthbearer.sasl.jaas.config=OAuthBearerLoginModule required ssl.truststore.type="PEM" ssl.truststore.location="${ca.cert}";`,
    'super.users=User:admin',
  ]
  const brokers = await startSecured({ directory, issuer: ca, settings, args: ['--brokers', '3'] })
  stack.defer(async () => void (await brokers.stop()))
  const sasl = { mechanism: 'plain', username: 'admin', password: 'pw' } as const
  const admin = stack.use(
    await openClient({ bootstrap: brokers.bootstrap, sasl, ssl: { ca: readFileSync(ca.cert, 'utf8') } }),
  )
  await createTopics(admin, [{ name: 'pay-in' }, { name: 'salaries' }])
  const acl = { principal: 'Group:payments', host: '*', permission: 'allow', resourceType: 'topic' } as const
  const onTopics = { ...acl, patternType: 'prefixed', resourceName: 'pay-' } as const
  await createAcls(admin, [
    { ...onTopics, operation: 'read' },
    { ...onTopics, operation: 'write' },
  ])
  stack.use(await startNginx(directory, { ca, port, bootstrap: brokers.bootstrap }))
  // Chromium's sandbox does not work for the root user. Only the pages of the console and the provider are loaded.
  const browser = await chromium.launch({ executablePath: CHROMIUM, args: ['--no-sandbox', '--disable-gpu'] })
  stack.defer(() => browser.close())
  const problems: string[] = []
  const newPage = async (locale = 'en-US', options: BrowserContextOptions = {}): Promise<Page> => {
    const context = await browser.newContext({ ...options, locale, ignoreHTTPSErrors: true })
    context.setDefaultTimeout(HANG_MS)
    const page = await context.newPage()
    page.on('pageerror', ({ message }) => problems.push(message))
    page.on('console', (message) => message.text().includes('Content Security Policy') && problems.push(message.text()))
    return page
  }
  /** The brokers that have served requests for this path. */
  const brokersOf = (path: string): Set<string> => {
    const lines = readFileSync(directory.of('access.log'), 'utf8').split('\n')
    return new Set(lines.filter((line) => line.includes(` 200 ${path}`)).map((line) => line.split(' ')[0]!))
  }
  const running = stack.move()
  return {
    url,
    provider,
    brokers,
    admin,
    problems,
    newPage,
    brokersOf,
    [Symbol.asyncDispose]: () => running.disposeAsync(),
  }
}

async function startNginx(
  directory: TempDirectory,
  { ca, port, bootstrap }: { ca: CertificateAuthority; port: number; bootstrap: string },
): Promise<AsyncDisposable> {
  const { cert, key } = await ca.certify('proxy')
  const addresses = bootstrap.split(',')
  const site = manualBlock('nginx')
    .replace(/10\.0\.0\.(\d):9093/g, (_, id) => addresses[id - 1]!)
    .replace('listen 443', `listen 127.0.0.1:${port}`)
    .replace('/etc/nginx/kafka.crt', cert)
    .replace('/etc/nginx/kafka.key', key)
    .replace('/etc/nginx/ca.pem', ca.cert)
    .replace(/kafka\d(?=;)/g, 'broker')
  mkdirSync(directory.of('nginx'))
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (name) => `${name}_temp_path ${directory.of('nginx')};`,
  )
  const log = `log_format brokers '$upstream_addr $status $uri'; access_log ${directory.of('access.log')} brokers;`
  const conf = directory.write('nginx.conf', [
    `daemon off; master_process off; pid ${directory.of('pid')}; events {}`,
    `http { ${log} ${paths.join(' ')}\n${site}\n}`,
  ])
  const child = new Child(['/usr/sbin/nginx', '-e', directory.of('errors'), '-c', conf], { stderr: 'inherit' })
  await child.until('nginx', async () => (await sendHttp(`http://127.0.0.1:${port}`).catch(() => null)) !== null)
  return child
}

/** Opens the address, and enters the user's credentials on the provider's page. */
export async function signIn(page: Page, { url, user }: { url: string; user: string }): Promise<void> {
  await page.goto(url)
  await page.locator('[name=username]').fill(user)
  await page.locator('[name=password]').fill(PASSWORD)
  await page.locator('[name=password]').press('Enter')
  await page.waitForURL(url)
}

/** Sends a request from the page, with its cookies. Resolves with the status. */
export function statusFrom(page: Page, path: string, body?: object): Promise<number> {
  const request = body && {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  }
  return page.evaluate(async (sent) => (await fetch(sent.path, sent.request)).status, { path, request })
}

const write = (page: Page, topic: string): Promise<number> =>
  statusFrom(page, `/api/v1/topics/${topic}/records`, { key: null, value: { text: 'by the API' } })
const linkTo = (page: Page, topic: string) => page.getByRole('link', { name: topic, exact: true })

export const SCENARIOS: Readonly<Record<string, (company: Company) => Promise<void>>> = {
  async 'a member of a group sees and writes only its topics, and loses access when removed from it'(company) {
    const { url, provider, admin } = company
    const page = await company.newPage()
    await signIn(page, { url: `${url}/topics`, user: 'alice' })
    await linkTo(page, 'pay-in').waitFor()
    assert.equal(await linkTo(page, 'salaries').count(), 0)
    await linkTo(page, 'pay-in').click()
    await page.getByRole('button', { name: 'Send a record' }).first().click()
    await page.getByRole('dialog').getByRole('textbox', { name: 'Value' }).fill('by hand')
    await page.getByRole('dialog').getByRole('button', { name: 'Send', exact: true }).click()
    await waitUntil('the record', async () => (await readValues(admin, 'pay-in')).includes('by hand'))
    assert.equal(await write(page, 'salaries'), 403)
    await waitUntil(
      'all brokers',
      async () =>
        (await write(page, 'pay-in')) === 200 && company.brokersOf('/api/v1/topics/pay-in/records').size === 3,
    )

    await provider.setTokenSeconds(10)
    await page.goto(`${url}/oidc/sign-in?next=/topics`)
    await linkTo(page, 'pay-in').waitFor()
    await provider.removeFromPayments('alice')
    await provider.setTokenSeconds(600)
    // The open page renews its session by itself when the token expires.
    await waitUntil('a new session', async () => {
      const cookies = await page.context().cookies(url)
      return cookies.some(({ name, expires }) => name.endsWith('session-0') && expires > Date.now() / 1000 + 60)
    })
    await page.locator('html:not([data-leaving])').waitFor()
    await page.locator('summary', { hasText: 'Alice' }).waitFor()
    assert.equal(page.url(), `${url}/topics`)
    assert.deepEqual(await page.evaluate(async () => await (await fetch('/api/v1/topics')).json()), [])
    assert.deepEqual([await linkTo(page, 'pay-in').count(), await write(page, 'pay-in')], [0, 403])
    await signOut(company, { page, user: 'alice', texts: ['Sign out', 'You have signed out', 'Sign in'] })
  },

  async 'a person with 200 groups signs in, also in several tabs at once, and out, in Chinese'(company) {
    const page = await company.newPage('zh-CN')
    await signIn(page, { url: `${company.url}/topics?search=pay`, user: 'carol' })
    await linkTo(page, 'pay-in').waitFor()
    assert.deepEqual([await write(page, 'pay-in'), await write(page, 'salaries')], [200, 403])
    const cookies = await page.context().cookies(company.url)
    assert.ok(cookies.length > 2 && cookies.every(({ httpOnly, secure }) => httpOnly && secure))
    // A browser that is restarted restores its tabs together, and has only the provider's session.
    await page.goto('about:blank')
    await page.context().clearCookies({ name: /ottla/ })
    const tabs = [page, ...(await Array.fromAsync({ length: 3 }, () => page.context().newPage()))]
    await Promise.all(
      tabs.map(async (tab, i) => {
        await tab.goto(`${company.url}/topics?tab=${i}`, { waitUntil: 'commit' })
        await linkTo(tab, 'pay-in').waitFor()
        assert.equal(tab.url(), `${company.url}/topics?tab=${i}`)
      }),
    )
    for (const tab of tabs.slice(1)) await tab.close()
    await signOut(company, { page, user: 'carol', texts: ['退出登录', '你已退出登录', '登录'] })
  },
}

async function signOut(
  { provider, url, problems }: Company,
  { page, user, texts }: { page: Page; user: string; texts: readonly [button: string, done: string, link: string] },
): Promise<void> {
  await page.locator('summary', { hasText: user }).click()
  await page.getByText(`User:${user}`).waitFor()
  await page.getByRole('button', { name: texts[0] }).click()
  await provider.confirmSignOut(page, user)
  await page.getByRole('heading', { name: texts[1] }).waitFor()
  assert.equal(await statusFrom(page, `${url}/api/v1/topics`), 401)
  // Without the console's cookies, only the provider's own session could sign the user in again.
  await page.context().clearCookies({ name: /ottla/ })
  await page.getByRole('link', { name: texts[2] }).click()
  await page.locator('[name=username]').waitFor()
  assert.deepEqual(problems, [])
  await page.context().close()
}
