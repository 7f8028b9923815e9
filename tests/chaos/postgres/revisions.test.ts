/**
 * Tests that the PostgreSQL store delivers every revision, and stops when one is lost. The tests change the tables as a
 * restore would.
 */
import assert from 'node:assert/strict'
import { after, describe, test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { MetadataStore } from '@ottla/metadata'
import { needs } from '../../support/debian.ts'
import { committed, put, valuesUntil } from '../../support/etcd-store.ts'
import { PostgresServer } from '../../support/postgres-process.ts'
import { openPostgres, PAUSED_THREADS, pausesIn, postgresUrl } from '../../support/postgres-store.ts'
import { waitUntil } from '../../support/wait-until.ts'

const ROLLED_BACK = { message: /has lost commits that a broker has seen/ }

let started: Promise<PostgresServer> | null = null

/** An empty store. Its clients send only the requests of the test, because their timers never fire. */
async function open() {
  started ??= PostgresServer.start()
  const server = await started
  const schema = await server.createSchema()
  const stack = new AsyncDisposableStack()
  const sql = (text: string) => server.sql(`SET search_path = ${schema}; ${text}`)
  return {
    sql,
    async connect(): Promise<MetadataStore> {
      const time = new FakeTime()
      const options = { clock: time, timers: pausesIn(time), backgroundThreads: PAUSED_THREADS }
      const store = stack.use(await openPostgres(postgresUrl(server.address, schema), options))
      // Its first look at the leases must not race with the test.
      await waitUntil('the store to pause', () => time.pendingTimers > 0, { intervalMs: 1 })
      return store
    },
    storedKeys: async () => (await sql('SELECT key FROM ottla_entries ORDER BY key')).map(({ key }) => `${key}`),
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  }
}

/** Each makes the server lack revision 2, which the process has seen. */
const LOSSES: Readonly<Record<string, string>> = {
  'has gone back': 'DELETE FROM ottla_revisions WHERE revision = 2; UPDATE ottla_state SET revision = 1',
  'has another commit with that number': 'UPDATE ottla_revisions SET token = gen_random_uuid() WHERE revision = 2',
  'has gone beyond it on another path': `UPDATE ottla_revisions SET token = gen_random_uuid() WHERE revision = 2;
    SELECT ottla_write('[]', '[]', NULL, 1000)`,
}

const CALLS: Readonly<Record<string, (store: MetadataStore) => Promise<unknown>>> = {
  read: (store) => store.read(''),
  commit: (store) => store.commit(put('late', '')),
  lease: (store) => store.lease(1000),
  watch: (store) => valuesUntil(store, 0, 'first'),
}

describe('revisions in PostgreSQL', await needs('postgresql'), () => {
  after(async () => (await started)?.[Symbol.asyncDispose]())

  for (const [loss, statements] of Object.entries(LOSSES)) {
    test(`whichever call finds that the server ${loss} fails, and stops a process that has seen less`, async () => {
      for (const [name, call] of Object.entries(CALLS)) {
        await using opened = await open()
        const witness = await opened.connect()
        await committed(witness, 'a', 'first')
        const unaware = await opened.connect()
        await committed(witness, 'a', 'second')
        await opened.sql(statements)
        await assert.rejects(call(witness), ROLLED_BACK, name)
        await assert.rejects(unaware.commit(put('late', '')), ROLLED_BACK, name)
        assert.deepEqual(await opened.storedKeys(), ['a'])
      }
    })
  }

  test('a process that has found a loss stays stopped, even if the lost state returns', async () => {
    await using opened = await open()
    const store = await opened.connect()
    await committed(store, 'a', 'first')
    const [before] = await opened.sql('SELECT generation FROM ottla_state')
    await opened.sql('UPDATE ottla_state SET generation = gen_random_uuid()')
    await assert.rejects(store.read(''), ROLLED_BACK)
    await opened.sql(`UPDATE ottla_state SET generation = '${before!['generation']}'`)
    for (const call of Object.values(CALLS)) await assert.rejects(call(store), ROLLED_BACK)
    assert.deepEqual(await opened.storedKeys(), ['a'])
  })

  test('a revision that a process has only read counts as seen', async () => {
    await using opened = await open()
    const [writer, reader] = [await opened.connect(), await opened.connect()]
    for (const value of ['first', 'second']) await committed(writer, 'a', value)
    await reader.read('other')
    await opened.sql(LOSSES['has gone back']!)
    await assert.rejects(reader.read(''), ROLLED_BACK)
  })

  test('a commit that has waited for the proof of a loss is not applied', async () => {
    await using opened = await open()
    const store = await opened.connect()
    // The proof commits only when a request waits for its lock.
    const proving = opened.sql(`UPDATE ottla_state SET generation = gen_random_uuid();
      DO $$ BEGIN WHILE NOT EXISTS (SELECT FROM pg_locks WHERE NOT granted) LOOP PERFORM pg_sleep(0.01); END LOOP; END $$`)
    const sleeping = "SELECT FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
    await waitUntil('the lock', async () => (await opened.sql(sleeping)).length > 0)
    await assert.rejects(store.commit(put('late', '')), ROLLED_BACK)
    await proving
    assert.deepEqual(await opened.storedKeys(), [])
  })

  test('a process that is too far behind to verify its state stops, but stops no other', async () => {
    await using opened = await open()
    const [behind, current] = [await opened.connect(), await opened.connect()]
    await committed(current, 'a', 'first')
    await opened.sql('DELETE FROM ottla_revisions WHERE revision = 0')
    await assert.rejects(behind.commit(put('late', '')), /cannot verify that none was lost/)
    await committed(current, 'b', 'second')
    assert.deepEqual(await opened.storedKeys(), ['a', 'b'])
  })

  test('a running process stops when the tables get another version', async () => {
    await using opened = await open()
    const store = await opened.connect()
    await opened.sql('UPDATE ottla_state SET version = version + 1')
    await assert.rejects(store.commit(put('late', '')), { name: 'StoreBroken', message: /Upgrade Ottla/ })
  })

  test('a watch that is far behind gets every revision, however many and however large they are', async () => {
    await using opened = await open()
    const store = await opened.connect()
    const small = Array.from({ length: 210 }, (_, index) => `${index}`)
    const values = [...small, ...Array.from('abcdef', (letter) => letter.repeat(900_000)), '', 'last']
    for (const value of values) await committed(store, 'a', value)
    const watched = await valuesUntil(store, 0, 'last')
    assert.ok(JSON.stringify(watched) === JSON.stringify(values))
  })
})
