import assert from 'node:assert/strict'
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { systemRandom } from '@ottla/base'
import { ObjectStoreError } from '@ottla/base/objects'
import { systemClock, systemTimers } from '@ottla/base/time'
import { TempDirectory } from '../../../../tests/support/temp-directory.ts'
import { currentSnapshot } from '../format/metadata.ts'
import { intercepted, Lake, OPEN } from '../testing/lake.ts'
import { CATALOG_URL } from '../testing/rest-server.ts'
import { openTables } from './open-tables.ts'

const PORTS = { openStore: () => assert.fail(), clock: systemClock, timers: systemTimers, random: systemRandom }

test('a directory is created, has the permissions of the umask, and is named by plain file URIs', async () => {
  using directory = new TempDirectory('tables')
  const warehouse = directory.of('my lake', '湖')
  await using tables = await openTables({ ...PORTS, warehouse })
  const table = await tables.open('orders', OPEN)
  await new Lake().add(table, 2)
  const hint = `${warehouse}/orders/metadata/version-hint.text`
  assert.equal(readFileSync(hint, 'utf8'), '3')
  assert.match(table.location, /^file:\/\/\/.*\/my lake\/湖\/orders$/)
  writeFileSync(directory.of('plain'), '')
  assert.equal(statSync(hint).mode, statSync(directory.of('plain')).mode)
  assert.equal(statSync(`${warehouse}/orders/data`).mode, statSync(warehouse).mode)
  await using again = await openTables({ ...PORTS, warehouse: pathToFileURL(warehouse).href, isReadOnly: true })
  const { rows, problem } = (await again.status('orders'))!
  assert.deepEqual([await again.list(), rows, problem], [['orders'], 2, null])
})

test('a warehouse that cannot be used is refused, and reading creates none', async () => {
  using directory = new TempDirectory('tables')
  await assert.rejects(openTables(PORTS), { failure: 'denied', message: /without a warehouse or a catalog/ })
  await assert.rejects(openTables({ ...PORTS, warehouse: directory.write('file', []) }), {
    failure: 'denied',
    message: /Cannot create the warehouse/,
  })
  await assert.rejects(openTables({ ...PORTS, warehouse: directory.of('a#b') }), /cannot open a path with/)
  await assert.rejects(openTables({ ...PORTS, warehouse: 'azblob://box' }), /account=NAME/)
  await using tables = await openTables({ ...PORTS, warehouse: directory.of('typo'), isReadOnly: true })
  await assert.rejects(tables.list(), /typo/)
  assert.ok(!existsSync(directory.of('typo')))
})

test('only the table of a topic is found, and has a status', async () => {
  const lake = new Lake()
  const table = await lake.open()
  const tables = await lake.tables()
  const empty = (await tables.status('orders'))!
  assert.deepEqual([empty.committedMs, empty.snapshots, empty.rows, empty.rejectedRows], [null, 0, 0, 0])
  await table.append(await lake.prepare(table, 5, (offset) => offset < 2))
  assert.deepEqual(await tables.find('orders'), { location: table.location, state: table.state })
  const { committedMs, snapshots, rows, dataFiles, manifests, rejectedRows } = (await tables.status('orders'))!
  assert.deepEqual([committedMs, snapshots, rows, dataFiles, manifests, rejectedRows], [lake.nowMs, 1, 3, 1, 1, 2])
  for (const name of ['missing', 'orders_rejected'])
    assert.deepEqual([await tables.find(name), await tables.status(name)], [null, null])
  await lake.setProperties({ 'ottla.rejected-from': 'another' }, 'orders_rejected')
  assert.equal((await tables.status('orders'))!.rejectedRows, 0)
})

test('a table that cannot be written has the totals of its summary, and an outage is no status', async () => {
  const lake = new Lake()
  const table = await lake.open()
  const statusWith = async (name: string) => {
    await lake.edit(({ properties }) => ({ properties: { ...properties, 'ottla.name': name } }))
    const { rows, dataFiles, problem } = (await (await lake.tables()).status('orders'))!
    return [rows, dataFiles, problem !== null]
  }
  const own = table.state.properties['ottla.name']!
  assert.deepEqual(await statusWith('other'), [0, 0, true])
  assert.deepEqual(await statusWith(own), [0, 0, false])
  await table.append(await lake.prepare(table, 3))
  const store = intercepted(lake.store, (call, what) =>
    what.endsWith('.avro') ? Promise.reject(new ObjectStoreError('Down', 'unavailable')) : call(),
  )
  await assert.rejects((await lake.tables({ store })).status('orders'), /Down/)
  assert.deepEqual(await statusWith('other'), [3, 1, true])
  const { summary: _, ...bare } = currentSnapshot(await lake.metadata())!
  await lake.edit(() => ({ snapshots: [bare] }))
  assert.deepEqual(await statusWith('other'), [0, 0, true])
})

test('with a catalog, the warehouse is its name there, and the options apply to the stores of all tables', async (t) => {
  for (const [warehouse, query, options] of [
    [undefined, '', ''],
    ['shop?region=a', '?warehouse=shop', '?region=a'],
    ['?region=a', '', '?region=a'],
  ] as const) {
    const lake = new Lake('REST catalog')
    const closing = t.mock.method(lake.store, Symbol.asyncDispose)
    const seen = new Set<string>()
    const tables = await openTables({
      ...PORTS,
      warehouse,
      catalog: { url: CATALOG_URL, namespace: 'shop.raw' },
      http: (request) => {
        if (request.url.pathname.endsWith('/config')) seen.add(`catalog ${request.url.search}`)
        return lake.server.http(request)
      },
      openStore: async (url) => {
        seen.add(`store ${new URL(url).search}`)
        return lake.store
      },
    })
    await lake.add(await tables.open('orders', OPEN), 1)
    await tables[Symbol.asyncDispose]()
    assert.deepEqual([[...seen], closing.mock.callCount()], [[`catalog ${query}`, `store ${options}`], 1])
  }
})
