/**
 * Three writers race for one table, with maintenance, beside another engine. A seeded scheduler orders their requests
 * to the store and the catalog. It stalls and kills writers, fails requests, loses responses, and applies requests
 * after they have failed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { deferred, type Random, seededRandom } from '@ottla/base'
import { ObjectStoreError } from '@ottla/base/objects'
import { eachSeed, IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { DAY_MS } from '@ottla/base/time'
import { TableError } from '../format/table-error.ts'
import { intercepted, KINDS, LAYOUT, Lake, mergeFiles, OPEN, range } from '../testing/lake.ts'
import type { TopicTable } from './topic-table.ts'

const RECORDS = 80
const STEPS_MAX = 200_000
const BRIEF = {
  ...LAYOUT,
  properties: { 'history.expire.max-snapshot-age-ms': '1000', 'write.metadata.previous-versions-max': '1' },
}

interface Request {
  readonly writer: number
  dueStep: number
  readonly proceed: () => void
}

class Race {
  readonly lake: Lake
  readonly counts = { kills: 0, faults: 0, superseded: 0, mergedFiles: 0, deletedFiles: 0 }
  readonly #random: Random
  readonly #isBlind: boolean
  readonly #errors: unknown[] = []
  #waiting: Request[] = []
  #step = 0
  #started = 0
  #finished = 0

  /**
   * A blind writer claims that its files begin at the table's current offsets, which takes the effect out of the
   * commit's check.
   */
  constructor(kind: (typeof KINDS)[number], { seed, isBlind = false }: { seed: number; isBlind?: boolean }) {
    this.lake = new Lake(kind)
    this.#random = seededRandom(seed)
    this.#isBlind = isBlind
  }

  async run(): Promise<void> {
    await this.lake.open({ layout: BRIEF, rejectedLayout: BRIEF })
    for (let index = 0; index < 3; index++) this.#start()
    for (await nextTurn(); this.#waiting.length > 0; await nextTurn()) {
      assert.ok(++this.#step < STEPS_MAX, 'the writers make no progress')
      this.lake.nowMs += this.#random.below(500)
      if (this.#random.below(1_000) === 0) this.lake.nowMs += DAY_MS
      if (this.#random.below(300) === 0) await this.lake.rewrite({ isCopied: this.#random.below(4) === 0 })
      if (this.#random.below(400) === 0) await this.lake.expire()
      const [request] = this.#waiting.sort((a, b) => a.dueStep - b.dueStep).splice(0, 1)
      if (request!.writer > 0 && this.#random.below(150) === 0) this.#kill(request!.writer)
      else request!.proceed()
    }
    if (this.#errors.length > 0) throw this.#errors[0]
    assert.equal(this.#finished, 3)
  }

  async check(): Promise<void> {
    const { lake } = this
    // A new writer delivers the rejected records of a writer that was killed between the two commits.
    await lake.open()
    const rows = [...(await lake.rows()), ...(await lake.rows('orders_rejected'))]
    assert.deepEqual(
      rows.toSorted((a, b) => a - b),
      range(0, RECORDS),
      'each record is in one of the tables, once',
    )
    for (const name of ['orders', 'orders_rejected']) {
      for (const snapshot of (await lake.metadata(name)).snapshots) await lake.rows(name, snapshot)
    }
  }

  #kill(writer: number): void {
    this.counts.kills++
    this.#killed.add(writer)
    this.#waiting = this.#waiting.filter((request) => request.writer !== writer)
    this.#start()
  }

  readonly #killed = new Set<number>()

  #start(): void {
    this.#write(++this.#started).then(
      () => this.#finished++,
      (error: unknown) => this.#errors.push(error),
    )
  }

  async #write(writer: number): Promise<void> {
    const { lake } = this
    const around = <Result>(call: () => Promise<Result>) => this.#send(writer, call)
    const tables = await lake.tables({
      store: intercepted(lake.store, around),
      http: (request) => around(() => lake.server.http(request)),
    })
    for (let table: TopicTable | undefined; ;) {
      try {
        table ??= await tables.open('orders', { ...OPEN, rejectedLayout: BRIEF })
        const left = RECORDS - ((await table.refresh()).offsets.get(0) ?? 0)
        if (left === 0) return
        await this.#append(table, Math.min(left, 1 + this.#random.below(2)))
        const { mergedFiles, deletedFiles } = await table.maintain(mergeFiles)
        this.counts.mergedFiles += mergedFiles
        this.counts.deletedFiles += deletedFiles
      } catch (error) {
        if (!((error instanceof ObjectStoreError || error instanceof TableError) && error.failure === 'unavailable'))
          throw error
      }
    }
  }

  async #append(table: TopicTable, count: number): Promise<void> {
    // Writers disagree about which records fit, as they do when one of them has seen a newer schema.
    let append = await this.lake.prepare(table, count, () => this.#random.below(4) === 0)
    if (this.#isBlind) {
      const base = await table.refresh()
      append = { ...append, base, offsets: new Map([[0, Math.max(append.offsets.get(0)!, base.offsets.get(0) ?? 0)]]) }
    }
    // After an unknown outcome, the same files may be offered again.
    const outcome = await table.append(append).catch(() => table.append(append))
    if (outcome === 'superseded') this.counts.superseded++
  }

  async #send<Result>(writer: number, call: () => Promise<Result>): Promise<Result> {
    await this.#cycle(writer)
    const fault = ['refused', 'lost', 'late'][this.#random.below(200)]
    if (fault === undefined) {
      const [outcome] = await Promise.allSettled([call()])
      await this.#cycle(writer)
      if (outcome.status === 'rejected') throw outcome.reason
      return outcome.value
    }
    this.counts.faults++
    if (fault === 'lost') await call().catch(() => {})
    if (fault === 'late') void this.#cycle(0).then(() => call().catch(() => {}))
    throw new ObjectStoreError(`The request was ${fault}`, 'unavailable')
  }

  /** Writer 0 is the network, which cannot be killed. */
  #cycle(writer: number): Promise<void> {
    const { promise, resolve } = deferred<void>()
    const isStalled = this.#random.below(writer === 0 ? 2 : 200) === 0
    const dueStep = this.#step + this.#random.below(isStalled ? 2_000 : 6)
    if (!this.#killed.has(writer)) this.#waiting.push({ writer, dueStep, proceed: resolve })
    return promise
  }
}

for (const kind of KINDS) {
  test(`racing, stalled and killed writers commit each record once, in a ${kind}`, async () => {
    const totals = new Map<string, number>()
    const isDefault = await eachSeed({ file: import.meta.url, count: IS_NIGHTLY ? 40 : 4 }, async (seed) => {
      const race = new Race(kind, { seed })
      await race.run()
      await race.check()
      for (const [name, count] of Object.entries(race.counts)) totals.set(name, (totals.get(name) ?? 0) + count)
    })
    if (isDefault) for (const [name, count] of totals) assert.ok(count >= 20, `only ${count} ${name}`)
  })

  test(`without the check of the offsets, the same writers duplicate records in a ${kind}`, async () => {
    const race = new Race(kind, { seed: 1, isBlind: true })
    await race.run()
    await assert.rejects(race.check(), /each record is in one of the tables, once/)
  })
}
