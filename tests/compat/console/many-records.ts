/**
 * Uses the console of a broker process in Chromium, on records that librdkafka has written. It downloads 100,000 matches
 * among a million records, and all of them, cancels a download, resends 10,000 dead letters through a cancellation and a
 * closed tab, and opens a CSV file in LibreOffice.
 */
import assert from 'node:assert/strict'
import { createReadStream, readFileSync, statSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { createTopics } from '@ottla/client/admin'
import { GroupConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { readTopic } from '@ottla/client/testing/whole-topic.ts'
import type { Download, Page } from 'playwright-core'
import { BrokerProcess } from '../../support/broker-process.ts'
import { succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { ConsoleBrowser } from './console-browser.ts'
import { holdSending, produceWithKcat, resendDialog, send, startDownload } from './record-steps.ts'

const RECORDS = 1_000_000
const LETTERS = 10_000
const MEBIBYTE = 1024 * 1024
/** The whole topic makes a file of twice this size. */
const GROWTH_BYTES_MAX = 180 * MEBIBYTE

using directory = new TempDirectory('many-records')
await using broker = await BrokerProcess.start({ dataDir: directory.of('data') })
const { bootstrap } = broker
await using browser = await ConsoleBrowser.before({ bootstrap })
const { client } = browser
const open = (path: string) => browser.open(`http://${bootstrap}/topics/${path}`, { timezoneId: 'Europe/Berlin' })
await createTopics(
  client,
  ['events', 'orders', 'orders-dlt', 'cells'].map((name) => ({ name, partitions: 6 })),
)

await downloads()
await resends()
await spreadsheet()
assert.deepEqual(browser.problems, [])

function eventOf(n: number): string {
  return `{"n":${n},"kind":"${(n * 7919) % 10 === 3 ? 'refund' : 'sale'}","note":"${'x'.repeat(200)}"}`
}

async function downloads(): Promise<void> {
  for (let from = 0; from < RECORDS; from += 100_000) {
    const lines = Array.from({ length: 100_000 }, (_, i) => `customer-${from + i}|${eventOf(from + i)}`)
    await produceWithKcat(bootstrap, 'events', lines)
  }
  for (const [query, count] of [
    ['?field=kind=refund', RECORDS / 10],
    ['', RECORDS],
  ] as const) {
    const page = await open(`events${query}`)
    await page.getByText('There may be more').waitFor()
    const [before, startMs] = [await memoryOf(page), performance.now()]
    const download = await startDownload(page, 'JSON Lines')
    let growth = [0, 0]
    await waitUntil('the download', async () => {
      growth = (await memoryOf(page)).map((bytes, i) => Math.max(growth[i]!, bytes - before[i]!))
      return await page.getByText(`${count.toLocaleString('en')} records saved.`).isVisible()
    })
    const seconds = ((performance.now() - startMs) / 1_000).toFixed(1)
    const [size, ofBroker, ofBrowser] = [statSync(await download.path()).size, ...growth].map((bytes) =>
      Math.round(bytes / MEBIBYTE),
    )
    console.log(
      `${count} records, ${size} MiB in ${seconds} s. The broker grew by ${ofBroker} MiB, the browser by ${ofBrowser} MiB`,
    )
    assert.ok(Math.max(...growth) < GROWTH_BYTES_MAX)
    assert.equal(await distinctEvents(download, query === '' ? 'kind' : 'refund'), count)
    await page.context().close()
  }
  const page = await open('events')
  const download = await startDownload(page, 'CSV')
  await page.getByRole('button', { name: 'Cancel' }).click()
  await page.getByText('The download was stopped').waitFor()
  assert.notEqual(await download.failure(), null)
  console.log('A cancelled download left no file')
  await page.context().close()
}

/** Returns the resident bytes of the broker, and of all processes of the browser. */
async function memoryOf(page: Page): Promise<number[]> {
  const session = await page.context().browser()!.newBrowserCDPSession()
  const { processInfo } = await session.send('SystemInfo.getProcessInfo')
  await session.detach()
  const bytesOf = (pid: number) =>
    1024 * Number(/^RssAnon:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1] ?? 0)
  return [bytesOf(broker.pid), processInfo.reduce((sum, { id }) => sum + bytesOf(id), 0)]
}

async function distinctEvents(download: Download, word: string): Promise<number> {
  const seen = new Set<number>()
  for await (const line of createInterface(createReadStream(await download.path()))) {
    const { key, value } = JSON.parse(line)
    const n = Number(key.slice('customer-'.length))
    assert.ok(value === eventOf(n) && value.includes(word) && !seen.has(n), line)
    seen.add(n)
  }
  return seen.size
}

async function resends(): Promise<void> {
  await produceWithKcat(
    bootstrap,
    'orders',
    Array.from({ length: LETTERS }, (_, n) => `customer-${n}|{"n":${n}}`),
  )
  await failAll()
  const sentCount = async () => (await readTopic(client, 'orders', { isolation: 'read_uncommitted' })).length - LETTERS
  const page = await open('orders-dlt')
  const { held } = await holdSending(page, 4)
  const dialog = await resendDialog(page)
  await send(dialog)
  const release = await held
  await dialog.getByRole('button', { name: 'Cancel' }).click()
  await release()
  console.log(`"${await page.getByText(/^Stopped after/).textContent()}" The topic has ${await sentCount()}`)
  // This replaces the first hold.
  const second = await holdSending(page, 4)
  await send(await resendDialog(page))
  // The tab closes while a step runs.
  await (await second.held)()
  await page.context().close()
  console.log(`After a closed tab, it has ${await sentCount()}`)
  const next = await open('orders-dlt')
  await send(await resendDialog(next))
  console.log(await next.getByText(/records sent to orders/).textContent())
  await next.context().close()
  const records = await readTopic(client, 'orders', { isolation: 'read_uncommitted' })
  const copies = Map.groupBy(
    records,
    ({ partition, key, value, headers }) => `${partition} ${key} ${value} ${headers.length}`,
  )
  assert.deepEqual([copies.size, new Set(copies.values().map(({ length }) => length))], [LETTERS, new Set([2])])
  console.log(`Each of ${LETTERS} dead letters has returned once, to its partition`)
}

async function failAll(): Promise<void> {
  await using producer = new Producer(client)
  await using consumer = await GroupConsumer.join(client, { group: 'billing', topics: ['orders'], from: 'beginning' })
  const written: Promise<unknown>[] = []
  // The consumer would wait for each dead letter, which takes ten times as long.
  const sender = { send: async (...record: Parameters<Producer['send']>) => written.push(producer.send(...record)) }
  void consumer.forEach(() => void assert.fail('planted'), { deadLetters: { producer: sender, topic: 'orders-dlt' } })
  await waitUntil('all dead letters', async () => written.length === LETTERS)
  await Promise.all(written)
}

async function spreadsheet(): Promise<void> {
  const values = ['-42', '-1.5e3', Buffer.from('12e5', 'hex'), '=1+1', '@SUM(1)', '-1-1', '账单, "a"']
  await using producer = new Producer(client)
  await producer.sendBatch(
    'cells',
    values.map((value) => ({ partition: 0, value })),
  )
  const download = await startDownload(await open('cells'), 'CSV')
  await download.saveAs(directory.of('cells.csv'))
  // The filter's options are a comma, a quotation mark and UTF-8, as the import dialog proposes for this file.
  const options = [`-env:UserInstallation=file://${directory.of('office')}`, '--headless', '--infilter=CSV:44,34,76']
  await succeed('soffice', [...options, '--convert-to', 'fods', 'cells.csv'], { cwd: directory.path })
  const sheet = readFileSync(directory.of('cells.fods'), 'utf8')
  assert.doesNotMatch(sheet, /table:formula=/)
  const cells = sheet
    .split('<table:table-row')
    .slice(2)
    .map((row) => {
      // The value is the third cell from the end, because a record without headers has an empty cell after it.
      const cell = [
        ...row.matchAll(/office:value-type="(\w+)"(?: office:value="(.*?)")?.*?<text:p>(.*?)<\/text:p>/gs),
      ].at(-3)!
      return `${cell[1]} ${cell[2] ?? cell[3]!.replaceAll('&apos;', "'").replaceAll('&quot;', '"')}`
    })
  console.log(`LibreOffice reads: ${cells.join(' | ')}`)
  const texts = ['0x12e5', "'=1+1", "'@SUM(1)", "'-1-1", '账单, "a"'].map((text) => `string ${text}`)
  assert.deepEqual(cells, ['float -42', 'float -1500', ...texts])
}
