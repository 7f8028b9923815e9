/**
 * Runs the examples of an outbox and of stored offsets on the built package and a real PostgreSQL, and stops them at
 * their worst moments.
 */
import assert from 'node:assert/strict'
import { cpSync, mkdirSync, symlinkSync } from 'node:fs'
import { test } from 'node:test'
import { Child } from '../../support/child.ts'
import { needs } from '../../support/debian.ts'
import { NODE26, REPOSITORY, succeed } from '../../support/processes.ts'
import { openShop } from './shop.ts'

const CLEAN_EXIT = { exitCode: 0, signal: null }

async function shopWithPrograms() {
  const shop = await openShop()
  const { directory, env } = shop
  cpSync(`${REPOSITORY}examples/programs`, directory.path, { recursive: true })
  directory.write('package.json', ['{ "type": "module" }'])
  mkdirSync(directory.of('node_modules'))
  symlinkSync(REPOSITORY, directory.of('node_modules/ottla'))
  symlinkSync(`${REPOSITORY}node_modules/pg`, directory.of('node_modules/pg'))
  const start = async (program: string): Promise<Child> => {
    const child = new Child([NODE26, program], { cwd: directory.path, env })
    await child.untilPrinted(/^(relaying|consuming)$/m)
    return child
  }
  return { ...shop, start }
}

test(
  'outbox.ts sends every committed event, and repeats only those that a killed relay had not deleted',
  await needs('postgresql'),
  async () => {
    await using shop = await shopWithPrograms()
    const { session, postgres } = shop
    await succeed(NODE26, ['outbox.ts', 'ada', 'Emma'], { cwd: shop.directory.path, env: shop.env })
    await session.query('BEGIN; LOCK outbox IN SHARE MODE')
    await using killed = await shop.start('outbox.ts')
    await shop.untilBlocked()
    await killed.kill()
    await session.query("INSERT INTO outbox (key, value) VALUES ('ada', 'rolled back'); ROLLBACK")
    await session.query("BEGIN; INSERT INTO outbox (key, value) VALUES ('bob', 'committed late')")
    await using one = await shop.start('outbox.ts')
    await using other = await shop.start('outbox.ts')
    await postgres.sql("INSERT INTO outbox (key, value) SELECT 'ada', n FROM generate_series(0, 1199) n")
    await shop.untilSelected('SELECT count(*) FROM outbox', 0)
    await session.query('COMMIT')
    await shop.untilSelected('SELECT count(*) FROM outbox', 0)
    assert.deepEqual(await Promise.all([one.stop(), other.stop()]), [CLEAN_EXIT, CLEAN_EXIT])

    const assignments = [0, 1].map(
      (partition) => ({ topic: 'orders', partition, from: 'beginning', until: 'end' }) as const,
    )
    const records = await Array.fromAsync((await shop.kafka.reader({ assignments })).records())
    const valuesOf = (customer: string) =>
      records.filter(({ key }) => `${key}` === customer).map(({ value }) => `${value}`)
    const order = '{"id":"1","customer":"ada","book":"Emma"}'
    assert.deepEqual(valuesOf('ada'), [order, order, ...Array.from({ length: 1200 }, (_, n) => `${n}`)])
    assert.deepEqual(valuesOf('bob'), ['committed late'])
    assert.equal(new Set(records.map(({ headers }) => `${headers[0]!.value}`)).size, records.length - 1)
  },
)

test(
  'stored-offsets.ts applies each payment once, through a lost connection, a frozen member, a rollout and a restore',
  await needs('postgresql'),
  async () => {
    await using shop = await shopWithPrograms()
    const { session, postgres } = shop
    const producer = await shop.kafka.producer()
    const pay = () =>
      producer.sendBatch(
        'payments',
        Array.from({ length: 300 }, (_, n) => ({ partition: n % 2, key: `${n % 2}`, value: '1' })),
      )
    const untilApplied = async (count: number): Promise<void> => {
      await shop.untilSelected('SELECT sum(next) FROM offsets', count)
      assert.deepEqual(await postgres.sql('SELECT cents::int FROM balances'), [
        { cents: count / 2 },
        { cents: count / 2 },
      ])
    }
    /** Runs `act` while a handler waits for a lock, in the middle of its transaction. */
    const duringBatch = async (act: () => unknown): Promise<void> => {
      await session.query('BEGIN; LOCK balances IN EXCLUSIVE MODE')
      await pay()
      await shop.untilBlocked()
      await act()
      await session.query('COMMIT')
    }
    const disconnect = () => postgres.sql('SELECT pg_terminate_backend(pid, 60000) FROM pg_locks WHERE NOT granted')
    await using first = await shop.start('stored-offsets.ts')
    await duringBatch(disconnect)
    await untilApplied(300)

    // The frozen member finishes its batch only after the next owner has read the stored offset, and has received the
    // same records.
    await duringBatch(() => first.signal('SIGSTOP'))
    await using second = await shop.start('stored-offsets.ts')
    await shop.untilSelected('SELECT count(*) > 0 FROM pg_locks WHERE NOT granted', true)
    first.signal('SIGCONT')
    await untilApplied(600)
    assert.deepEqual(await first.stop(), CLEAN_EXIT)

    await duringBatch(() => second.signal('SIGTERM'))
    assert.deepEqual(await second.exited, CLEAN_EXIT)
    await postgres.sql('UPDATE offsets SET next = 150; UPDATE balances SET cents = 150')
    await using third = await shop.start('stored-offsets.ts')
    await untilApplied(900)
    assert.deepEqual(await third.stop(), CLEAN_EXIT)
  },
)
