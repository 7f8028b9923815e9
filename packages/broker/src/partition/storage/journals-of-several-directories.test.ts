/**
 * Tests the journals of several log directories: after a power failure each partition must have its acknowledged
 * records, regardless of its current log directory.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PartitionsFixture } from '../../testing/partitions-fixture.ts'

const T = { id: 'T' }
const PATHS = ['/a', '/b']

/** Starts or restarts the broker with journals enabled. */
async function start(one: PartitionsFixture): Promise<void> {
  one.start()
  await one.openJournals()
  one.publish([T])
  await one.until(one.partitions.opened())
}

test('a partition that was moved to another log directory after a power failure has all acknowledged records', async () => {
  for (let seed = 0; seed < 5; seed++) {
    const one = new PartitionsFixture({ paths: PATHS, seed: `moved ${seed}` })
    await start(one)
    for (let i = 0; i < 5; i++) await one.append(one.find('T'))
    one.disk.crash()
    const from = PATHS.find((path) => one.disk.exists(`${path}/t-0`))!
    one.disk.rename(`${from}/t-0`, `${from === '/a' ? '/b' : '/a'}/t-0`)
    one.disk.syncAll()
    await start(one)
    assert.equal(one.find('T').log.logEndOffset, 5, `seed ${seed}`)
  }
})

test('records of a deleted topic do not reappear in a topic of the same name in another log directory', async () => {
  for (let seed = 0; seed < 5; seed++) {
    const one = new PartitionsFixture({ paths: PATHS, seed: `deleted ${seed}` })
    await start(one)
    for (let i = 0; i < 5; i++) await one.append(one.find('T'))
    // The next partition with this name is placed in the other log directory.
    one.publish([{ id: 'U', name: 'u' }])
    one.publish([{ id: 'U', name: 'u' }, { id: 'V' }])
    await one.until(one.partitions.opened())
    assert.equal(one.disk.exists('/b/t-0'), true)
    for (let i = 0; i < 2; i++) await one.append(one.find('V'))
    one.disk.crash()
    one.start()
    await one.openJournals()
    one.publish([{ id: 'U', name: 'u' }, { id: 'V' }])
    await one.until(one.partitions.opened())
    assert.equal(one.find('V').log.logEndOffset, 2, `seed ${seed}`)
  }
})

test('a disk failure loses no records, either in the failed disk’s journal or on other disks', async () => {
  for (const operation of ['write', 'sync'] as const) {
    const one = new PartitionsFixture({ paths: PATHS, seed: operation })
    const topics = [{ id: 'T', partitions: 4 }]
    const open = async () => {
      one.start()
      await one.openJournals()
      one.publish(topics)
      await one.until(one.partitions.opened())
    }
    const append = (index: number) => one.append(one.find('T', index))
    await open()
    for (const index of [0, 1, 2, 3]) for (let i = 0; i < 3; i++) await append(index)
    const name = one.disk.list('/a').find((file) => file.name.startsWith('.ottla_journal'))!.name
    one.disk.failNext({ operation, path: `/a/${name}`, code: 'EIO' })
    for (const index of [0, 1, 2, 3]) await append(index)
    one.disk.crash()
    await open()
    for (const index of [0, 1, 2, 3]) assert.equal(one.find('T', index).log.logEndOffset, 4, `${operation}, ${index}`)
  }
})

test('does not place new partitions in a log directory whose journal cannot be read', async () => {
  const one = new PartitionsFixture({ paths: PATHS })
  await start(one)
  for (let i = 0; i < 2; i++) await one.append(one.find('T'))
  one.disk.crash()
  const { name } = one.disk.list('/a').find((file) => file.name.startsWith('.ottla_journal'))!
  for (let i = 0; i < 10; i++) one.disk.failNext({ operation: 'open', path: `/a/${name}`, code: 'EIO' })
  await start(one)
  one.publish([T, { id: 'U', name: 'u', partitions: 4 }])
  await one.until(one.partitions.opened())
  assert.equal(one.partitions.offlineCount, 1)
})
