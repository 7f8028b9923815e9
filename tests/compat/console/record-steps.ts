/** What the tests of searching, downloading and resending records do on a page, and with librdkafka. */
import { readFile } from 'node:fs/promises'
import type { Download, Locator, Page } from 'playwright-core'
import { succeed } from '../../support/processes.ts'

/** Writes lines of the form `KEY|VALUE`. librdkafka maps keys to other partitions than Java does. */
export async function produceWithKcat(bootstrap: string, topic: string, lines: readonly string[]): Promise<void> {
  await succeed('kcat', ['-P', '-b', bootstrap, '-t', topic, '-K', '|'], { input: `${lines.join('\n')}\n` })
}

export async function startDownload(page: Page, format: 'JSON Lines' | 'CSV'): Promise<Download> {
  const download = page.waitForEvent('download')
  await page.locator('summary', { hasText: 'Download' }).click()
  await page.getByRole('button', { name: format, exact: true }).click()
  return await download
}

export async function textOf(download: Download): Promise<string> {
  return await readFile(await download.path(), 'utf8')
}

export async function resendDialog(page: Page, title = 'Resend records'): Promise<Locator> {
  await page.getByRole('button', { name: title, exact: true }).click()
  return page.getByRole('dialog')
}

export function send(dialog: Locator): Promise<void> {
  return dialog.getByRole('button', { name: 'Send', exact: true }).click()
}

/**
 * Lets the page send `count` requests that write records, and holds the others until `resume`. `held` resolves with
 * what releases the first of those.
 */
export async function holdSending(page: Page, count: number) {
  const held = Promise.withResolvers<() => Promise<void>>()
  let left = count
  await page.route(/\/records(\/resend)?(\?|$)/, async (route) => {
    if (route.request().method() === 'POST' && left-- <= 0) held.resolve(() => route.continue())
    else await route.continue()
  })
  const resume = (): void => {
    left = Number.POSITIVE_INFINITY
  }
  return { held: held.promise, resume }
}
