/**
 * Measures how long each page of the console takes to open with 5,000 topics, ACLs and subjects: from the navigation
 * until its data is on the screen. Each visit has a new user, so neither the browser nor the console has anything
 * cached. Fails if a median exceeds a second.
 */
import assert from 'node:assert/strict'
import { type Acl, alterGroupOffsets, createAcls, createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { startOttla } from './operated-cluster.ts'
import type { Grant } from './secured-console.ts'

const COUNT = 5_000
const BATCH = 500
const VISITS = 3
const OPEN_MS_MAX = 1_000
const ROWS = 'tr[data-row]'
const EVERYTHING: readonly Grant[] = [
  ['all', 'cluster'],
  ['all', 'topic', '*'],
  ['all', 'group', '*'],
]
/** Each page, and an element that it has only with its data. */
const PAGES = [
  ['/', '.tiles'],
  ['/topics', ROWS],
  ['/topics/topic-7', ROWS],
  ['/topics/topic-7?tab=settings', '.settings'],
  ['/groups', ROWS],
  ['/groups/billing', ROWS],
  ['/schemas', ROWS],
  ['/schemas/topic-7-value', '.schema-text'],
  ['/brokers', ROWS],
  ['/brokers/1', '.settings'],
  ['/brokers/plan?drain=2', ROWS],
  ['/access', ROWS],
  ['/access?tab=users', ROWS],
  ['/access?tab=explain&name=topic-7', '.explain table'],
  ['/audit', ROWS],
] as const

await using stack = new AsyncDisposableStack()
const { console: secured, origins } = await startOttla(stack, { 'audit.enable': 'true' })
await fill()
// This starts the threads of the console and the registry, which happens once in a broker's life.
console.log(`The first visit after the start: ${Math.round(await open('admin', ['/schemas', ROWS]))} ms`)
let [users, slow] = [0, 0]
for (const page of PAGES) {
  const times: number[] = []
  for (let visit = 0; visit < VISITS; visit++) {
    await secured.addUser(`visitor-${++users}`, ...EVERYTHING)
    times.push(Math.round(await open(`visitor-${users}`, page)))
  }
  const median = times.toSorted((a, b) => a - b)[VISITS >> 1]!
  if (median > OPEN_MS_MAX) slow++
  console.log(`${page[0].padEnd(32)} ${String(median).padStart(5)} ms  (${times.join(', ')})`)
}
assert.deepEqual(secured.browser.problems, [])
assert.equal(slow, 0, `${slow} pages took longer than ${OPEN_MS_MAX} ms`)

async function open(user: string, [path, loaded]: readonly [string, string]): Promise<number> {
  const page = await secured.open(user, `${origins[0]}/assets/icon.svg`)
  await page.addInitScript(`window.loadedMs = new Promise((resolve) => {
    const check = () => document.querySelector(${JSON.stringify(loaded)}) && requestAnimationFrame(() => resolve(performance.now()))
    new MutationObserver(check).observe(document, { childList: true, subtree: true })
  })`)
  await page.goto(`${origins[0]}${path}`)
  await page.locator(loaded).first().waitFor()
  const ms = await page.evaluate<number>('loadedMs')
  await page.context().close()
  return ms
}

async function fill(): Promise<void> {
  const { client } = secured
  await using producer = new Producer(client)
  for (let from = 0; from < COUNT; from += BATCH) {
    const names = Array.from({ length: BATCH }, (_, i) => `topic-${from + i}`)
    const created = await createTopics(
      client,
      names.map((name) => ({ name, partitions: 1, replicationFactor: 1 })),
    )
    const rule = {
      host: '*',
      permission: 'allow',
      operation: 'read',
      resourceType: 'topic',
      patternType: 'literal',
    } as const
    const allowed = await createAcls(
      client,
      names.map((name): Acl => ({ ...rule, principal: `User:${name}`, resourceName: name })),
    )
    for (const { error } of [...created, ...allowed]) assert.equal(error, null)
    // Writing the registry's topic directly takes seconds, and registering 5,000 schemas one by one a minute.
    const sent = names.map((name, i) => {
      const [subject, id] = [`${name}-value`, from + i + 1]
      const schema = JSON.stringify({ type: 'record', name: `Event${id}`, fields: [{ name: 'id', type: 'long' }] })
      const key = JSON.stringify({ keytype: 'SCHEMA', subject, version: 1, magic: 1 })
      return producer.send('_schemas', {
        key,
        value: JSON.stringify({ subject, version: 1, id, schema, deleted: false }),
      })
    })
    await Promise.all(sent)
  }
  await producer.send('topic-7', { value: 'hello' })
  await alterGroupOffsets(client, 'billing', { offsets: [{ topic: 'topic-7', partition: 0, offset: 0 }] })
}
