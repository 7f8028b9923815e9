/** Tests that compacting a transactional log does not change the final state that a `read_committed` consumer sees. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Random, seededRandom } from '@ottla/base'
import { eachSeed } from '@ottla/base/testing/seeds.ts'
import {
  batchAttributes,
  batchesIn,
  batchLastOffset,
  batchProducerId,
  batchRecordCount,
  buildEndTransactionBatch,
  isControl,
  isTransactional,
  readControlRecord,
  readRecords,
} from '@ottla/protocol/records'
import type { Log } from '../log.ts'
import { compacted, compactionFixture, forgetTails, keyedBatch } from '../testing/compaction-fixture.ts'
import type { LogFixture } from '../testing/log-fixture.ts'

const SEEDS = 15
const ACTS = 120
const PRODUCERS = 3
const KEYS = ['a', 'b', 'c', 'd']

type Entry = { readonly producerId: number } & (
  | { readonly kind: 'data'; readonly key: string; readonly value: string | null }
  | { readonly kind: 'commit' | 'abort' }
)

/** Returns the last stable offset, and the value of each key at that offset. Each entry occupies one offset. */
function expected(entries: readonly Entry[]): { stable: number; values: Record<string, string> } {
  const open = new Map<number, number>()
  const aborted = new Set<number>()
  for (const [offset, { producerId, kind }] of entries.entries()) {
    if (kind === 'data') open.set(producerId, open.get(producerId) ?? offset)
    else {
      const first = open.get(producerId) ?? offset
      for (let at = first; kind === 'abort' && at < offset; at++) {
        if (entries[at]!.producerId === producerId) aborted.add(at)
      }
      open.delete(producerId)
    }
  }
  const stable = Math.min(entries.length, ...open.values())
  const values: Record<string, string> = {}
  for (const [offset, entry] of entries.slice(0, stable).entries()) {
    if (entry.kind === 'data' && !aborted.has(offset)) apply(values, entry)
  }
  return { stable, values }
}

function apply(values: Record<string, string>, { key, value }: { key: string; value: string | null }): void {
  if (value === null) delete values[key]
  else values[key] = value
}

/** Reads like a `read_committed` consumer: each fetch lists the aborted transactions in its range. */
async function found(log: Log, fixture: LogFixture, maxBytes: number) {
  const stable = log.lastStableOffset(log.logEndOffset, { isExact: true })
  const values: Record<string, string> = {}
  for (let offset = log.logStartOffset; offset < stable;) {
    const read = { offset, maxOffset: stable, maxBytes, minOneBatch: true }
    const lease = await fixture.finished(Promise.resolve(log.read(read)))
    const batches = lease.parts.flatMap((part) => [...batchesIn(part)])
    assert.ok(batches.length > 0, `There are batches after ${offset}`)
    const end = batchLastOffset(batches.at(-1)!, 0) + 1
    const known = await fixture.finished(Promise.resolve(log.abortedTransactions(offset, end)))
    const aborted = known!.toSorted((one, other) => one.firstOffset - other.firstOffset)
    const producerIds = new Set<number>()
    for (const batch of batches) {
      while (aborted.length > 0 && aborted[0]!.firstOffset <= batchLastOffset(batch, 0)) {
        producerIds.add(aborted.shift()!.producerId)
      }
      const attributes = batchAttributes(batch, 0)
      const producerId = batchProducerId(batch, 0)
      if (isControl(attributes)) {
        const control = batchRecordCount(batch, 0) === 0 ? null : readControlRecord(batch)
        if (control?.kind === 'end-transaction' && !control.commit) producerIds.delete(producerId)
      } else if (!isTransactional(attributes) || !producerIds.has(producerId)) {
        for (const { key, value } of readRecords(batch)) {
          apply(values, { key: String(key), value: value && String(value) })
        }
      }
    }
    lease.release()
    offset = end
  }
  return { stable, values }
}

class Producer {
  readonly #id: number
  /** Whether each transaction bumps the producer epoch. */
  readonly #raises: boolean
  #epoch = 0
  #sequence = 0

  constructor(id: number, raises: boolean) {
    this.#id = id
    this.#raises = raises
  }

  batch(entry: Entry): Buffer {
    const producerId = this.#id
    if (entry.kind === 'data') {
      const fields = { producerId, producerEpoch: this.#epoch, baseSequence: this.#sequence++, transactional: true }
      return keyedBatch([entry], fields)
    }
    if (this.#raises) {
      this.#epoch++
      this.#sequence = 0
    }
    const commit = entry.kind === 'commit'
    return buildEndTransactionBatch({
      commit,
      producerId,
      producerEpoch: this.#epoch,
      coordinatorEpoch: 0,
      timestampMs: 1,
    })
  }
}

function nextEntry(random: Random, value: string): Entry {
  const producerId = random.below(PRODUCERS)
  const kind = (['data', 'data', 'data', 'commit', 'abort'] as const)[random.below(5)]!
  if (kind !== 'data') return { producerId, kind }
  return { producerId, kind, key: KEYS[random.below(KEYS.length)]!, value: random.below(6) === 0 ? null : value }
}

test('a read_committed consumer sees the last committed value of each key after any sequence of compactions and failures', async () => {
  await eachSeed({ file: import.meta.url, count: SEEDS }, async (seed) => {
    const random = seededRandom(`compacted transactions ${seed}`)
    const fixture = compactionFixture({ random, settings: { segmentBytes: 500 } })
    const producers = Array.from({ length: PRODUCERS }, (_, id) => new Producer(id, random.below(2) === 0))
    let log = await fixture.finished(fixture.open())
    let entries: Entry[] = []
    let firstDirtyOffset = 0
    /**
     * The test never truncates below this offset, because compaction assumes that committed records are not truncated.
     */
    let committedOffset = 0
    for (let act = 0; act < ACTS; act++) {
      const choice = random.below(30)
      if (choice === 0) {
        await fixture.finished(log.whenSynced())
        committedOffset = log.logEndOffset
        const belowOffset = log.lastStableOffset(log.logEndOffset, { isExact: true })
        const outcome = await compacted(log, fixture, { firstDirtyOffset, belowOffset })
        if (outcome.kind === 'compacted') firstDirtyOffset = Math.max(firstDirtyOffset, outcome.nextDirtyOffset)
      } else if (choice === 1) await fixture.time.run(random.below(2000))
      else if (choice === 2) {
        const end = committedOffset + random.below(entries.length - committedOffset + 1)
        await fixture.finished(log.changes.truncateTo(end))
        entries = entries.slice(0, log.logEndOffset)
      } else if (choice === 3) {
        await fixture.finished(log[Symbol.asyncDispose]())
        log = await fixture.finished(fixture.open({ cleanShutdown: true, recoveryPoint: entries.length }))
      } else if (choice === 4) {
        await fixture.finished(log.whenSynced())
        fixture.disk.crash()
        log = await fixture.finished(fixture.open({ recoveryPoint: entries.length, compactedOffset: firstDirtyOffset }))
      } else if (choice === 5) {
        await fixture.finished(log.whenWritten())
        fixture.disk.killProcess()
        log = await fixture.finished(fixture.open({ recoveryPoint: log.syncedOffset }))
      } else {
        const entry = nextEntry(random, `${entries.length}`)
        log.append(producers[entry.producerId]!.batch(entry), 0, { leaderEpoch: 0, appendTimeMs: 1 })
        entries.push(entry)
      }
      if (choice > 5) continue
      assert.equal(log.logEndOffset, entries.length, `act ${act}, choice ${choice}`)
      if (random.below(2) === 0) forgetTails(fixture)
      const seen = await found(log, fixture, [1, 300, 10_000][random.below(3)]!)
      assert.deepEqual(seen, expected(entries), `act ${act}, choice ${choice}`)
    }
    log.verify()
  })
})
