/**
 * Several logs share a journal. Each log appends, truncates, compacts, fails and is deleted at its own pace, while the
 * disk fails and the process crashes at any operation. Acknowledged batches must survive, and removed batches must not
 * reappear.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { DiskError } from '@ottla/base/disk'
import { eachSeed } from '@ottla/base/testing/seeds.ts'
import { smallSharedSyncLimits } from '@ottla/base/testing/shared-sync-limits.ts'
import { EventLoopThreads } from '@ottla/base/threads'
import { readRecords } from '@ottla/protocol/records'
import { compactLog } from '../compaction/compact-log.ts'
import type { Log } from '../log.ts'
import { LogOfflineError } from '../log-errors.ts'
import { DEFAULT_LOG_SETTINGS } from '../settings.ts'
import { keyedBatch, TEST_LIMITS } from '../testing/compaction-fixture.ts'
import { JournalFixture } from '../testing/journal-fixture.ts'
import { NOW_MS, readBatches } from '../testing/log-fixture.ts'

const LOGS = 5
const INCARNATIONS = 5
const SETTINGS = { ...DEFAULT_LOG_SETTINGS, segmentBytes: 2_000 }

interface Written {
  readonly value: string
  /** Whether the batch was acknowledged, and has not been affected by a truncation or compaction since. */
  mustStay: boolean
  mayGo: boolean
}

/** The state that persists across processes. */
class LogModel {
  readonly name: string
  readonly records = new Map<number, Written>()
  isDeleted = false
  #serial = 0

  constructor(name: string) {
    this.name = name
  }

  /**
   * Returns the next value. Values are reused after a truncation or deletion, so that stale journal entries appear to
   * match.
   */
  next(offset: number): string {
    const value = offset % 4 === 3 ? `${this.#serial++}` : 'same'
    this.records.set(offset, { value, mustStay: false, mayGo: false })
    return value
  }

  release(isReleased: (offset: number) => boolean): void {
    for (const [offset, record] of this.records) if (isReleased(offset)) record.mayGo = true
  }

  compare(found: ReadonlyMap<number, string>): void {
    for (const [offset, value] of found)
      assert.equal(value, this.records.get(offset)?.value, `${this.name}: ${offset} is back`)
    for (const [offset, record] of this.records) {
      assert.ok(found.has(offset) || !record.mustStay || record.mayGo, `${this.name}: ${offset} is lost`)
      if (found.has(offset)) record.mustStay = true
      else this.records.delete(offset)
    }
  }
}

/** The lifetime of one broker process. */
class Incarnation {
  isOver = false
  bug: unknown = null
  readonly compared = new Set<LogModel>()
  readonly #fixture: JournalFixture
  readonly #shared: JournalFixture['shared']

  constructor(fixture: JournalFixture) {
    this.#fixture = fixture
    this.#shared = fixture.shared
  }

  readonly note = (error: unknown): void => {
    const isExpected = [error, (error as Error).cause].some((one) => one instanceof DiskError)
    if (!this.isOver && !isExpected && !(error instanceof LogOfflineError)) this.bug ??= error
  }

  async run(model: LogModel, { isQuiet }: { isQuiet: boolean }): Promise<void> {
    let rewriteFrom: number | null = null
    while (!this.isOver) {
      let log: Log | null = null
      try {
        if (model.isDeleted) await this.#remove(model)
        log = await this.#fixture.opening(model.name, { settings: SETTINGS, rewriteFrom })
        const records = (await readBatches(log)).flatMap((batch) => readRecords(batch))
        if (this.isOver) return
        model.compare(new Map(records.map(({ offset, value }) => [offset, `${value}`])))
        this.compared.add(model)
        if (isQuiet) return
        while (!this.isOver && log.isUsable) await this.#step(model, log)
      } catch (error) {
        this.note(error)
      }
      log?.takeOffline(new Error('failed'))
      await log?.[Symbol.asyncDispose]().catch(this.note)
      if (log !== null) rewriteFrom = model.isDeleted ? null : log.flushedOffset
      await this.#shared.timers.sleep(this.#fixture.random.below(2) === 0 ? 3 : 450)
    }
  }

  async #remove(model: LogModel): Promise<void> {
    const { disk, syncs } = this.#shared
    const path = `/data/${model.name}`
    if (disk.exists(path)) disk.rename(path, `${path}.${this.#fixture.random.below(1e9)}-delete`)
    await syncs.syncNames('/data')
    if (this.isOver) return
    model.records.clear()
    model.isDeleted = false
  }

  async #step(model: LogModel, log: Log): Promise<void> {
    const { random } = this.#fixture
    const dice = random.below(100)
    if (dice < 88) this.#append(model, log)
    else if (dice < 94) {
      const offset = Math.max(0, log.logEndOffset - 1 - random.below(6))
      model.release((one) => one >= offset)
      await log.changes.truncateTo(offset)
      if (!this.isOver) for (const one of model.records.keys()) if (one >= offset) model.records.delete(one)
    } else if (dice < 98) await this.#compact(model, log)
    else if (dice < 99) log.takeOffline(new Error('failed'))
    else {
      model.isDeleted = true
      await log.abandon()
    }
    await this.#shared.timers.sleep(random.below(4))
  }

  #append(model: LogModel, log: Log): void {
    const offset = log.logEndOffset
    log.append(keyedBatch([{ key: `${offset % 3}`, value: model.next(offset) }]), 0, {
      leaderEpoch: 0,
      appendTimeMs: NOW_MS,
    })
    const appended = [...model.records.values()]
    log.whenSynced().then(() => {
      if (!this.isOver) for (const record of appended) record.mustStay = true
    }, this.note)
  }

  /** Compacts the log while appends continue. */
  async #compact(model: LogModel, log: Log): Promise<void> {
    const belowOffset = log.activeBaseOffset
    if (log.segmentCount === 1) return
    model.release((offset) => offset < belowOffset)
    const compacting = compactLog(log, {
      threads: new EventLoopThreads(this.#shared),
      firstDirtyOffset: 0,
      belowOffset,
      limits: TEST_LIMITS,
      nowMs: 0,
      tombstonesDueMs: 0,
      bytesPerSecondMax: Number.POSITIVE_INFINITY,
      signal: new AbortController().signal,
      onTombstonesRemoved: async () => {},
    }).catch(this.note)
    for (let i = 0; i < 5 && log.isUsable && !this.isOver; i++) {
      this.#append(model, log)
      await this.#shared.timers.sleep(2)
    }
    await compacting
  }
}

function injectFault({ disk, random, files }: JournalFixture, { name }: LogModel): void {
  const directory = `/data/${name}`
  const segment = disk.exists(directory)
    ? disk.list(directory).findLast((file) => file.name.endsWith('.log'))
    : undefined
  const path =
    random.below(2) === 0 ? files[random.below(Math.max(1, files.length))] : segment && `${directory}/${segment.name}`
  const operation = (['write', 'sync', 'sync', 'open'] as const)[random.below(4)]!
  const code = random.below(2) === 0 ? 'EIO' : 'ENOSPC'
  disk.failNext(path === undefined ? { operation: 'syncDirectory', code } : { operation, path, code })
}

async function live(fixture: JournalFixture, models: readonly LogModel[], isLast: boolean): Promise<void> {
  const { random, time, disk } = fixture
  const isUnreadable = !isLast && random.below(5) === 0
  fixture.isUnreadable = (path) => isUnreadable && path.includes('journal')
  fixture.tailBytes = random.below(2) === 0 ? 16_384 : 1 << 20
  const fileBytesMax = random.below(2) === 0 ? 8192 : 65_536
  // With the small step, early fsyncs of the segments race with checkpoints, truncations and failures.
  const writebackStepBytes = random.below(2) === 0 ? 40 : 1 << 20
  const limits = { fileBytesMax, capacityBytes: 8 * fileBytesMax, rangeBytesMax: 500, writebackStepBytes }
  await fixture.start({ isOn: random.below(8) > 0, ...limits })
  // Some logs share in every round, so that more failures hit a group.
  for (const { name } of models.slice(2)) fixture.shared.syncs.allowSharing(`/data/${name}`)
  const incarnation = new Incarnation(fixture)
  if (!isLast && random.below(2) === 0) {
    disk.crashAtOperation(disk.operations + 1 + random.below(1_000), () => {
      incarnation.isOver = true
    })
  }
  for (const model of models) incarnation.run(model, { isQuiet: isLast }).catch(incarnation.note)
  const hasFaults = !isLast && random.below(3) > 0
  for (let left = isLast ? 100 : 5 + random.below(120); left > 0 && !incarnation.isOver; left--) {
    if (hasFaults && random.below(10) === 0) injectFault(fixture, models[random.below(LOGS)]!)
    if (random.below(40) === 0) fixture.isUnreadable = () => false
    if (left % 10 === 0) fixture.journal.checkFiles()
    await time.run(5)
  }
  if (incarnation.bug !== null) throw incarnation.bug
  if (isLast) assert.equal(incarnation.compared.size, LOGS, 'every log opens on a healthy disk')
  const how = incarnation.isOver || random.below(2) === 0 ? 'power failure' : 'kill'
  incarnation.isOver = true
  fixture.end(how)
  disk.forgetFaults()
  await time.run(50)
}

test('logs that share a journal retain all acknowledged batches across crashes, and removed batches never reappear', async () => {
  await eachSeed({ file: import.meta.url, count: 15 }, async (seed) => {
    const fixture = new JournalFixture(seed)
    fixture.syncMs = () => (fixture.random.below(20) === 0 ? 30 : fixture.random.below(4))
    const sharing = seededRandom(`shared syncs ${seed}`)
    if (sharing.below(3) === 0) fixture.sharedSyncLimits = smallSharedSyncLimits(sharing)
    const models = Array.from({ length: LOGS }, (_, index) => new LogModel(`t-${index}`))
    for (let incarnation = 1; incarnation <= INCARNATIONS; incarnation++)
      await live(fixture, models, incarnation === INCARNATIONS)
    const alarms = fixture.messages.filter((message) => /corrupt|missing from both|has diverged/.test(message))
    assert.deepEqual(alarms, [], 'the disk has lost nothing that was durable')
  })
})
