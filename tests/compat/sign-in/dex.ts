/**
 * Signs in and out with Dex, which Go builds on first use. This version issues opaque access tokens, and has no address
 * for signing out.
 */
import assert from 'node:assert/strict'
import { dirname, join } from 'node:path'
import { chromium, type Page } from 'playwright-core'
import { BrokerProcess } from '../../support/broker-process.ts'
import { Child } from '../../support/child.ts'
import { CHROMIUM } from '../../support/debian.ts'
import { reservePorts } from '../../support/ports.ts'
import { succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { HANG_MS } from '../../support/wait-until.ts'
import { goProgram } from '../foreign/toolchains.ts'
import { CLIENT_SECRET, PASSWORD, statusFrom } from './company.ts'

const [port, dexPort] = (await reservePorts(2)) as [number, number]
const url = `http://localhost:${port}`
const issuer = `http://127.0.0.1:${dexPort}/dex`

async function startDex(): Promise<AsyncDisposable> {
  const [program] = await goProgram('dex', [])
  const { output } = await succeed('go', ['list', '-m', '-f', '{{.Dir}}', 'github.com/dexidp/dex'], {
    cwd: dirname(program),
  })
  const args = [
    `127.0.0.1:${dexPort}`,
    `${url}/oidc/callback`,
    CLIENT_SECRET,
    PASSWORD,
    join(`${output}`.trim(), 'web'),
  ]
  const child = new Child([program, ...args])
  await child.until('Dex', async () => (await fetch(`${issuer}/keys`).catch(() => null))?.ok === true)
  return child
}

function startBroker(directory: TempDirectory, audience: string): Promise<BrokerProcess> {
  const settings = directory.write('server.properties', [
    `listeners=SASL_PLAINTEXT://127.0.0.1:${port}`,
    'inter.broker.listener.name=SASL_PLAINTEXT',
    'sasl.enabled.mechanisms=OAUTHBEARER,SCRAM-SHA-256',
    `sasl.oauthbearer.jwks.endpoint.url=${issuer}/keys`,
    `sasl.oauthbearer.expected.issuer=${issuer}`,
    `sasl.oauthbearer.expected.audience=${audience}`,
    'sasl.oauthbearer.sub.claim.name=email',
    `console.url=${url}`,
    `console.oidc.issuer=${issuer}`,
    'console.oidc.client.id=console',
    `console.oidc.client.secret=${CLIENT_SECRET}`,
    'console.oidc.scope=openid profile email groups',
  ])
  return BrokerProcess.start({ dataDir: directory.of('data'), listen: null, args: [settings] })
}

async function logIn(page: Page): Promise<void> {
  await page.locator('[name=login]').fill('kilgore')
  await page.locator('[name=password]').fill(PASSWORD)
  await page.locator('[name=password]').press('Enter')
}

async function main(): Promise<void> {
  await using _dex = await startDex()
  using directory = new TempDirectory('dex')
  // Chromium's sandbox does not work for the root user. Only the pages of the console and the provider are loaded.
  await using browser = await chromium.launch({ executablePath: CHROMIUM, args: ['--no-sandbox', '--disable-gpu'] })
  const page = await browser.newPage({ locale: 'en-US' })
  page.setDefaultTimeout(HANG_MS)
  const addresses: string[] = []
  page.on('request', (request) => addresses.push(request.url()))

  await using mistaken = await startBroker(directory, 'kafka')
  await page.goto(`${url}/topics`)
  await logIn(page)
  await page.getByText('has issued an opaque access token').waitFor()
  console.log('ok      with another audience, the error names the way out')
  await mistaken.stop()

  await using _broker = await startBroker(directory, 'console')
  await page.getByRole('link', { name: 'Try again' }).click()
  await logIn(page)
  await page.waitForURL(`${url}/topics`)
  await page.locator('summary', { hasText: 'Kilgore Trout' }).click()
  await page.getByText('User:kilgore@kilgore.trout').waitFor()
  assert.equal(await statusFrom(page, '/api/v1/topics'), 200)
  console.log('ok      a person signs in')

  await page.getByRole('button', { name: 'Sign out' }).click()
  await page.getByRole('heading', { name: 'You have signed out' }).waitFor()
  assert.equal(await statusFrom(page, '/api/v1/topics'), 401)
  await page.getByRole('link', { name: 'Sign in' }).click()
  await page.locator('[name=login]').waitFor()
  assert.doesNotMatch(addresses.join('\n'), /eyJ[\w-]+\.eyJ/)
  console.log('ok      and out, and no address has held a token')
}

await main()
