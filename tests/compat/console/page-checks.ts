/**
 * What every page and dialog must satisfy: axe's rules, use by keyboard, and a layout that long values do not break.
 * Each view is checked in one combination of theme and language, in rotation. A nightly run checks all four.
 */
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { stripTypeScriptTypes } from 'node:module'
import { after, before, describe, test } from 'node:test'
import axe from 'axe-core'
import type { Locator, Page } from 'playwright-core'
import { waitUntil } from '../../support/wait-until.ts'
import type { OperatedCluster } from './operated-cluster.ts'
import { dialogOf, goTo } from './secured-console.ts'
import { fakeFullOverview, fakeLagHistory, fillViews, show, VIEWS } from './views.ts'

const VARIANTS = [
  { colorScheme: 'light', locale: 'en-US' },
  { colorScheme: 'dark', locale: 'zh-CN' },
  { colorScheme: 'dark', locale: 'en-US' },
  { colorScheme: 'light', locale: 'zh-CN' },
] as const
const [WIDE, NARROW] = [
  { width: 1280, height: 800 },
  { width: 360, height: 740 },
]
/** The number of Tab stops that are followed on a page. The rest repeat the rows before them. */
const STOPS_MAX = 14
const MANY = 5_000

export function pageChecks(started: () => OperatedCluster, { isExhaustive }: { isExhaustive: boolean }): void {
  describe('every page', () => {
    let filled: AsyncDisposable
    let probes: string

    before(async () => {
      filled = await fillViews(started())
      // These functions run in the page, so they are type-checked together with the console's frontend code.
      const file = new URL('../../../packages/console/src/pages/testing/page-probes.ts', import.meta.url)
      probes = stripTypeScriptTypes(await readFile(file, 'utf8')).replaceAll(
        /^export function (\w+)/gm,
        'window.$1 = function',
      )
    })
    after(() => filled[Symbol.asyncDispose]())

    for (const [index, variant] of VARIANTS.entries()) {
      test(`passes axe, works by keyboard and fits the screen (${variant.colorScheme}, ${variant.locale})`, async () => {
        const { console, origins } = started()
        const page = await console.open('admin', `${origins[0]}/nowhere`, variant)
        await fakeLagHistory(page)
        await page.evaluate(`${axe.source};\n${probes};\n0`)
        const problems: string[] = []
        for (const view of VIEWS.filter((_, at) => isExhaustive || at % VARIANTS.length === index)) {
          const note = (found: readonly string[]): number =>
            problems.push(...found.map((one) => `${view.path.slice(0, 40)}: ${one}`))
          await show(page, view)
          note(await problemsOf(page, { isExhaustive }))
          await page.locator('main').focus()
          note(await tabThrough(page, 'main'))
          const buttons = view.dialogs === undefined ? [] : await page.locator(view.dialogs).all()
          for (const [at, button] of buttons.entries()) {
            const options = { isExhaustive, preview: at === 0 ? view.preview : undefined }
            note((await dialogProblems(page, button, options)).map((one) => `dialog: ${one}`))
          }
        }
        assert.deepEqual(problems, [])
        await page.context().close()
      })
    }

    for (const locale of ['en-US', 'zh-CN'] as const) {
      test(`fits the overview on the screen with its longest notes (${locale})`, async () => {
        const { console, origins } = started()
        const page = await console.open('admin', `${origins[0]}/nowhere`, { locale })
        await fakeFullOverview(page, origins[0])
        await page.evaluate(`${probes};\n0`)
        await goTo(page, '/')
        await page.locator('.tiles').getByText('9,000').waitFor()
        await page
          .locator('.tiles')
          .getByText(/100 ?%/)
          .waitFor()
        for (const width of [320, NARROW.width, 701, 1001]) {
          await page.setViewportSize({ width, height: NARROW.height })
          assert.deepEqual(await page.evaluate('overflows()'), [], `${width}px`)
        }
        await page.context().close()
      })
    }

    for (const [by, close] of [
      ['Escape', `document.querySelector('dialog').requestClose()`],
      ['its close button', `document.querySelector('dialog > header button').click()`],
    ]) {
      test(`reopens a dialog that ${by} has closed within the same frame`, async () => {
        const { console, origins } = started()
        const page = await console.open('admin', `${origins[0]}/topics`)
        await (await dialogOf(page, 'New topic')).waitFor()
        // The page renders in a microtask, so the browser draws no frame before the click.
        await page.evaluate(`new Promise((resolve) => {
          document.querySelector('dialog').addEventListener('close', () => resolve())
          ${close}
          queueMicrotask(() => document.activeElement.click())
        })`)
        assert.equal(await page.getByRole('dialog').count(), 1)
        await page.context().close()
      })
    }

    test('shows its title and that it is loading, while the server does not respond', async () => {
      const { console, origins } = started()
      const page = await console.open('admin', `${origins[0]}/nowhere`)
      await page.route('**/api/v1/**', () => {})
      // After ten seconds a page reports the silence instead, and a busy machine needs longer for all views.
      await page.addInitScript(`{
        const start = setTimeout
        window.setTimeout = (action, ms) => (ms >= 10_000 ? 0 : start(action, ms))
      }`)
      await page.reload()
      await page.locator('.menu').waitFor()
      for (const { path } of VIEWS.filter((view) => view.path !== '/nowhere')) {
        await page.evaluate(
          `history.pushState(null, '', ${JSON.stringify(path)}); dispatchEvent(new PopStateEvent('popstate'))`,
        )
        await page.evaluate('new Promise((resolve) => setTimeout(resolve))')
        await page.locator('main h1').waitFor()
        await page.locator('main').locator('.waiting, progress').first().waitFor()
      }
      await page.route('**/assets/main.*', (route) => route.fulfill({ contentType: 'text/javascript', body: '' }))
      await page.reload()
      await page.getByRole('status').getByText('Ottla…').waitFor()
      await page.context().close()
    })

    test('renders only the visible rows of a long list, with a fixed number of requests', async () => {
      const { console, origins } = started()
      const page = await console.open('admin', `${origins[0]}/nowhere`)
      const copies = (row: object, field: string) =>
        Array.from({ length: MANY }, (_, i) => ({ ...row, [field]: `many-${i}` }))
      for (const [path, api, field] of [
        ['/topics', 'topics', 'name'],
        ['/schemas', 'subjects', 'name'],
        ['/access', 'acls', 'resourceName'],
        ['/brokers', 'moves', 'topic'],
        ['/brokers/plan?drain=2', 'moves/plan?drain=2', 'topic'],
      ] as const) {
        const url = `${origins[0]}/api/v1/${api}`
        const real = await (await page.request.get(url)).json()
        const json = Array.isArray(real) ? copies(real[0], field) : { ...real, moves: copies(real.moves[0], field) }
        await page.route(
          (one) => one.href === url,
          (route) => route.fulfill({ json }),
        )
        const requested = new Set<string>()
        page.on('request', (request) => requested.add(request.url()))
        await goTo(page, path)
        await page.locator(`table[aria-rowcount="${MANY + 1}"]`).waitFor()
        await page.locator('tr.space').waitFor({ state: 'attached' })
        assert.ok((await page.locator('tr').count()) < 100, path)
        assert.ok(requested.size < 10, [...requested].join('\n'))
      }
      await page.context().close()
    })

    test('shows _schemas as an internal topic, which the API still lists by default', async () => {
      const { console, origins } = started()
      const page = await console.open('admin', `${origins[0]}/topics?filter=_schemas`)
      await page.getByText('No topic has “_schemas” in its name.').waitFor()
      await page.getByLabel('Internal topics').check()
      await page.getByRole('link', { name: '_schemas internal' }).waitFor()
      const listed: { name: string }[] = await (await page.request.get(`${origins[0]}/api/v1/topics`)).json()
      assert.ok(listed.some(({ name }) => name === '_schemas'))
      await page
        .locator('.menu')
        .getByRole('link', { name: `Topics ${listed.length - 1}` })
        .waitFor()
      await page.context().close()
    })
  })
}

/** Runs axe on the page, or on its dialog. Only a nightly run repeats that on a phone. */
async function problemsOf(page: Page, { isExhaustive }: { isExhaustive: boolean }): Promise<string[]> {
  const violations = `axe.run(document.querySelector('dialog') ?? document, { preload: false, resultTypes: ['violations'] })
    .then(({ violations }) => violations.map(({ id, nodes }) => id + ' at ' + nodes[0].html.slice(0, 120)))`
  const problems: string[] = []
  for (const viewport of [NARROW, WIDE]) {
    await page.setViewportSize(viewport)
    const found = await page.evaluate<string[]>('overflows()')
    if (isExhaustive || viewport === WIDE) found.push(...(await page.evaluate<string[]>(violations)))
    problems.push(...found.map((one) => `${viewport.width}px: ${one}`))
  }
  return problems
}

/** Follows the Tab key. Each stop must come after the one before, be visible, and show that it has the focus. */
async function tabThrough(page: Page, within: string): Promise<string[]> {
  const stops = await page.evaluate<number>(`watchFocus(${JSON.stringify(within)})`)
  // A dialog is followed past its end, to see that the focus does not leave it.
  const presses = within === 'dialog' ? stops + 2 : Math.min(stops, STOPS_MAX)
  for (let i = 0; i < presses; i++) await page.keyboard.press('Tab')
  return await page.evaluate<string[]>('focusProblems()')
}

async function dialogProblems(
  page: Page,
  button: Locator,
  options: { isExhaustive: boolean; preview: string | undefined },
): Promise<string[]> {
  const dialog = page.getByRole('dialog')
  await button.press('Enter')
  await dialog.locator(':focus').waitFor()
  if (options.preview !== undefined) await dialog.locator(options.preview).waitFor()
  const problems = [...(await problemsOf(page, options)), ...(await tabThrough(page, 'dialog'))]
  const hasFocus = async () => (await button.and(page.locator(':focus')).count()) === 1
  await dialog.locator('footer button').first().press('Enter')
  await waitUntil('the focus to return after Cancel', hasFocus)
  await page.keyboard.press('Enter')
  await dialog.locator(':focus').waitFor()
  await page.keyboard.press('Escape')
  await page.locator('dialog').waitFor({ state: 'detached' })
  await waitUntil('the focus to return after Escape', hasFocus)
  return problems
}
