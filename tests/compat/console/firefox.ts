/** Drives Debian's Firefox over WebDriver BiDi. Playwright needs commands that the extended support release lacks. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Child } from '../../support/child.ts'
import { FIREFOX } from '../../support/debian.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'

export async function startFirefox() {
  await using stack = new AsyncDisposableStack()
  const profile = stack.use(new TempDirectory('firefox'))
  // Without names, it cannot reach its vendor's services.
  profile.write('user.js', ['user_pref("network.dns.disabled", true);'])
  const command = [FIREFOX, '--headless', '--profile', profile.path, '--remote-debugging-port', '0']
  const child = stack.use(new Child(['env', `HOME=${profile.path}`, ...command]))
  const address = () => /ws:\/\/[\d.:]+\d(?=\s)/.exec(child.errors)?.[0]
  await child.until('Firefox', async () => address() !== undefined)
  const socket = new WebSocket(`${address()}/session`)
  stack.defer(() => socket.close())
  await once(socket, 'open')
  /** The uncaught errors of the pages. */
  const problems: string[] = []
  const replies: ((message: ReturnType<typeof JSON.parse>) => void)[] = []
  socket.addEventListener('message', ({ data }) => {
    const message = JSON.parse(data)
    if (message.type !== 'event') replies[message.id]!(message)
    else if (message.params.type === 'javascript' && message.params.level === 'error')
      problems.push(message.params.text)
  })
  const send = async (method: string, params: object) => {
    const { promise, resolve } = Promise.withResolvers<ReturnType<typeof JSON.parse>>()
    socket.send(JSON.stringify({ id: replies.push(resolve) - 1, method, params }))
    const { type, message, result } = await promise
    assert.equal(type, 'success', message)
    return result
  }
  await send('session.new', { capabilities: {} })
  await send('session.subscribe', { events: ['log.entryAdded'] })
  const { context } = await send('browsingContext.create', { type: 'tab' })
  const evaluate = async (expression: string): Promise<unknown> =>
    (await send('script.evaluate', { expression, target: { context }, awaitPromise: true })).result?.value
  /** Waits for an element with this text, and runs the statement, in which it is `found`. */
  const find = (selector: string, { text = '', action = '' } = {}) =>
    waitUntil(`${selector} with "${text}"`, async () => {
      const all = `[...document.querySelectorAll(${JSON.stringify(selector)})]`
      const search = `${all}.find((one) => one.textContent.includes(${JSON.stringify(text)}))`
      // A navigation makes the evaluation fail.
      return (
        (await evaluate(`{ const found = ${search}; if (found) { ${action} }; !!found }`).catch(() => false)) === true
      )
    })
  return Object.assign(stack.move(), {
    problems,
    find,
    open: (url: string) => send('browsingContext.navigate', { context, url, wait: 'complete' }),
    click: (selector: string, text = '') => find(selector, { text, action: 'found.click()' }),
    fill: (selector: string, value: string) =>
      find(selector, { action: `found.value = ${JSON.stringify(value)}; found.dispatchEvent(new Event('input'))` }),
  })
}
