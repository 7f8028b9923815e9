/**
 * Opens the console of an in-process broker, or of a given cluster, in Debian's Chromium. Each page has a fresh browser
 * context. `problems` collects anything that fails the test: errors, requests to other hosts, and content security
 * policy violations.
 */

import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { Broker } from '@ottla/broker'
import { type Client, openClient } from '@ottla/client'
import { serveStandalone } from '@ottla/server/standalone'
import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core'
import { CHROMIUM } from '../../support/debian.ts'
import { HANG_MS } from '../../support/wait-until.ts'

interface ConsoleCluster {
  /** The listener for `client`, which does not authenticate. */
  readonly bootstrap: string
  /** The listener for the console, and its mechanisms. Default: `bootstrap`. */
  readonly login?: string
  readonly mechanisms?: readonly 'SCRAM-SHA-256'[]
  readonly settings?: Readonly<Record<string, string>>
}

export class ConsoleBrowser implements AsyncDisposable {
  readonly client: Client
  readonly origin: string
  readonly problems: string[] = []
  readonly #browser: Browser
  readonly #stack: AsyncDisposableStack

  private constructor(parts: { client: Client; port: number; browser: Browser; stack: AsyncDisposableStack }) {
    this.client = parts.client
    this.origin = `http://127.0.0.1:${parts.port}`
    this.#browser = parts.browser
    this.#stack = parts.stack
  }

  static async start(): Promise<ConsoleBrowser> {
    const stack = new AsyncDisposableStack()
    const { bootstrap } = stack.use(await Broker.start({ storage: 'memory', port: 0 }))
    return await ConsoleBrowser.before({ bootstrap }, stack)
  }

  /** Takes over `owned`, and disposes it last. */
  static async before(
    { bootstrap, login = bootstrap, mechanisms = [], settings = {} }: ConsoleCluster,
    owned = new AsyncDisposableStack(),
  ): Promise<ConsoleBrowser> {
    await using stack = owned
    const client = stack.use(await openClient({ bootstrap, clientId: '<b>shop</b>' }))
    const cluster = { bootstrap: login, mechanisms, tls: null, shortcuts: [] }
    const place = { host: '127.0.0.1', port: 0 }
    const http = stack.use(
      await serveStandalone('console', { ...place, cluster, settings, logger: new MemoryLogger() }),
    )
    // Chromium's sandbox does not work for the root user. Only this project's pages are loaded.
    // Without the second flag, Chromium emulates a GPU.
    const browser = await chromium.launch({ executablePath: CHROMIUM, args: ['--no-sandbox', '--disable-gpu'] })
    stack.defer(() => browser.close())
    return new ConsoleBrowser({ client, port: http.port, browser, stack: stack.move() })
  }

  /** Its problems are not collected. */
  async newPage(options: BrowserContextOptions = {}): Promise<Page> {
    const context = await this.#browser.newContext({
      locale: 'en-US',
      viewport: { width: 1280, height: 800 },
      ...options,
    })
    context.setDefaultTimeout(HANG_MS)
    return await context.newPage()
  }

  /** `path` is relative to the standalone console, or the URL of a page of another console. */
  async open(path: string, options: BrowserContextOptions = {}): Promise<Page> {
    const { origin, href } = new URL(path, this.origin)
    const page = await this.newPage(options)
    page.on('pageerror', (error) => this.problems.push(`${path}: ${error.message}`))
    page.on('console', (message) => {
      // The browser logs every error response, such as a denied list request.
      const isErrorResponse = message.text().startsWith('Failed to load resource: the server responded')
      if (message.type() === 'error' && !isErrorResponse) this.problems.push(`${path}: ${message.text()}`)
    })
    page.on('request', (request) => {
      const isOwn = /^(blob|data):/.test(request.url()) || request.url().startsWith(`${origin}/`)
      if (!isOwn) this.problems.push(`${path}: asks ${request.url()}`)
    })
    await page.goto(href)
    return page
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stack.disposeAsync()
  }
}
