/** Crashes the machine at every operation of a compaction and its swap, and checks the recovered log. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { DiskError } from '@ottla/base/disk'
import { batchBaseOffset, batchLastOffset } from '@ottla/protocol/records'
import type { Log } from '../log.ts'
import { formatAbortedTransactions } from '../segment/transaction-index.ts'
import { compacted, compactionFixture, contents, keyedBatch, storedBatches } from '../testing/compaction-fixture.ts'
import { DIRECTORY, type LogFixture, NOW_MS } from '../testing/log-fixture.ts'

/** The number of randomized runs per crash point. Set `SWAP_CHOICES` to override it. */
const CHOICES_PER_POINT = Number(process.env['SWAP_CHOICES'] ?? 2)
/** With these settings, three source segments are merged into one cleaned segment, and two more into another. */
const GROUPED = { segmentBytes: 700, indexIntervalBytes: 100 }
const BATCHES = ['a b', 'a c', 'c d', 'd a', 'e a']

interface Written {
  readonly lines: string[]
  readonly newest: ReadonlyMap<string, string>
  readonly endOffset: number
}

async function write(log: Log, fixture: LogFixture): Promise<Written> {
  const lines: string[] = []
  const newest = new Map<string, string>()
  for (const [round, keys] of BATCHES.entries()) {
    const records = keys.split(' ').map((key) => ({ key, value: `${round}`.repeat(60) }))
    const offset = log.append(keyedBatch(records), 0, { leaderEpoch: 0, appendTimeMs: NOW_MS })
    for (const [index, { key, value }] of records.entries()) {
      lines.push(`${offset + index} ${key}=${value}`)
      newest.set(key, lines.at(-1)!)
    }
    log.roll()
  }
  await fixture.finished(log.whenSynced())
  addAborted(fixture)
  return { lines, newest, endOffset: log.logEndOffset }
}

/**
 * Indexes an aborted transaction that has no batches. Compaction removes the entry, and the index file must not
 * reappear.
 */
function addAborted(fixture: LogFixture): void {
  const file = fixture.disk.open(`${DIRECTORY}/00000000000000000002.txnindex`, { create: true })
  file.write(formatAbortedTransactions([{ producerId: 1, firstOffset: 2, lastOffset: 3, lastStableOffset: 4 }]), 0)
  file.close()
  fixture.disk.syncAll()
}

/**
 * Asserts that the log has the latest record of each key, and that its records are in order and were all actually
 * written.
 */
async function check(log: Log, fixture: LogFixture, written: Written): Promise<number> {
  log.verify()
  assert.equal(log.logEndOffset, written.endOffset)
  const found = await contents(log, fixture)
  const places = found.map((line) => written.lines.indexOf(line))
  assert.ok(!places.includes(-1), 'the log contains only records that were appended')
  assert.deepEqual(
    places,
    places.toSorted((left, right) => left - right),
    'the order is preserved',
  )
  for (const line of written.newest.values()) assert.ok(found.includes(line), `${line} is there`)
  const batches = await storedBatches(log, fixture)
  for (let offset = 0; offset < written.endOffset; offset++) {
    const [first] = await storedBatches(log, fixture, offset)
    const expected = batches.find((batch) => batchLastOffset(batch, 0) >= offset)!
    assert.equal(batchBaseOffset(first!, 0), batchBaseOffset(expected, 0), `offset ${offset} is found by the index`)
  }
  return found.length
}

/** Returns the number of disk operations, each of which is a crash point. */
async function operations(): Promise<number> {
  const fixture = compactionFixture({ settings: { indexIntervalBytes: 100 } })
  const log = await fixture.finished(fixture.open())
  await write(log, fixture)
  const before = fixture.disk.operations
  await compacted(log, fixture, { limits: GROUPED })
  return fixture.disk.operations - before
}

async function crashAt(
  point: number,
  choice: number,
  options: { leftover?: string } = {},
): Promise<{ crashed: boolean; records: number }> {
  const fixture = compactionFixture({
    settings: { indexIntervalBytes: 100 },
    random: seededRandom(`${point} ${choice}`),
  })
  const log = await fixture.finished(fixture.open())
  const written = await write(log, fixture)
  if (options.leftover !== undefined) fixture.disk.open(`${DIRECTORY}/${options.leftover}`, { create: true }).close()
  fixture.disk.syncAll()
  fixture.disk.crashAtOperation(fixture.disk.operations + point)
  const crashed = await compacted(log, fixture, { limits: GROUPED }).then(
    () => false,
    () => true,
  )
  fixture.disk.crash()
  // Use the highest possible recovery point, because indexes below it are trusted without checks.
  const again = { recoveryPoint: (point + choice) % 2 === 0 ? written.endOffset : 0 }
  if (choice % 2 === 1) {
    fixture.disk.crashAtOperation(fixture.disk.operations + 1 + ((point + choice) % 20))
    await fixture.finished(fixture.open(again)).catch(() => {})
    fixture.disk.crash()
  }
  const reopened = await fixture.finished(fixture.open(again))
  const records = await check(reopened, fixture, written)
  const leftovers = fixture.disk.list(DIRECTORY).filter(({ name }) => /\.(swap|cleaned|deleted)$/.test(name))
  assert.deepEqual(leftovers, [])
  await compacted(reopened, fixture, { limits: GROUPED })
  await check(reopened, fixture, written)
  return { crashed, records }
}

test('the log recovers to a consistent state after a crash at any point during compaction', async () => {
  const sizes = new Set<number>()
  const points = await operations()
  for (let point = 1; point <= points; point++) {
    for (let choice = 0; choice < CHOICES_PER_POINT; choice++) {
      const { crashed, records } = await crashAt(point, choice).catch((cause: unknown) => {
        throw new Error(`point ${point}, choice ${choice}`, { cause })
      })
      assert.ok(crashed, `operation ${point} of ${points} belongs to the compaction`)
      sizes.add(records)
    }
  }
  assert.ok(sizes.size >= 3, 'some runs replaced only part of the segments')
})

test('a power failure during crash recovery loses no segment', async () => {
  for (let choice = 0; choice < 30; choice++) {
    const fixture = compactionFixture({ settings: { indexIntervalBytes: 100 }, random: seededRandom(choice) })
    const { disk } = fixture
    const log = await fixture.finished(fixture.open())
    const written = await write(log, fixture)
    // The process is killed after the files were renamed to `.swap`, but before the renames are durable.
    const { syncNames } = disk
    disk.syncNames = async (path) => {
      if (disk.list(path).some(({ name }) => name.endsWith('.log.swap'))) throw new DiskError('Killed', 'EIO')
      await syncNames.call(disk, path)
    }
    await assert.rejects(compacted(log, fixture, { limits: GROUPED }))
    disk.syncNames = syncNames
    disk.killProcess()
    disk.crashAtOperation(disk.operations + 1 + (choice % 15))
    await fixture.finished(fixture.open()).catch(() => {})
    disk.crash()
    await check(await fixture.finished(fixture.open()), fixture, written)
  }
})

test('files left by a failed compaction do not affect the next compaction', async () => {
  const points = (await operations()) + 2
  for (let point = 1; point <= points; point++) {
    for (let choice = 0; choice < CHOICES_PER_POINT; choice++) {
      await crashAt(point, choice, { leftover: '00000000000000000002.index.cleaned' })
    }
  }
})
