import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { eachSeed } from '@ottla/base/testing/seeds.ts'
import type { AgeEvidence } from '@ottla/base/time'
import { type Step, step, type Ticket } from '../runtime/state-machine.ts'
import type { ProducerIdAndEpoch } from './decisions.ts'
import {
  EPOCH_MAX,
  NO_PARTITIONS,
  type Transaction,
  type TransactionState,
  type TransactionVersion,
  transactionRecord,
  transactionTombstone,
} from './transaction.ts'
import { TransactionMachine } from './transaction-machine.ts'

const SETTINGS = { finalized: 2, timeoutCheckMs: 10_000, expiryCheckMs: 3_600_000, expirationMs: 7_200_000 } as const

/** A state machine with instant replication, and its log, which can be replayed into a new state machine. */
class Fixture {
  readonly prepared: Transaction[] = []
  readonly log: Step['records'][number][] = []
  readonly timers = new Map<string, Step['timers'][number]>()
  evidence: AgeEvidence | undefined
  machine = this.#newMachine()
  nowMs = 0

  #newMachine(): TransactionMachine {
    return new TransactionMachine({
      settings: () => SETTINGS,
      evidence: () => this.evidence,
      onPrepared: (transaction) => this.prepared.push(transaction),
    })
  }

  run(taken: Step): void {
    for (const record of taken.records) {
      this.log.push(record)
      this.machine.apply(record)
    }
    for (const key of taken.cancelled) this.timers.delete(key)
    for (const timer of taken.timers) this.timers.set(timer.key, timer)
    for (const response of taken.responses) response.give()
  }

  submit<Reply>(decide: (ticket: Ticket<Reply>) => Step): unknown {
    let result: unknown = 'nothing'
    const resolve = (reply: Reply) => {
      result = reply
    }
    const reject = ({ error }: { error: string }) => {
      result = error
    }
    this.run(decide({ resolve, reject }))
    return result
  }

  init(newProducerId: number | null = null, expected: ProducerIdAndEpoch | null = null) {
    const request = { transactionalId: 'app', timeoutMs: 60_000, expected, newProducerId }
    return this.submit((ticket) => this.machine.initProducerId(request, ticket as never, this.nowMs))
  }

  add(epoch: number, version: TransactionVersion = 2) {
    const partitions = new Map([['t', new Set([0])]])
    const request = { transactionalId: 'app', producerId: 9, epoch, partitions, version }
    return this.submit((ticket) => this.machine.addPartitions(request, ticket as never, this.nowMs))
  }

  end(epoch: number, outcome: 'commit' | 'abort' = 'commit', version: TransactionVersion = 2) {
    const request = { transactionalId: 'app', producerId: 9, epoch, outcome, version, newProducerId: null }
    return this.submit((ticket) => this.machine.end(request, ticket as never, this.nowMs))
  }

  markersWritten(nextOpenAt = NO_PARTITIONS): void {
    for (const transaction of this.prepared.splice(0))
      this.run(this.machine.markersWritten(transaction, nextOpenAt, this.nowMs))
  }

  fire(key: string): void {
    this.run(this.timers.get(key)!.fire(this.nowMs))
  }

  failOver(): void {
    this.prepared.length = 0
    this.timers.clear()
    this.machine = this.#newMachine()
    for (const record of this.log) this.machine.apply(record)
    this.run(this.machine.loaded())
  }

  get state(): string {
    const { state, epoch } = this.machine.transactions.get('app')!
    return `${state} ${epoch}`
  }
}

test('a transaction transitions from Ongoing through PrepareCommit to CompleteCommit, and the next transaction uses the next epoch', () => {
  const fixture = new Fixture()
  assert.equal(fixture.init(), 'needs producer id')
  assert.deepEqual(fixture.init(9), { producerId: 9, epoch: 0 })
  assert.equal(fixture.state, 'Empty 0')
  assert.equal(fixture.add(0), null)
  assert.deepEqual(fixture.end(0), { producerId: 9, epoch: 1 })
  assert.equal(fixture.state, 'PrepareCommit 1')
  assert.equal(fixture.add(1), 'markers in flight')
  assert.deepEqual([...fixture.prepared[0]!.partitions], [['t', new Set([0])]])
  fixture.markersWritten()
  assert.equal(fixture.state, 'CompleteCommit 1')
  fixture.fire('prepared app')
  assert.deepEqual(fixture.prepared, [])
  assert.equal(fixture.add(1), null)
})

test('skips the completion record if the next transaction has already been written to the log', () => {
  const fixture = new Fixture()
  fixture.init(9)
  fixture.add(0)
  fixture.end(0)
  fixture.markersWritten()
  fixture.add(1)
  fixture.fire('prepared app')
  fixture.failOver()
  assert.deepEqual([fixture.state, fixture.log.length], ['Ongoing 1', 4])
})

test('an open transaction that an earlier release did not record in the transaction log is recovered and can be committed', () => {
  const fixture = new Fixture()
  const openAt = new Map([['t', new Set([0])]])
  fixture.init(9)
  fixture.add(0)
  fixture.end(0)
  assert.equal(fixture.end(1), 'CONCURRENT_TRANSACTIONS')
  fixture.markersWritten(openAt)
  fixture.failOver()
  assert.equal(fixture.state, 'Ongoing 1')
  assert.deepEqual(fixture.end(1), { producerId: 9, epoch: 2 })
  assert.deepEqual(fixture.prepared[0]!.partitions, openAt)
})

test('sends abort markers to all partitions of a transaction that an earlier release decided to abort', () => {
  const fixture = new Fixture()
  fixture.init(9)
  fixture.add(0)
  fixture.end(0)
  fixture.log.push(transactionRecord({ ...fixture.prepared[0]!, nextProducerId: 10 }, 2))
  fixture.failOver()
  fixture.markersWritten()
  assert.deepEqual([fixture.state, fixture.prepared[0]!.partitions], ['PrepareAbort 2', new Map([['t', new Set([0])]])])
  fixture.markersWritten()
  assert.equal(fixture.end(1), 'PRODUCER_FENCED')
  assert.deepEqual(fixture.end(1, 'abort'), { producerId: 9, epoch: 2 })
})

test('a producer with an exhausted epoch receives a new producer id once the markers are written', () => {
  const fixture = new Fixture()
  fixture.init(9)
  fixture.add(0)
  fixture.end(0)
  fixture.log.push(transactionRecord({ ...fixture.prepared[0]!, epoch: EPOCH_MAX + 1, nextProducerId: 10 }, 2))
  fixture.failOver()
  fixture.markersWritten()
  assert.deepEqual([fixture.state, fixture.machine.transactions.get('app')!.producerId], ['CompleteCommit 0', 10])
})

test('a marker acknowledgement from before a coordinator failover does not complete the reloaded transaction', () => {
  const fixture = new Fixture()
  fixture.init(9)
  fixture.add(0)
  fixture.end(0)
  const [first] = fixture.prepared
  fixture.failOver()
  fixture.run(fixture.machine.markersWritten(first!, NO_PARTITIONS, 0))
  assert.equal(fixture.state, 'PrepareCommit 1')
})

test('the epoch used to fence a producer at epoch exhaustion is never issued to a client', () => {
  const fixture = new Fixture()
  fixture.run(fixture.machine.loaded())
  fixture.init(9)
  fixture.machine.apply(transactionRecord({ ...fixture.machine.transactions.get('app')!, epoch: EPOCH_MAX }, 2))
  fixture.add(EPOCH_MAX)
  fixture.nowMs = 60_001
  fixture.fire('timed out')
  fixture.markersWritten()
  const epoch = EPOCH_MAX + 1
  assert.equal(fixture.state, `CompleteAbort ${epoch}`)
  assert.deepEqual([fixture.add(epoch), fixture.end(epoch, 'abort')], ['PRODUCER_FENCED', 'PRODUCER_FENCED'])
})

test('a new coordinator sends the markers of a prepared transaction, and recognizes retries', () => {
  const fixture = new Fixture()
  fixture.init(9)
  fixture.add(0)
  fixture.end(0)
  fixture.failOver()
  assert.equal(fixture.prepared.length, 1)
  fixture.markersWritten()
  assert.deepEqual(fixture.end(0), { producerId: 9, epoch: 1 })
  fixture.fire('prepared app')
  fixture.failOver()
  assert.deepEqual([fixture.prepared.length, fixture.state], [0, 'CompleteCommit 1'])
})

test('a producer can retry a request whose response was lost before a migration from Apache Kafka', () => {
  const fixture = new Fixture()
  fixture.init(9)
  fixture.add(0)
  fixture.end(0)
  fixture.markersWritten()
  const stored = { ...fixture.machine.transactions.get('app')!, previousProducerId: -1, lastEpoch: -1 }
  fixture.log.push(transactionRecord(stored, 2))
  fixture.failOver()
  assert.deepEqual(fixture.end(0), { producerId: 9, epoch: 1 })
})

test('a stale marker acknowledgement does not complete a later transaction', () => {
  const fixture = new Fixture()
  fixture.init(9)
  fixture.add(0)
  fixture.end(0)
  const [first] = fixture.prepared
  fixture.markersWritten()
  fixture.add(1)
  fixture.end(1)
  fixture.run(fixture.machine.markersWritten(first!, NO_PARTITIONS, 0))
  assert.equal(fixture.state, 'PrepareCommit 2')
})

test('a stale marker acknowledgement does not complete a later transaction with the same epoch', () => {
  const fixture = new Fixture()
  fixture.init(9)
  fixture.add(0, 1)
  fixture.end(0, 'commit', 1)
  const [first] = fixture.prepared
  fixture.markersWritten()
  fixture.nowMs = 1
  fixture.add(0, 1)
  fixture.end(0, 'abort', 1)
  fixture.run(fixture.machine.markersWritten(first!, NO_PARTITIONS, 1))
  assert.equal(fixture.state, 'PrepareAbort 0')
})

test('does not resend the markers of a completed transaction after the next transaction has begun', () => {
  const fixture = new Fixture()
  fixture.init(9)
  fixture.add(0, 1)
  fixture.end(0, 'commit', 1)
  // Hold back the timer's step, as if it were waiting for replication, until the transaction is complete.
  const delayed = fixture.timers.get('prepared app')!.fire(0)
  fixture.markersWritten()
  fixture.nowMs = 1
  fixture.add(0, 1)
  fixture.run(delayed)
  assert.deepEqual(fixture.prepared, [])
})

test('after a transaction times out, a commit fails with PRODUCER_FENCED and an abort returns the bumped epoch', () => {
  const fixture = new Fixture()
  fixture.run(fixture.machine.loaded())
  fixture.init(9)
  fixture.add(0)
  fixture.nowMs = 60_000
  fixture.fire('timed out')
  assert.equal(fixture.state, 'Ongoing 0')
  fixture.nowMs = 60_001
  fixture.fire('timed out')
  assert.equal(fixture.state, 'PrepareAbort 1')
  fixture.markersWritten()
  assert.equal(fixture.end(0, 'commit'), 'PRODUCER_FENCED')
  assert.deepEqual(fixture.end(0, 'abort'), { producerId: 9, epoch: 1 })
})

test('InitProducerId from a new producer fences all requests from earlier producers', async () => {
  await eachSeed({ file: import.meta.url, count: 200 }, (seed) => {
    const random = seededRandom(seed)
    const fixture = new Fixture()
    fixture.run(fixture.machine.loaded())
    // The last epoch issued to each producer, or null if its first InitProducerId has not succeeded yet.
    const epochs: (number | null)[] = [null]
    let newest = 0
    const epoch = () => fixture.machine.transactions.get('app')?.epoch
    const initProducer = (producer: number): unknown => {
      const own = epochs[producer]!
      if (own === null) return fixture.init(9)
      const kind = random.below(4)
      if (kind === 0) return fixture.add(own)
      return kind === 1
        ? fixture.init(9, { producerId: 9, epoch: own })
        : fixture.end(own, kind === 2 ? 'commit' : 'abort')
    }
    const act = (): void => {
      const producer = random.below(epochs.length + (random.below(4) === 0 ? 1 : 0))
      epochs[producer] ??= null
      const [isNew, before] = [epochs[producer] === null, epoch()]
      const result = initProducer(producer)
      if (isNew && epoch() !== before) newest = producer
      if (typeof result === 'string') return
      assert.equal(producer, newest, `a request of producer ${producer} succeeded after ${newest} took over`)
      if (result !== null) epochs[producer] = (result as ProducerIdAndEpoch).epoch
    }
    for (let round = 0; round < 60; round++) {
      const what = random.below(12)
      if (what === 0) fixture.failOver()
      else if (what === 1) {
        fixture.nowMs += 60_001
        fixture.fire('timed out')
      } else if (what < 5) fixture.markersWritten()
      else act()
    }
  })
})

test('aborting a transaction without partitions needs no markers', () => {
  const fixture = new Fixture()
  fixture.init(9)
  assert.deepEqual(fixture.end(0, 'abort'), { producerId: 9, epoch: 1 })
  assert.deepEqual([fixture.state, fixture.prepared.length], ['CompleteAbort 1', 0])
})

test('an idle transactional id expires unless it has an open transaction', () => {
  const fixture = new Fixture()
  fixture.run(fixture.machine.loaded())
  fixture.init(9)
  fixture.add(0)
  fixture.nowMs = SETTINGS.expirationMs + 1
  fixture.fire('expired')
  assert.equal(fixture.machine.transactions.size, 1)
  fixture.end(0)
  fixture.markersWritten()
  fixture.nowMs *= 3
  fixture.fire('expired')
  assert.equal(fixture.machine.transactions.size, 0)
  fixture.failOver()
  assert.equal(fixture.machine.transactions.size, 0)
})

test('each transaction log record contains the full state of its transactional id', () => {
  const fixture = new Fixture()
  fixture.init(9)
  fixture.init()
  fixture.add(1)
  const before = fixture.machine.transactions.get('app')
  fixture.failOver()
  assert.deepEqual(fixture.machine.transactions.get('app'), before)
})

test('when many transactions time out at once, their aborts are split into chunks that each fit into one record batch', () => {
  const fixture = new Fixture()
  fixture.init(9)
  const { transactions } = fixture.machine
  const partitions = new Map(Array.from({ length: 40 }, (_, i) => [`${i}`.padStart(249, 't'), new Set([0])]))
  const ids = Array.from({ length: 200 }, (_, i) => `app ${i}`)
  for (const transactionalId of ids) {
    const open: Transaction = { ...transactions.get('app')!, transactionalId, partitions, state: 'Ongoing', startMs: 0 }
    fixture.machine.apply(transactionRecord(open, 2))
  }
  fixture.run(fixture.machine.loaded())
  fixture.nowMs = 60_001
  let steps = 0
  do {
    assert.ok(steps++ < ids.length)
    const before = fixture.log.length
    fixture.fire('timed out')
    const bytes = fixture.log.slice(before).reduce((sum, { key, value }) => sum + key.length + value!.length, 0)
    assert.ok(bytes > 0 && bytes < 1_000_000, `${bytes} bytes in a step`)
  } while (fixture.timers.get('timed out')!.afterMs === 0)
  assert.ok(ids.every((id) => transactions.get(id)!.state === 'PrepareAbort'))
})

test('a transaction still times out after the clock was set back by an hour', () => {
  const fixture = new Fixture()
  fixture.nowMs = 3_600_000
  fixture.init(9)
  fixture.add(0)
  fixture.run(fixture.machine.loaded())
  fixture.nowMs = 1_000
  fixture.fire('timed out')
  fixture.nowMs = 61_001
  fixture.fire('timed out')
  assert.equal(fixture.machine.transactions.get('app')!.state, 'PrepareAbort')
})

const NOW_MS = 5_000_000_000
const PARTITIONS = new Map([['t', new Set([0])]])

/** A coordinator that has just loaded these transactions. By default each is open, and began now. */
function loadedWith(...all: Partial<Transaction>[]): Fixture {
  const fixture = new Fixture()
  fixture.nowMs = NOW_MS
  for (const { state = 'Ongoing', ...parts } of all) {
    const partitions = state === 'Ongoing' || state.startsWith('Prepare') ? PARTITIONS : NO_PARTITIONS
    const ids = {
      transactionalId: 'app',
      producerId: 9,
      previousProducerId: 9,
      nextProducerId: -1,
      epoch: 5,
      lastEpoch: -1,
    }
    const times = { timeoutMs: 60_000, startMs: NOW_MS, updatedMs: NOW_MS }
    fixture.log.push(transactionRecord({ ...ids, ...times, state, partitions, version: 2, ...parts }, 2))
  }
  fixture.failOver()
  return fixture
}

const EXPIRIES: [state: TransactionState, idleMs: number, isRemoved: boolean][] = [
  ['Empty', SETTINGS.expirationMs - 1, false],
  ['Empty', SETTINGS.expirationMs, true],
  ['CompleteCommit', SETTINGS.expirationMs, true],
  ['CompleteAbort', SETTINGS.expirationMs, true],
  ['Ongoing', NOW_MS, false],
  ['PrepareCommit', NOW_MS, false],
  ['PrepareAbort', NOW_MS, false],
]

for (const [state, idleMs, isRemoved] of EXPIRIES) {
  test(`a transactional id in ${state} is ${isRemoved ? 'removed' : 'retained'} after ${idleMs} ms without a change`, () => {
    const fixture = loadedWith(
      { state, startMs: 1, updatedMs: NOW_MS - idleMs },
      { transactionalId: 'recent', state: 'Empty' },
    )
    fixture.fire('expired')
    assert.deepEqual([...fixture.machine.transactions.keys()], isRemoved ? ['recent'] : ['app', 'recent'])
  })
}

test('a transactional id ages by the deletion time', () => {
  const updatedMs = NOW_MS - SETTINGS.expirationMs
  const fixture = loadedWith(
    { state: 'Empty', updatedMs },
    { transactionalId: 'older', state: 'Empty', updatedMs: updatedMs - 1 },
  )
  fixture.evidence = { witnessed: [{ fromMs: 0, toMs: NOW_MS - 1 }] }
  fixture.failOver()
  fixture.fire('expired')
  assert.deepEqual([...fixture.machine.transactions.keys()], ['app'])
})

const TIMEOUTS: [rule: string, present: Partial<Transaction>, state: string, writes: number][] = [
  ['a transaction that has just begun continues', {}, 'Ongoing 5', 0],
  ['a transaction continues at its timeout', { startMs: NOW_MS - 60_000 }, 'Ongoing 5', 0],
  [
    'a transaction is aborted after its timeout, however recently it changed',
    { startMs: NOW_MS - 60_001 },
    'PrepareAbort 6',
    1,
  ],
  ['a transaction that began in the future restarts', { startMs: NOW_MS + 1 }, 'Ongoing 5', 1],
  ['a two-phase commit never times out', { startMs: 1, timeoutMs: 2_147_483_647 }, 'Ongoing 5', 0],
  ['a prepared commit never times out', { startMs: 1, state: 'PrepareCommit' }, 'PrepareCommit 5', 0],
  ['a completed commit never times out', { startMs: 1, state: 'CompleteCommit' }, 'CompleteCommit 5', 0],
]

for (const [rule, present, state, writes] of TIMEOUTS) {
  test(rule, () => {
    const fixture = loadedWith(present)
    fixture.fire('timed out')
    const isPrepared = state.startsWith('Prepare')
    assert.deepEqual(
      [fixture.state, fixture.log.length - 1, fixture.prepared.length, fixture.timers.has('prepared app')],
      [state, writes, isPrepared ? 1 : 0, isPrepared],
    )
  })
}

test('each periodic check schedules the next, even if its records are rejected', () => {
  const { timers } = loadedWith()
  for (const [key, afterMs] of [
    ['timed out', SETTINGS.timeoutCheckMs],
    ['expired', SETTINGS.expiryCheckMs],
  ] as const) {
    const taken = timers.get(key)!.fire(NOW_MS)
    const next = [...taken.timers, ...taken.rejected!('NOT_COORDINATOR').timers]
    assert.deepEqual(
      next.map((timer) => [timer.key, timer.afterMs]),
      [
        [key, afterMs],
        [key, afterMs],
      ],
    )
  }
})

test('the tombstones of many expired transactional ids are split into steps', () => {
  const ids = Array.from({ length: 10 }, (_, i) => `${i}`.padEnd(30_000))
  const fixture = loadedWith(
    ...ids.map((transactionalId) => ({ transactionalId, state: 'Empty', updatedMs: 1 }) as const),
  )
  for (const left of [
    [2, 0],
    [0, SETTINGS.expiryCheckMs],
  ]) {
    fixture.fire('expired')
    assert.deepEqual([fixture.machine.transactions.size, fixture.timers.get('expired')!.afterMs], left)
  }
})

test('marker delivery is restarted every second until the markers are written', () => {
  const fixture = loadedWith({})
  fixture.end(5)
  const retry = fixture.timers.get('prepared app')!
  fixture.timers.clear()
  fixture.run(retry.fire(NOW_MS))
  assert.deepEqual([fixture.prepared.length, fixture.timers.get('prepared app')?.afterMs], [2, 1_000])
  fixture.markersWritten()
  assert.deepEqual(retry.fire(NOW_MS), step())
  fixture.machine.apply(transactionTombstone('app'))
  assert.deepEqual(retry.fire(NOW_MS), step())
})

test('a delayed start of marker delivery applies only to the transaction that it was decided for', () => {
  const committing = { state: 'PrepareCommit' } as const
  for (const [parts, deliveries] of [
    [{}, 1],
    [{ producerId: 10 }, 0],
    [{ epoch: 6 }, 0],
    [{ startMs: NOW_MS + 1 }, 0],
    [{ state: 'Ongoing' }, 0],
    [null, 0],
  ] as const) {
    const fixture = loadedWith(committing)
    const delayed = fixture.timers.get('prepared app')!.fire(NOW_MS)
    const [present] = fixture.prepared.splice(0)
    fixture.machine.apply(
      parts === null ? transactionTombstone('app') : transactionRecord({ ...present!, ...parts }, 2),
    )
    fixture.run(delayed)
    assert.equal(fixture.prepared.length, deliveries, JSON.stringify(parts))
  }
})

test('the completion record is written after half a second, without an fsync', () => {
  const fixture = loadedWith({ state: 'PrepareCommit' })
  fixture.markersWritten()
  const { afterMs, fire } = fixture.timers.get('prepared app')!
  const records = [transactionRecord(fixture.machine.transactions.get('app')!, 2)]
  assert.deepEqual([afterMs, fire(NOW_MS)], [500, step({ records, areRecordsRepeatable: true })])
})

test('a request is checked against the state of its own transactional id', () => {
  const fixture = loadedWith({}, { transactionalId: 'other', epoch: 4 })
  assert.equal(
    fixture.machine.verifyPartitions({ transactionalId: 'other', producerId: 9, epoch: 5 }),
    'PRODUCER_FENCED',
  )
  assert.deepEqual([fixture.add(5), fixture.init(), fixture.state], [null, 'CONCURRENT_TRANSACTIONS', 'PrepareAbort 6'])
})

test('unknown records, metadata changes and unloading have no effect', () => {
  const { machine } = loadedWith({})
  machine.apply({ key: Buffer.from([0, 99]), value: null })
  assert.deepEqual([machine.imageChanged(), machine.unloaded(), machine.transactions.size], [step(), step(), 1])
})

test('a change that breaks an invariant fails an assertion before it is stored', () => {
  // No coordinator stores an open transaction with the fencing epoch, because its abort would have no epoch.
  const fixture = loadedWith({ epoch: EPOCH_MAX + 1, startMs: 1 })
  assert.throws(() => fixture.init(), /out of range/)
  assert.throws(() => fixture.fire('timed out'), /out of range/)
})
