import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import {
  COMMIT_TIMEOUT_MS,
  CoordinatorFixture,
  put,
  recordOf,
  ToyMachine,
  type ToyOperation,
  textOf,
} from '../../testing/coordinator-fixture.ts'
import { PARKED_STEPS_MAX } from './parked-responses.ts'
import { respond, step } from './state-machine.ts'

const random = seededRandom('text')
/** This value compresses to about half its size. */
const RANDOM_TEXT = Buffer.from(Array.from({ length: 2000 }, () => random.below(256))).toString('hex')

/** An operation that responds without writing a record. */
const readOnly: ToyOperation = (machine, ticket) => step({ responses: [respond(ticket, textOf(machine))] })

/** An operation that stays pending until the state machine is unloaded. */
const wait: ToyOperation = (machine, ticket) => {
  machine.waiting.push(ticket)
  return step()
}

function fail(message: string): never {
  throw new Error(message)
}

test('applies a request in the event loop turn of its arrival, and responds once its records are durable', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.disk.holdSyncs()
  const pending = fixture.submit(put(['a', '1'], ['b', '2']))
  assert.deepEqual(fixture.machine().events, ['loaded at 0', 'decide', 'apply a=1', 'apply b=2'])
  assert.equal(fixture.partition().logEndOffset, 2, 'one batch')
  await fixture.settle()
  assert.equal(pending.outcome, 'waiting')
  fixture.disk.releaseSyncs()
  await fixture.settle()
  assert.equal(pending.outcome, '', 'the response reflects the state at the time the request was handled')
})

test('records that do not require durability are acknowledged without an fsync, and are flushed with later records', async () => {
  const fixture = await CoordinatorFixture.open()
  const repeatable: ToyOperation = (machine, ticket) => ({
    ...put(['a', '1'])(machine, ticket, 0),
    areRecordsRepeatable: true,
  })
  fixture.disk.holdSyncs()
  const first = fixture.submit(repeatable)
  await fixture.settle()
  assert.equal(first.outcome, '', 'the response is sent without an fsync')
  const next = fixture.submit(put(['b', '2']))
  await fixture.settle()
  assert.equal(next.outcome, 'waiting')
  fixture.disk.releaseSyncs()
  await fixture.settle()
  assert.equal(next.outcome, 'a=1')
  fixture.disk.crash()
  await fixture.restart()
  assert.equal(textOf(fixture.machine()), 'a=1 b=2')
})

test('a state machine can be read synchronously if its whole state is committed', async () => {
  const fixture = await CoordinatorFixture.open()
  assert.equal(fixture.coordinator.committedMachine('k'), fixture.machine())
  fixture.disk.holdSyncs()
  fixture.submit(put(['a', '1']))
  await fixture.settle()
  assert.equal(fixture.coordinator.committedMachine('k'), null)
  fixture.disk.releaseSyncs()
  await fixture.settle()
  assert.equal(fixture.coordinator.committedMachine('k'), fixture.machine())
  fixture.publish({ leader: 2, leaderEpoch: 1 })
  assert.equal(fixture.coordinator.committedMachine('k'), null, 'this broker is not the leader')
})

test('a read-only request completes immediately if the whole log is committed', async () => {
  const fixture = await CoordinatorFixture.open()
  let given = ''
  const resolve = (reply: string): void => {
    given = reply
  }
  const ticket = { resolve, reject: () => {} }
  void fixture.coordinator.submit<void>('k', () => step({ responses: [respond(ticket, 'now')] }))
  assert.equal(given, 'now', 'the response is sent synchronously')
})

test('records of a transaction whose marker was lost are not committed by the producer’s next transaction', async () => {
  const fixture = await CoordinatorFixture.open()
  const putIn =
    (epoch: number, key: string): ToyOperation =>
    (machine, ticket) => ({
      ...put([key, '1'])(machine, ticket, 0),
      transaction: { producerId: 7, epoch, guard: 'none needed' },
    })
  for (const [epoch, key] of [[0, 'lost'] as const, [1, 'a'] as const]) {
    fixture.submit(putIn(epoch, key))
    await fixture.settle()
  }
  const marker = { producerId: 7, epoch: 2, coordinatorEpoch: 0, outcome: 'commit', version: 2 } as const
  await fixture.time.until(fixture.coordinator.endTransaction(0, marker))
  assert.equal(textOf(fixture.machine()), 'a=1')
  await fixture.restart()
  assert.equal(textOf(fixture.machine()), 'a=1')
})

test('a response that reflects uncommitted state waits for the commit', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.disk.holdSyncs()
  const written = fixture.submit(put(['a', '1']))
  await fixture.settle()
  const [queried, read] = [fixture.submit(readOnly), fixture.read()]
  await fixture.settle()
  assert.deepEqual(
    [written, queried, read].map(({ outcome }) => outcome),
    ['waiting', 'waiting', 'waiting'],
  )
  fixture.disk.releaseSyncs()
  await fixture.settle()
  assert.deepEqual(
    [written, queried, read].map(({ outcome }) => outcome),
    ['', 'a=1', 'a=1'],
  )
})

test('requests in one event loop turn share one write and one fsync, and receive their responses in order', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.submit(put(['n', 'first']))
  await fixture.settle()
  const operations = fixture.disk.operations
  const pending = Array.from({ length: 100 }, (_, index) => fixture.submit(put(['n', String(index)])))
  await fixture.settle()
  assert.equal(pending.at(-1)!.outcome, 'n=98')
  assert.ok(fixture.disk.operations - operations <= 3, `${fixture.disk.operations - operations} operations`)
})

test('acknowledged records survive a crash, with their timestamps', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.submit(put(['a', '1'], ['gone', 'x']))
  await fixture.settle()
  fixture.time.advance(500)
  fixture.submit(put(['gone', null], ['b', '2']))
  await fixture.settle()
  const { origins } = fixture.machine()
  fixture.disk.crash()
  await fixture.restart()
  assert.equal(textOf(fixture.machine()), 'a=1 b=2')
  assert.deepEqual(fixture.machine().origins, origins)
  assert.deepEqual([origins[0]!.timestampMs + 500, origins[0]!.producerId], [origins[3]!.timestampMs, -1])
})

test('with LogAppendTime, replayed records have their original timestamps', async () => {
  const fixture = await CoordinatorFixture.open({ configs: { 'message.timestamp.type': 'LogAppendTime' } })
  fixture.submit(put(['a', '1']))
  await fixture.settle()
  const { origins } = fixture.machine()
  await fixture.restart()
  assert.deepEqual(fixture.machine().origins, origins)
})

test('records are stored with the configured codec', async () => {
  const fixture = await CoordinatorFixture.open({ codec: 'gzip' })
  fixture.submit(put(['a', 'x'.repeat(10_000)]))
  await fixture.settle()
  assert.ok(fixture.partition().log.bytes < 1000)
  await fixture.restart()
  assert.equal(textOf(fixture.machine()).length, 10_002)
})

test('compresses a batch that would exceed the maximum message size, such as one with thousands of members', async () => {
  const fixture = await CoordinatorFixture.open({ configs: { 'max.message.bytes': '1000' } })
  const pending = fixture.submit(put(['a', 'x'.repeat(10_000)]))
  await fixture.settle()
  assert.equal(pending.outcome, '')
  await fixture.restart()
  assert.equal(textOf(fixture.machine()).length, 10_002)
})

test('returns NOT_COORDINATOR if another broker leads the partition, and COORDINATOR_LOAD_IN_PROGRESS while it is loading', async () => {
  const fixture = new CoordinatorFixture()
  fixture.start()
  const early = fixture.submit(readOnly)
  fixture.publish({ partitions: 2 })
  const loading = fixture.submit(readOnly, 1)
  assert.deepEqual([fixture.coordinator.isLoading(1), fixture.coordinator.isLoading(2)], [true, false])
  await fixture.loaded()
  assert.deepEqual(fixture.coordinator.ledPartitions(), [0, 1])
  assert.equal([...fixture.coordinator.machines()].length, 2)
  fixture.publish({ partitions: 2, leader: 2, leaderEpoch: 1 })
  const moved = fixture.submit(readOnly, 1)
  await fixture.settle()
  assert.deepEqual(
    [early.outcome, loading.outcome, moved.outcome],
    ['NOT_COORDINATOR', 'COORDINATOR_LOAD_IN_PROGRESS', 'NOT_COORDINATOR'],
  )
})

test('a leader whose broker session has expired rejects requests, because the coordinator may have moved', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.publish({ replicas: [1, 2] })
  const known = fixture.submit(readOnly)
  fixture.session.isExpired = true
  const stale = fixture.submit(readOnly)
  await fixture.settle()
  assert.deepEqual([known.outcome, stale.outcome], ['', 'NOT_COORDINATOR'])
})

test('a leader without a broker session does not serve possibly stale in-memory state', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.publish({ replicas: [1, 2], isr: [1, 2] })
  await fixture.time.run(10)
  fixture.session.isLive = false
  fixture.imageFreshness.currentAtMs = Number.NEGATIVE_INFINITY
  const doubtful = fixture.submit(readOnly)
  await fixture.time.run(900)
  assert.equal(doubtful.outcome, 'waiting')
  await fixture.time.run(200)
  assert.equal(doubtful.outcome, 'NOT_COORDINATOR')
  fixture.session.isLive = true
  const known = fixture.submit(readOnly)
  await fixture.settle()
  assert.equal(known.outcome, '')
})

test('readLatest needs a confirmation of leadership even if the broker session is live', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.publish({ replicas: [1, 2], isr: [1, 2] })
  await fixture.time.run(10)
  fixture.imageFreshness.currentAtMs = Number.NEGATIVE_INFINITY
  const unconfirmed = fixture.read(0, 'readLatest')
  await fixture.time.run(1_100)
  assert.equal(unconfirmed.outcome, 'NOT_COORDINATOR')
  const confirmed = fixture.read(0, 'readLatest')
  fixture.imageFreshness.currentAtMs = fixture.time.monotonicMs()
  await fixture.time.run(20)
  assert.equal(confirmed.outcome, '')
})

test('records that the log rejects are not applied, and the callers receive the error', async () => {
  const fixture = await CoordinatorFixture.open({ configs: { 'max.message.bytes': '1000' } })
  const tooLarge = fixture.submit(put(['a', RANDOM_TEXT]))
  await fixture.settle()
  assert.equal(tooLarge.outcome, 'UNKNOWN_SERVER_ERROR')
  assert.deepEqual([fixture.partition().logEndOffset, textOf(fixture.machine())], [0, ''])
  const fits = fixture.submit(put(['a', '1']))
  await fixture.settle()
  assert.equal(fits.outcome, '', 'the coordinator still accepts requests')
})

test('executes the state machine’s fallback step if the log rejects the records of a step', async () => {
  const fixture = await CoordinatorFixture.open({ configs: { 'max.message.bytes': '1000' } })
  const pending = fixture.submit<string>((_machine, ticket) =>
    step({
      records: [recordOf('a', RANDOM_TEXT)],
      responses: [respond(ticket, 'dropped')],
      timers: [{ key: 'dropped', afterMs: 1, fire: () => fail('A rejected step starts no timer') }],
      rejected: (error) => step({ records: [recordOf('rejected', error)], responses: [respond(ticket, error)] }),
    }),
  )
  await fixture.time.run(10)
  assert.equal(pending.outcome, 'UNKNOWN_SERVER_ERROR')
  assert.equal(textOf(fixture.machine()), 'rejected=UNKNOWN_SERVER_ERROR')
})

test('a request fails if its records are not committed in time, although they may still be committed later', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.disk.holdSyncs()
  const written = fixture.submit(put(['a', '1']))
  await fixture.time.run(COMMIT_TIMEOUT_MS - 1)
  assert.equal(written.outcome, 'waiting')
  await fixture.time.run(1)
  assert.equal(written.outcome, 'COORDINATOR_NOT_AVAILABLE')
  const read = fixture.read()
  await fixture.settle()
  assert.equal(read.outcome, 'waiting', 'the read reflects state that may still be lost')
  fixture.disk.releaseSyncs()
  await fixture.settle()
  assert.equal(read.outcome, 'a=1')
  assert.equal(
    fixture.time.pendingTimers,
    1,
    'only the timeout timer remains, although the parked response was already sent',
  )
  await fixture.time.run(COMMIT_TIMEOUT_MS)
  assert.equal(fixture.machine().events.includes('unloaded'), false)
})

test('after a process pause, requests whose fsync has completed succeed instead of timing out', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.disk.holdSyncs()
  const written = fixture.submit(put(['a', '1']))
  await fixture.settle()
  fixture.time.stall(60_000)
  fixture.time.advance(0)
  fixture.disk.releaseSyncs()
  await fixture.settle()
  assert.equal(written.outcome, '')
})

test('fails pending requests and reloads the log if another broker may have led the partition in the meantime', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.submit(put(['a', '1']))
  await fixture.settle()
  fixture.disk.holdSyncs()
  const [uncommitted, waiting] = [fixture.submit(put(['a', '2'])), fixture.submit(wait)]
  fixture.publish({ leaderEpoch: 2 })
  await fixture.loaded()
  assert.deepEqual([uncommitted.outcome, waiting.outcome], ['NOT_COORDINATOR', 'NOT_COORDINATOR'])
  assert.equal(fixture.machines.length, 2)
  assert.deepEqual(fixture.machine().events, ['apply a=1', 'apply a=2', 'loaded at 0'])
  const read = fixture.read()
  await fixture.settle()
  assert.equal(read.outcome, 'waiting', 'uncommitted state is not exposed')
  fixture.disk.releaseSyncs()
  await fixture.settle()
  assert.equal(read.outcome, 'a=2')
  fixture.publish({ leaderEpoch: 2 })
  await fixture.settle()
  assert.equal(fixture.machines.length, 2, 'the partition is not reloaded within the same leader epoch')
})

test('retains pending requests and loaded state if the broker is re-elected in the next leader epoch', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.disk.holdSyncs()
  const [written, waiting] = [fixture.submit(put(['a', '1'])), fixture.submit(wait)]
  fixture.publish({ leaderEpoch: 1 })
  const later = fixture.submit(put(['a', '2']))
  await fixture.settle()
  assert.deepEqual([written.outcome, waiting.outcome, later.outcome], ['waiting', 'waiting', 'waiting'])
  fixture.disk.releaseSyncs()
  await fixture.settle()
  assert.deepEqual([written.outcome, waiting.outcome, later.outcome], ['', 'waiting', 'a=1'])
  assert.equal(fixture.machines.length, 1)
  fixture.publish({ leader: 2, leaderEpoch: 2 })
  await fixture.settle()
  assert.equal(waiting.outcome, 'NOT_COORDINATOR')
})

test('a partition is unloaded when the broker loses leadership, and reloaded when the broker regains leadership', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.submit(put(['a', '1']))
  await fixture.settle()
  const waiting = fixture.submit(wait)
  fixture.publish({ leader: -1, leaderEpoch: 1 })
  const misrouted = fixture.submit(readOnly)
  await fixture.settle()
  assert.deepEqual([waiting.outcome, misrouted.outcome], ['NOT_COORDINATOR', 'NOT_COORDINATOR'])
  assert.equal(fixture.machine().events.at(-1), 'unloaded')
  fixture.publish({ leaderEpoch: 2 })
  await fixture.loaded()
  assert.equal(fixture.machines.length, 2)
  assert.equal(textOf(fixture.machine()), 'a=1')
})

test('the state is empty after the internal topic is deleted and recreated', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.submit(put(['a', '1']))
  await fixture.settle()
  fixture.publish(null)
  assert.deepEqual(fixture.coordinator.ledPartitions(), [])
  fixture.publish({ id: 'B' })
  await fixture.time.until(fixture.partitions.opened())
  await fixture.loaded()
  fixture.publish({ id: 'C' })
  await fixture.time.until(fixture.partitions.opened())
  await fixture.loaded()
  assert.deepEqual(
    fixture.machines.map(({ machine }) => textOf(machine)),
    ['a=1', '', ''],
  )
})

test('timers set before a loss of leadership do not fire', async () => {
  const fixture = await CoordinatorFixture.open()
  const startTimer = (key: string, afterMs: number): ToyOperation => {
    const fire = () => step({ records: [recordOf(key, 'fired')] })
    return (_machine, ticket) => step({ timers: [{ key, afterMs, fire }], responses: [respond(ticket, 'started')] })
  }
  fixture.submit(startTimer('a', 100))
  fixture.submit(startTimer('b', 100))
  fixture.submit(startTimer('b', 300))
  fixture.submit(startTimer('c', 100))
  fixture.submit(() => step({ cancelled: ['c', 'unknown'] }))
  await fixture.time.run(200)
  assert.equal(textOf(fixture.machine()), 'a=fired')
  fixture.publish({ leaderEpoch: 2 })
  await fixture.loaded()
  await fixture.time.run(1000)
  assert.equal(textOf(fixture.machine()), 'a=fired')
})

test('background work runs between event loop turns, and newer work replaces older work with the same key', async () => {
  const fixture = await CoordinatorFixture.open()
  const ran: string[] = []
  const work = (name: string, jobs: number): ToyOperation => {
    function* run() {
      for (let piece = 0; piece < jobs; piece++) {
        ran.push(name)
        yield
      }
      return () => step({ records: [recordOf(name, 'done')] })
    }
    return (_machine, ticket) => step({ work: [{ key: 'work', run }], responses: [respond(ticket, 'begun')] })
  }
  fixture.submit(work('older', 3))
  assert.equal(ran.length, 0, 'the work does not run in the event loop turn of the request')
  fixture.submit(work('newer', 3))
  await fixture.settle()
  assert.deepEqual(ran, ['newer', 'newer', 'newer'])
  assert.equal(textOf(fixture.machine()), 'newer=done')
  fixture.submit(work('lost', 3))
  fixture.publish({ leaderEpoch: 2 })
  await fixture.loaded()
  assert.equal(textOf(fixture.machine()), 'newer=done')
  assert.equal(ran.includes('lost'), false)
})

test('an exception in a state machine fails only that request, and the state machine is reloaded from the log', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.submit(put(['a', '1']))
  await fixture.settle()
  const waiting = fixture.submit(wait)
  const broken = fixture.submit((machine) => {
    machine.values.set('half', 'done')
    return fail('a bug')
  })
  const meanwhile = fixture.submit(readOnly)
  await fixture.settle()
  assert.deepEqual(
    [broken.outcome, waiting.outcome, meanwhile.outcome],
    ['UNKNOWN_SERVER_ERROR', 'NOT_COORDINATOR', 'COORDINATOR_LOAD_IN_PROGRESS'],
  )
  assert.deepEqual(fixture.errors(), [
    'Unexpected error in a coordinator partition; the partition will be reloaded unless it was loaded recently. Please report this error',
  ])
  await fixture.time.run(1000)
  await fixture.loaded()
  const after = fixture.read()
  await fixture.settle()
  assert.equal(after.outcome, 'a=1')
})

test('an exception in a timer, in background work or while applying a new image reloads the state machine', async () => {
  const bugs: ((fixture: CoordinatorFixture) => void)[] = [
    (fixture) => void fixture.submit(() => step({ timers: [{ key: 't', afterMs: 1, fire: () => fail('a bug') }] })),
    (fixture) => void fixture.submit(() => step({ work: [{ key: 'w', run: () => failingWork() }] })),
    (fixture) => {
      fixture.machine().onImage = () => fail('a bug')
      fixture.publish()
    },
  ]
  for (const bug of bugs) {
    const fixture = await CoordinatorFixture.open()
    bug(fixture)
    await fixture.time.run(10)
    assert.ok(fixture.coordinator.isLoading(0))
    await fixture.time.run(1000)
    await fixture.loaded()
    assert.equal(fixture.machines.length, 2)
  }
})

function* failingWork(): Generator<void, never> {
  yield
  return fail('a bug')
}

test('a record that fails to apply is not acknowledged, and requests are rejected until the partition reloads', async () => {
  const makeMachine = () => new ToyMachine({ onApply: (key) => void (key === 'poison' && fail('a bug')) })
  const fixture = await CoordinatorFixture.open({ makeMachine })
  const poisoned = fixture.submit(put(['poison', '1']))
  await fixture.settle()
  assert.equal(poisoned.outcome, 'UNKNOWN_SERVER_ERROR')
  await fixture.time.run(1000)
  await fixture.settle()
  const later = fixture.submit(readOnly)
  await fixture.settle()
  assert.equal(later.outcome, 'NOT_COORDINATOR')
  assert.deepEqual(fixture.errors(), [
    'Unexpected error in a coordinator partition; the partition will be reloaded unless it was loaded recently. Please report this error',
    'Failed to load a coordinator partition; its groups or transactions are unavailable. Check the disk, or move leadership to another replica',
  ])
  await fixture.time.run(60_000)
  assert.equal(fixture.machines.length, 2, 'a failed replay is not retried')
})

test('a state machine that throws right after loading is not reloaded in a loop', async () => {
  const makeMachine = () => new ToyMachine({ onLoaded: () => fail('a bug') })
  const fixture = await CoordinatorFixture.open({ makeMachine })
  await fixture.time.run(60_000)
  const pending = fixture.submit(readOnly)
  await fixture.settle()
  assert.deepEqual([pending.outcome, fixture.machines.length], ['NOT_COORDINATOR', 1])
})

test('unloads a state machine that endlessly retries rejected records', async () => {
  const fixture = await CoordinatorFixture.open({ configs: { 'max.message.bytes': '1000' } })
  let rejections = 0
  const pending = fixture.submit<string>((_machine, ticket) => {
    const tryAgain = () => {
      rejections++
      return step({ records: [recordOf('a', RANDOM_TEXT)], responses: [respond(ticket, 'done')], rejected: tryAgain })
    }
    return tryAgain()
  })
  await fixture.settle()
  assert.deepEqual([pending.outcome, fixture.coordinator.isLoading(0)], ['UNKNOWN_SERVER_ERROR', true])
  assert.ok(rejections < 10)
})

test('an error during unloading does not affect other pending requests', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.machine().unloaded = () => fail('a bug')
  fixture.disk.holdSyncs()
  const written = fixture.submit(put(['a', '1']))
  fixture.publish({ leader: -1, leaderEpoch: 1 })
  await fixture.settle()
  assert.equal(written.outcome, 'NOT_COORDINATOR')
  assert.deepEqual(fixture.errors(), [
    'Unexpected error while unloading a coordinator partition; its clients will retry. Please report this error',
  ])
})

test('the number of parked responses is bounded while nothing is committed', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.disk.holdSyncs()
  fixture.submit(put(['a', '1']))
  const reads = Array.from({ length: PARKED_STEPS_MAX }, () => fixture.submit(readOnly))
  await fixture.settle()
  assert.deepEqual(
    reads.slice(-2).map(({ outcome }) => outcome),
    ['waiting', 'COORDINATOR_NOT_AVAILABLE'],
  )
  fixture.disk.releaseSyncs()
  const after = fixture.submit(readOnly)
  await fixture.settle()
  assert.deepEqual([reads.at(-2)!.outcome, after.outcome], ['a=1', 'COORDINATOR_NOT_AVAILABLE'])
  const later = fixture.submit(readOnly)
  await fixture.settle()
  assert.equal(later.outcome, 'a=1')
})

test('at the limit on parked responses, a request that needs no commit succeeds, and a request that writes records is rejected', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.disk.holdSyncs()
  fixture.submit(put(['a', '1']))
  for (let waiting = 0; waiting < PARKED_STEPS_MAX; waiting++) fixture.submit(readOnly)
  const alive = fixture.submit<string>((_machine, ticket) =>
    step({ responses: [respond(ticket, 'alive')], requiredHighWatermark: 0 }),
  )
  const { logEndOffset } = fixture.partition()
  const rejected: string[] = []
  const written = fixture.submit<string>((_machine, ticket) => {
    const onRejection = (error: string): ReturnType<typeof step> => {
      rejected.push(error)
      return step({ responses: [respond(ticket, 'rejected')], requiredHighWatermark: 0 })
    }
    return step({ records: [recordOf('a', '2')], responses: [respond(ticket, 'written')], rejected: onRejection })
  })
  await fixture.settle()
  assert.deepEqual([alive.outcome, written.outcome, rejected], ['alive', 'rejected', ['COORDINATOR_NOT_AVAILABLE']])
  assert.equal(fixture.partition().logEndOffset, logEndOffset)
})

test('disposing the coordinator completes every request and cancels every timer', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.disk.holdSyncs()
  const startTimer: ToyOperation = (_machine, ticket) =>
    step({ timers: [{ key: 't', afterMs: 100_000, fire: () => step() }], responses: [respond(ticket, 'started')] })
  const pending = [fixture.submit(wait), fixture.submit(put(['a', '1'])), fixture.read(), fixture.submit(startTimer)]
  const disposed = fixture.coordinator[Symbol.asyncDispose]()
  const overflow = fixture.submit(readOnly)
  await fixture.settle()
  await disposed
  assert.deepEqual(
    pending.map(({ outcome }) => outcome),
    Array(4).fill('NOT_COORDINATOR'),
  )
  assert.equal(overflow.outcome, 'COORDINATOR_NOT_AVAILABLE')
  fixture.publish({ leaderEpoch: 9 })
  assert.deepEqual(fixture.coordinator.ledPartitions(), [])
  fixture.disk.releaseSyncs()
  await fixture.stop()
  assert.equal(fixture.partitions.closedCleanly, true)
  assert.equal(fixture.time.pendingTimers, 0)
})

test('the responses that wait for a commit are counted against both limits', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.disk.holdSyncs()
  for (const key of ['a', 'b']) fixture.submit(put([key, '1']))
  await fixture.settle()
  assert.deepEqual(
    fixture.coordinator.limits().map(({ used }) => used),
    [2, 2],
  )
})
