/**
 * A model of applications that leave their work to the next owner when their session may have expired, in each way that
 * the manual suggests. Members, the network and the broker stall, and an operator requests replays. The invariant:
 * every committed record has been handled, since the last replay if there was one.
 */
import assert from 'node:assert/strict'
import { deferred, type Random, seededRandom } from '@ottla/base'
import { StallingProcess } from '@ottla/base/testing/stalling-process.ts'
import type { ConsumerRecord } from '../consumer/fetched-batch.ts'
import type { GroupConsumer } from '../consumer/group-consumer.ts'
import type { ForEachOptions } from '../consumer/group-consumer-options.ts'
import type { Admin } from '../kafka.ts'
import type { Application } from './queue-fixture.ts'

const SESSION_MS = 45_000
const PARTITIONS = [0, 1]
const RECORD_COUNT = 24
const FAULT_COUNT = 3

interface Program {
  readonly consumer: GroupConsumer
  /** The slow step before a record has its effect. Faults begin here. */
  prepare(): Promise<void>
  handle(record: ConsumerRecord): void
}

const checkingHandler =
  (options: ForEachOptions) =>
  ({ consumer, prepare, handle }: Program): Promise<void> =>
    consumer.forEach(async (record) => {
      await prepare()
      if (consumer.isAssignmentCurrent) handle(record)
    }, options)

/** Handles the records in order. Returns false if it has stopped because of the session. */
async function handledAll(
  { consumer, prepare, handle }: Program,
  records: readonly ConsumerRecord[],
): Promise<boolean> {
  for (const record of records) {
    await prepare()
    if (!consumer.isAssignmentCurrent) return false
    handle(record)
  }
  return true
}

interface Pattern {
  readonly read: (program: Program) => Promise<void>
  readonly autoCommit?: false
}

export const PATTERNS: Readonly<Record<string, Pattern>> = {
  'forEach returns': { read: checkingHandler({}) },
  'concurrent partitions return': { read: checkingHandler({ concurrency: 2 }) },
  'concurrent keys return': { read: checkingHandler({ concurrency: { partitions: 2, keys: 3 } }) },
  'forEach returns at its signal': {
    read: ({ consumer, prepare, handle }) =>
      consumer.forEach(async (record, { signal }) => {
        await prepare()
        if (!signal.aborted) handle(record)
      }),
  },
  'forEach throws at its signal': {
    read: ({ consumer, prepare, handle }) =>
      consumer.forEach(async (record, { signal }) => {
        await prepare()
        signal.throwIfAborted()
        handle(record)
      }),
  },
  'forEach commits what it has handled': {
    autoCommit: false,
    read: (program) =>
      program.consumer.forEach(async (record, { commit }) => {
        if (await handledAll(program, [record])) await commit().catch(() => {})
      }),
  },
  'forEachBatch returns': {
    read: (program) => program.consumer.forEachBatch((batch) => handledAll(program, batch.records())),
  },
  'forEachBatch returns after a cleanup': {
    read: (program) =>
      program.consumer.forEachBatch(async (batch) => {
        if (await handledAll(program, batch.records())) return
        for (let count = 0; count < 30; count++) await program.prepare()
      }),
  },
  'records continues': {
    async read(program) {
      for await (const record of program.consumer.records()) await handledAll(program, [record])
    },
  },
  'records breaks, and reads again': {
    async read(program) {
      for await (const record of program.consumer.records()) if (!(await handledAll(program, [record]))) break
    },
  },
  'records commits what it has handled': {
    autoCommit: false,
    async read(program) {
      for await (const record of program.consumer.records())
        if (await handledAll(program, [record])) await program.consumer.commit().catch(() => {})
    },
  },
  'batches continues': {
    async read(program) {
      for await (const batch of program.consumer.batches()) await handledAll(program, batch.records())
    },
  },
  'batches breaks, and reads again': {
    async read(program) {
      for await (const batch of program.consumer.batches()) if (!(await handledAll(program, batch.records()))) break
    },
  },
}

export class LeaseModel {
  readonly #application: Application
  readonly #random: Random
  readonly #pattern: Pattern
  readonly #handled = new Set<string>()
  readonly #events: string[] = []
  /** The number of slow steps, of any member, before the one that begins the fault. */
  #stepsLeft = -1
  /** Begins the fault. */
  #onWork: ((member: { host: string; process: StallingProcess }) => void) | null = null
  /** How long the step that begins the fault goes on. */
  #slowMs = 0
  #isOver = false

  constructor(application: Application, { seed, pattern }: { seed: number; pattern: string }) {
    this.#application = application
    this.#random = seededRandom(`${pattern} ${seed}`)
    this.#pattern = PATTERNS[pattern]!
  }

  async run(protocol: 'classic' | 'consumer'): Promise<void> {
    const { time, open } = this.#application
    const admin = await open().admin()
    await admin.createTopics([{ name: 't', partitions: PARTITIONS.length }])
    const hosts = this.#random.below(2) === 0 ? ['a'] : ['a', 'b']
    for (const host of hosts) await this.#start(host, protocol)
    try {
      for (let round = 1; round <= FAULT_COUNT; round++) {
        await Promise.all([this.#injectFault(admin), this.#produce()])
        while (await this.#isBehind(admin, round * RECORD_COUNT)) await time.sleep(2000)
      }
    } finally {
      this.#isOver = true
    }
  }

  async #produce(): Promise<void> {
    await using producer = await this.#application.open().producer()
    for (const partition of PARTITIONS) {
      const size = [1, 4, RECORD_COUNT][this.#random.below(3)]!
      const batch = () =>
        Array.from({ length: size }, () => ({ partition, key: `${this.#random.below(5)}`, value: '' }))
      for (let count = 0; count < RECORD_COUNT; count += size) await producer.sendBatch('t', batch())
    }
  }

  async #start(host: string, protocol: 'classic' | 'consumer'): Promise<void> {
    const { time, network, open } = this.#application
    network.delay(host, 'broker', () => 1)
    const process = new StallingProcess(time, network.join(host))
    const ports = { network: process.network, clock: process, timers: process, random: seededRandom(host) }
    const { read, autoCommit } = this.#pattern
    const options = { group: 'g', topics: ['t'], from: 'beginning', protocol } as const
    const consumer = await open({ ports }).consumer({ ...options, ...(autoCommit === false && { autoCommit }) })
    const program: Program = {
      consumer,
      prepare: async () => {
        await process.sleep(300 + this.#random.below(400))
        const begin = this.#stepsLeft-- === 0 ? this.#onWork : null
        begin?.({ host, process })
        if (begin !== null && this.#slowMs > 0) await process.sleep(this.#slowMs)
      },
      handle: ({ partition, offset }) => void this.#handled.add(`${partition}:${offset}`),
    }
    void (async () => {
      while (!this.#isOver) await read(program).catch(() => process.sleep(1000))
    })()
  }

  /**
   * Resolves when the fault is over. Most last about as long as the session, where the member and the coordinator may
   * disagree.
   */
  async #injectFault(admin: Admin): Promise<void> {
    const { time, network, stallBroker } = this.#application
    const random = this.#random
    const kind = (['member', 'member and replay', 'network', 'responses', 'broker', 'broker'] as const)[
      random.below(6)
    ]!
    const forMs = SESSION_MS - 5000 + random.below(random.below(2) === 0 ? 10_000 : 30_000)
    this.#slowMs = kind.startsWith('member') ? 0 : forMs - 2000 + random.below(4000)
    const begun = deferred<{ host: string; process: StallingProcess }>()
    this.#stepsLeft = random.below(RECORD_COUNT)
    this.#onWork = (member) => {
      if (kind.startsWith('member')) member.process.stall(forMs)
      begun.resolve(member)
    }
    const { host, process } = await begun.promise
    this.#events.push(`${kind} stalls for ${forMs} ms at ${host}, with a step of ${this.#slowMs} ms`)
    if (kind === 'broker') return await stallBroker(forMs)
    if (kind === 'network') network.cut('broker', host)
    if (kind === 'responses') network.cutOneWay('broker', host)
    await time.sleep(forMs - 100)
    if (kind === 'member and replay') await this.#replay(admin)
    network.heal('broker', host)
    await process.sleep(100)
  }

  /** Deletes the group, which succeeds only while it has no member. */
  async #replay(admin: Admin): Promise<void> {
    if (
      await admin.deleteGroups(['g']).then(
        ([result]) => result?.error != null,
        () => true,
      )
    )
      return
    this.#events.push('replay')
    this.#handled.clear()
  }

  /** Checks the invariant, and returns whether the group has yet to commit this offset in some partition. */
  async #isBehind(admin: Admin, endOffset: number): Promise<boolean> {
    const rows = await admin.listGroupOffsets('g')
    const committed = rows.flatMap(({ partition, offset }) =>
      Array.from({ length: offset }, (_, at) => `${partition}:${at}`),
    )
    const skipped = committed.filter((record) => !this.#handled.has(record))
    assert.ok(skipped.length === 0, `Committed, but not handled: ${skipped.join(' ')}\n${this.#events.join('\n')}`)
    // An explicit commit that has failed is not retried.
    const done = this.#pattern.autoCommit === false ? this.#handled.size : committed.length
    return done < PARTITIONS.length * endOffset
  }
}
