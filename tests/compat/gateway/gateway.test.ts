/** Runs the manual's EventSource page in Debian's Chromium, from a different origin than the broker. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { chromium } from 'playwright-core'
import { BrokerProcess } from '../../support/broker-process.ts'
import { CHROMIUM, needs } from '../../support/debian.ts'
import { manualBlocks } from '../../support/manual-blocks.ts'
import { reserveAddress } from '../../support/ports.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

const BATCH = 300

test(
  'an EventSource receives each record exactly once, even if the broker is killed mid-stream',
  await needs('chromium'),
  async () => {
    await using stack = new AsyncDisposableStack()
    const directory = stack.use(new TempDirectory('gateway'))
    const { code } = manualBlocks().find(
      ({ place, language }) => place.includes('develop/http.md') && language === 'html',
    )!
    const site = createServer((_, response) => {
      response.writeHead(200, { 'content-type': 'text/html' }).end(code.replace('127.0.0.1:9092', broker.bootstrap))
    })
    await once(stack.use(site).listen(0, '127.0.0.1'), 'listening')
    const origin = `http://127.0.0.1:${(site.address() as AddressInfo).port}`
    const options = {
      dataDir: directory.path,
      listen: await reserveAddress(),
      args: ['--set', `gateway.allowed.origins=${origin}`, '--set', 'num.partitions=3'],
    }
    let broker = stack.use(await BrokerProcess.start(options))
    let count = 0
    const write = async (): Promise<void> => {
      const body = Array.from({ length: BATCH }, () =>
        JSON.stringify({ key: `${count}`, value: { total: count++ } }),
      ).join('\n')
      const headers = { 'content-type': 'application/x-ndjson', connection: 'close' }
      const response = await fetch(`http://${broker.bootstrap}/topics/orders/records`, {
        method: 'POST',
        headers,
        body,
      })
      assert.equal(response.status, 200, await response.text())
    }
    await write()
    // Chromium's sandbox does not work for the root user. Only this project's page is loaded.
    const browser = stack.use(
      await chromium.launch({ executablePath: CHROMIUM, args: ['--no-sandbox', '--disable-gpu'] }),
    )
    const page = await browser.newPage()
    await page.goto(origin)
    const items = page.locator('li')
    for (let kills = 0; kills < 2; kills++) {
      await items.nth(count - 1).waitFor()
      // The broker dies while it sends these records.
      await write()
      await broker.kill()
      broker = stack.use(await BrokerProcess.start(options))
      await write()
    }
    await items.nth(count - 1).waitFor()
    const totals = (await items.allTextContents()).map(Number).toSorted((a, b) => a - b)
    assert.deepEqual(totals, [...Array(count).keys()])
  },
)
