import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildEndTransactionBatch } from '@ottla/protocol/records'
import { fileName, fileNamesIn } from '../files/file-names.ts'
import type { Log } from '../log.ts'
import type { LogOptions } from '../log-opening.ts'
import { copySegment } from '../remote/segment-object.ts'
import { compacted, keyedBatch } from '../testing/compaction-fixture.ts'
import { DIRECTORY, LogFixture } from '../testing/log-fixture.ts'
import { batchesAt } from '../testing/segment-files.ts'

const pathOf = (offset: number, suffix: string): string => `${DIRECTORY}/${fileName(offset, suffix)}`

/**
 * A log with a segment for each word, and a batch for each of its signs. A digit is a record in a transaction of that
 * producer, `A` and `B` commit those of 1 and 2, `a` and `b` abort them, and `-` is a plain record.
 */
class TransactionLog extends LogFixture {
  log!: Log

  static async of(words: string): Promise<TransactionLog> {
    const one = new TransactionLog()
    one.log = await one.open()
    await one.write(words)
    return one
  }

  async write(words: string): Promise<void> {
    for (const sign of words) {
      const producerId = '-ab'.indexOf(sign.toLowerCase())
      const marker = { commit: sign < 'a', producerId, producerEpoch: 0, coordinatorEpoch: 0, timestampMs: 1 }
      if (sign === ' ') this.log.roll()
      else if (sign === '-') this.append(this.log)
      else if (producerId > 0) this.log.append(buildEndTransactionBatch(marker), 0, { leaderEpoch: 0, appendTimeMs: 1 })
      else this.append(this.log, { producerId: Number(sign), producerEpoch: 0, baseSequence: 0, transactional: true })
      await this.finished(this.log.whenSynced())
    }
  }

  async reopen(whileClosed: () => void = () => {}, options: Partial<LogOptions> = {}): Promise<void> {
    await this.finished(this.log[Symbol.asyncDispose]())
    whileClosed()
    this.log = await this.finished(this.open({ cleanShutdown: true, recoveryPoint: this.log.logEndOffset, ...options }))
  }

  names(pattern: RegExp): string[] {
    return fileNamesIn(this.disk, DIRECTORY).filter((name) => pattern.test(name))
  }

  remove(pattern: RegExp): void {
    for (const name of this.names(pattern)) this.disk.remove(`${DIRECTORY}/${name}`)
  }

  moveAway(offset: number): void {
    this.disk.rename(pathOf(offset, '.log'), `/data/${offset}`)
  }

  putBack(offset: number): void {
    this.disk.rename(`/data/${offset}`, pathOf(offset, '.log'))
  }

  /** The ranges of the transactions that a committed consumer skips. */
  async hidden(): Promise<string> {
    const aborted = await this.finished(Promise.resolve(this.log.abortedTransactions(0, this.log.logEndOffset)))
    return aborted!.map(({ firstOffset, lastOffset }) => `${firstOffset}-${lastOffset}`).join(' ')
  }

  get compactableEnd(): number {
    return this.log.compactableBelow(Infinity).endOffset
  }
}

test('each gap names the first transaction that may end in it, and compaction stops there until it returns', async () => {
  const one = await TransactionLog.of('- 1 - A 2 b -')
  await one.reopen(() => [3, 5].forEach((offset) => void one.moveAway(offset)))
  const gaps = [
    { from: 3, to: 4, undecidedFrom: 1 },
    { from: 5, to: 6, undecidedFrom: 4 },
  ]
  assert.deepEqual([one.log.missing, await one.hidden(), one.compactableEnd], [gaps, '1-2 4-4', 1])
  await one.reopen(() => one.putBack(3))
  assert.deepEqual([one.log.missing, await one.hidden(), one.compactableEnd], [gaps.slice(1), '4-4', 4])
  await one.reopen(() => one.putBack(5))
  assert.deepEqual([await one.hidden(), one.compactableEnd], ['4-5', 6])
})

for (const cleanShutdown of [true, false]) {
  test(`a transaction that spans a gap is not hidden after a ${cleanShutdown ? 'shutdown' : 'crash'}`, async () => {
    const one = await TransactionLog.of('12 b A -')
    await one.reopen(() => one.moveAway(2), { cleanShutdown, ...(!cleanShutdown && { recoveryPoint: 1 }) })
    assert.deepEqual([one.log.missing, await one.hidden()], [[{ from: 2, to: 3, undecidedFrom: 1 }], '1-1'])
  })
}

test("a follower's truncation forgets the transactions that its gap has hidden", async () => {
  const one = await TransactionLog.of('- 1a2')
  assert.equal(await one.hidden(), '1-2')
  one.log.skipMissing(6)
  one.log.appendAsFollower(batchesAt(6), 0)
  await one.write('-')
  assert.deepEqual([one.log.missing, await one.hidden()], [[{ from: 4, to: 6, undecidedFrom: 3 }], '1-2 3-3'])
  await one.finished(one.log.changes.truncateTo(4))
  await one.write('B')
  one.log.skipMissing(8)
  one.log.appendAsFollower(batchesAt(8), 0)
  await one.write('-')
  assert.deepEqual([await one.hidden(), one.compactableEnd], ['1-2', 8])
})

test('a scan keeps a transaction hidden and ended whose marker was given up', async () => {
  const one = await TransactionLog.of('1 a 1A -')
  await one.reopen(() => one.moveAway(1))
  await one.reopen(() => one.disk.open(`${DIRECTORY}/.ottla_segment_0_2`, { create: true }).close())
  await one.reopen(() => {}, { cleanShutdown: false, recoveryPoint: 0, compactedOffset: 2 })
  assert.deepEqual([one.log.missing, await one.hidden(), one.log.firstOpenOffset], [[], '0-0', Infinity])
})

test("a transaction continues across a gap that Kafka's compaction has left", async () => {
  const one = await TransactionLog.of('1 - A -')
  const asImported = () => one.remove(/^\.ottla|snapshot$|checksums$|^0+1\./)
  await one.reopen(asImported, { cleanShutdown: false, recoveryPoint: 0, compactedOffset: 3 })
  assert.deepEqual([one.log.missing, one.log.logEndOffset, await one.hidden()], [[], 4, ''])
})

test('a segment without checksums is read once, and its empty index costs a consumer nothing', async () => {
  const one = await TransactionLog.of('1 a - -')
  await one.reopen(() => one.remove(/(checksums|txnindex)$/))
  assert.deepEqual([await one.hidden(), one.names(/txnindex$/).length], ['0-1', 4])
  await one.reopen()
  assert.deepEqual(one.log.abortedTransactions(2, 4), [])
})

test('a log opens on a disk that is too full for an empty index', async () => {
  const one = await TransactionLog.of('- -')
  await one.reopen(() => {
    one.remove(/checksums$/)
    const open = one.disk.open.bind(one.disk)
    one.disk.open = (path, options) => {
      if (options?.create && path.endsWith('.txnindex')) one.disk.failNext({ operation: 'open', path, code: 'ENOSPC' })
      return open(path, options)
    }
  })
  assert.deepEqual([await one.hidden(), one.names(/txnindex$/)], ['', []])
})

test('the loss of an index shows after an upgrade, later appends and a truncation', async () => {
  const one = await TransactionLog.of('1a')
  await one.reopen(() => {
    const file = one.disk.open(pathOf(0, '.checksums'))
    file.truncate(file.size() - 1)
    file.close()
  })
  assert.equal(await one.hidden(), '0-1')
  await one.write('-- -')
  await one.finished(one.log.changes.truncateTo(3))
  one.remove(/txnindex$/)
  await assert.rejects(one.hidden(), { code: 'ENOENT' })
  assert.deepEqual([one.log.segmentCount, ...one.log.removedFiles()], [1, pathOf(0, '.txnindex')])
  await one.reopen()
  assert.equal(await one.hidden(), '0-1')
})

test('a lost index that a truncation had emptied is no loss after recovery', async () => {
  const one = await TransactionLog.of('-1a')
  await one.finished(one.log.changes.truncateTo(1))
  await one.reopen(() => one.remove(/txnindex$/))
  assert.deepEqual([await one.hidden(), [...one.log.removedFiles()]], ['', [null]])
})

test('a segment that returns into a gap without a snapshot is scanned once', async () => {
  const one = await TransactionLog.of('- 1 a -')
  await one.reopen(() => {
    one.moveAway(1)
    one.remove(/(txnindex|snapshot)$/)
  })
  await one.reopen()
  assert.deepEqual([await one.hidden(), one.names(/rescan/)], ['', ['.ottla_rescan_1_2']])
  await one.reopen(() => one.putBack(1))
  assert.deepEqual([await one.hidden(), one.names(/rescan/)], ['1-2', []])
})

test('compaction and uploads wait for a lost index, and a compacted segment shows the loss of its own', async () => {
  const one = await TransactionLog.of('')
  const fields = { producerId: 1, producerEpoch: 0, baseSequence: 0, transactional: true }
  one.log.append(keyedBatch([{ key: 'k', value: 'v' }], fields), 0, { leaderEpoch: 0, appendTimeMs: 1 })
  await one.write(' a -')
  one.log.committed(3)
  const upload = (offset: number) =>
    one.log.usingSegment(offset, async (segment, logFiles) => {
      const end = { endOffset: 2, isPartial: false, nowMs: 1, uploadedState: async () => null }
      using copy = await copySegment(segment, { logFiles, abortedLater: [], merged: null, ...end })
      return copy.sizes.aborted
    })
  // The first compaction removes the aborted record, and the second would remove its entry.
  for (const [offset, hidden, bytes] of [
    [1, '0-1', 34],
    [0, '', 0],
  ] as const) {
    one.remove(/txnindex$/)
    await assert.rejects(one.finished(upload(offset)), { code: 'ENOENT' })
    assert.equal((await compacted(one.log, one)).kind, 'overtaken')
    await one.reopen()
    one.log.committed(3)
    assert.deepEqual([await one.hidden(), await one.finished(upload(offset))], [hidden, bytes])
    assert.equal((await compacted(one.log, one)).kind, 'compacted')
  }
})

test('a compaction that leaves no aborted transaction loses no index', async () => {
  const one = await TransactionLog.of('1a 1A -')
  one.log.committed(5)
  for (let pass = 0; pass < 2; pass++) assert.equal((await compacted(one.log, one)).kind, 'compacted')
  assert.deepEqual([await one.hidden(), one.names(/txnindex$/)], ['', []])
  await one.reopen()
  assert.deepEqual([one.names(/txnindex$/), [...one.log.removedFiles()]], [[], [null, null]])
})
