import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import {
  COMMIT_TIMEOUT_MS,
  CoordinatorWorld,
  put,
  recordOf,
  ToyMachine,
  type ToyOperation,
  textOf,
} from '../../testing/coordinator-fixture.ts'
import { PARKED_STEPS_MAX } from './parked-answers.ts'
import { answer, step } from './state-machine.ts'

const random = seededRandom('text')
/** Compression leaves half of it. */
const RANDOM_TEXT = Buffer.from(Array.from({ length: 2000 }, () => random.below(256))).toString('hex')

/** An operation that answers without a record. */
const look: ToyOperation = (machine, ticket) => step({ answers: [answer(ticket, textOf(machine))] })

/** Waits in the machine until the machine is unloaded. */
const wait: ToyOperation = (machine, ticket) => {
  machine.waiting.push(ticket)
  return step()
}

function fail(message: string): never {
  throw new Error(message)
}

test('a step is decided and applied in the turn of its request, and answered when it is durable', async () => {
  const world = await CoordinatorWorld.open()
  world.disk.holdSyncs()
  const asked = world.submit(put(['a', '1'], ['b', '2']))
  assert.deepEqual(world.machine().events, ['loaded at 0', 'decide', 'apply a=1', 'apply b=2'])
  assert.equal(world.partition().logEndOffset, 2, 'one batch')
  await world.settle()
  assert.equal(asked.outcome, 'waiting')
  world.disk.releaseSyncs()
  await world.settle()
  assert.equal(asked.outcome, '', 'the state as it was decided on')
})

test('records that the machine can repeat wait for no sync, and what follows them makes them durable', async () => {
  const world = await CoordinatorWorld.open()
  const repeatable: ToyOperation = (machine, ticket) => ({
    ...put(['a', '1'])(machine, ticket, 0),
    areRecordsRepeatable: true,
  })
  world.disk.holdSyncs()
  const first = world.submit(repeatable)
  await world.settle()
  assert.equal(first.outcome, '', 'answered without a sync')
  const next = world.submit(put(['b', '2']))
  await world.settle()
  assert.equal(next.outcome, 'waiting')
  world.disk.releaseSyncs()
  await world.settle()
  assert.equal(next.outcome, 'a=1')
  world.disk.crash()
  await world.restart()
  assert.equal(textOf(world.machine()), 'a=1 b=2')
})

test('a machine can be read without a wait while everything that it shows is committed', async () => {
  const world = await CoordinatorWorld.open()
  assert.equal(world.coordinator.committedMachine('k'), world.machine())
  world.disk.holdSyncs()
  world.submit(put(['a', '1']))
  await world.settle()
  assert.equal(world.coordinator.committedMachine('k'), null)
  world.disk.releaseSyncs()
  await world.settle()
  assert.equal(world.coordinator.committedMachine('k'), world.machine())
  world.publish({ leader: 2, leaderEpoch: 1 })
  assert.equal(world.coordinator.committedMachine('k'), null, 'not led here')
})

test('a step without records is answered at once while nothing is uncommitted', async () => {
  const world = await CoordinatorWorld.open()
  let given = ''
  const resolve = (reply: string): void => {
    given = reply
  }
  const ticket = { resolve, reject: () => {} }
  void world.coordinator.ask<void>('k', () => step({ answers: [answer(ticket, 'now')] }))
  assert.equal(given, 'now', 'in this turn, without a promise between')
})

test('records of a transaction that has lost its marker do not count with the next one of its producer', async () => {
  const world = await CoordinatorWorld.open()
  const putIn =
    (epoch: number, key: string): ToyOperation =>
    (machine, ticket) => ({
      ...put([key, '1'])(machine, ticket, 0),
      transaction: { producerId: 7, epoch, guard: 'none needed' },
    })
  for (const [epoch, key] of [[0, 'lost'] as const, [1, 'a'] as const]) {
    world.submit(putIn(epoch, key))
    await world.settle()
  }
  const marker = { producerId: 7, epoch: 2, coordinatorEpoch: 0, outcome: 'commit', version: 2 } as const
  await world.time.until(world.coordinator.endTransaction(0, marker))
  assert.equal(textOf(world.machine()), 'a=1')
  await world.restart()
  assert.equal(textOf(world.machine()), 'a=1')
})

test('a reply that shows uncommitted state waits for it', async () => {
  const world = await CoordinatorWorld.open()
  world.disk.holdSyncs()
  const written = world.submit(put(['a', '1']))
  await world.settle()
  const [looked, read] = [world.submit(look), world.read()]
  await world.settle()
  assert.deepEqual(
    [written, looked, read].map(({ outcome }) => outcome),
    ['waiting', 'waiting', 'waiting'],
  )
  world.disk.releaseSyncs()
  await world.settle()
  assert.deepEqual(
    [written, looked, read].map(({ outcome }) => outcome),
    ['', 'a=1', 'a=1'],
  )
})

test('many steps of one turn share one write and one sync, and are answered in order', async () => {
  const world = await CoordinatorWorld.open()
  world.submit(put(['n', 'first']))
  await world.settle()
  const operations = world.disk.operations
  const asked = Array.from({ length: 100 }, (_, index) => world.submit(put(['n', String(index)])))
  await world.settle()
  assert.equal(asked.at(-1)!.outcome, 'n=98')
  assert.ok(world.disk.operations - operations <= 3, `${world.disk.operations - operations} operations`)
})

test('acknowledged records survive a crash, with their timestamps', async () => {
  const world = await CoordinatorWorld.open()
  world.submit(put(['a', '1'], ['gone', 'x']))
  await world.settle()
  world.time.advance(500)
  world.submit(put(['gone', null], ['b', '2']))
  await world.settle()
  const { origins } = world.machine()
  world.disk.crash()
  await world.restart()
  assert.equal(textOf(world.machine()), 'a=1 b=2')
  assert.deepEqual(world.machine().origins, origins)
  assert.deepEqual([origins[0]!.timestampMs + 500, origins[0]!.producerId], [origins[3]!.timestampMs, -1])
})

test('with LogAppendTime live records have the same timestamps as in a replay', async () => {
  const world = await CoordinatorWorld.open({ configs: { 'message.timestamp.type': 'LogAppendTime' } })
  world.submit(put(['a', '1']))
  await world.settle()
  const { origins } = world.machine()
  await world.restart()
  assert.deepEqual(world.machine().origins, origins)
})

test('records are stored in the codec that was asked for', async () => {
  const world = await CoordinatorWorld.open({ codec: 'gzip' })
  world.submit(put(['a', 'x'.repeat(10_000)]))
  await world.settle()
  assert.ok(world.partition().log.bytes < 1000)
  await world.restart()
  assert.equal(textOf(world.machine()).length, 10_002)
})

test('records that are larger than a message may be are compressed, as those of thousands of members', async () => {
  const world = await CoordinatorWorld.open({ configs: { 'max.message.bytes': '1000' } })
  const asked = world.submit(put(['a', 'x'.repeat(10_000)]))
  await world.settle()
  assert.equal(asked.outcome, '')
  await world.restart()
  assert.equal(textOf(world.machine()).length, 10_002)
})

test('a request for a partition that is led elsewhere or still loading gets the right error', async () => {
  const world = new CoordinatorWorld()
  world.start()
  const early = world.submit(look)
  world.publish({ partitions: 2 })
  const loading = world.submit(look, 1)
  assert.deepEqual([world.coordinator.isLoading(1), world.coordinator.isLoading(2)], [true, false])
  await world.loaded()
  assert.deepEqual(world.coordinator.ledPartitions(), [0, 1])
  assert.equal([...world.coordinator.machines()].length, 2)
  world.publish({ partitions: 2, leader: 2, leaderEpoch: 1 })
  const moved = world.submit(look, 1)
  await world.settle()
  assert.deepEqual(
    [early.outcome, loading.outcome, moved.outcome],
    ['NOT_COORDINATOR', 'COORDINATOR_LOAD_IN_PROGRESS', 'NOT_COORDINATOR'],
  )
})

test('a leader whose session expired refuses requests that another broker may handle by now', async () => {
  const world = await CoordinatorWorld.open()
  world.publish({ replicas: [1, 2] })
  const known = world.submit(look)
  world.session.isExpired = true
  const stale = world.submit(look)
  await world.settle()
  assert.deepEqual([known.outcome, stale.outcome], ['', 'NOT_COORDINATOR'])
})

test('a leader without a session answers nothing from memory that another broker may know better', async () => {
  const world = await CoordinatorWorld.open()
  world.publish({ replicas: [1, 2], isr: [1, 2] })
  await world.time.run(10)
  world.session.isLive = false
  const doubtful = world.submit(look)
  await world.time.run(900)
  assert.equal(doubtful.outcome, 'waiting')
  await world.time.run(200)
  assert.equal(doubtful.outcome, 'NOT_COORDINATOR')
  world.session.isLive = true
  const known = world.submit(look)
  await world.settle()
  assert.equal(known.outcome, '')
})

test('refused records are not applied, and the callers get the error', async () => {
  const world = await CoordinatorWorld.open({ configs: { 'max.message.bytes': '1000' } })
  const tooLarge = world.submit(put(['a', RANDOM_TEXT]))
  await world.settle()
  assert.equal(tooLarge.outcome, 'UNKNOWN_SERVER_ERROR')
  assert.deepEqual([world.partition().logEndOffset, textOf(world.machine())], [0, ''])
  const fits = world.submit(put(['a', '1']))
  await world.settle()
  assert.equal(fits.outcome, '', 'the coordinator goes on')
})

test('a machine can decide again after a refusal', async () => {
  const world = await CoordinatorWorld.open({ configs: { 'max.message.bytes': '1000' } })
  const asked = world.submit<string>((_machine, ticket) =>
    step({
      records: [recordOf('a', RANDOM_TEXT)],
      answers: [answer(ticket, 'dropped')],
      timers: [{ key: 'dropped', afterMs: 1, fire: () => fail('A refused step starts no timer') }],
      refused: (error) => step({ records: [recordOf('refused', error)], answers: [answer(ticket, error)] }),
    }),
  )
  await world.time.run(10)
  assert.equal(asked.outcome, 'UNKNOWN_SERVER_ERROR')
  assert.equal(textOf(world.machine()), 'refused=UNKNOWN_SERVER_ERROR')
})

test('an answer that is not committed in time is rejected, and the state can still be committed later', async () => {
  const world = await CoordinatorWorld.open()
  world.disk.holdSyncs()
  const written = world.submit(put(['a', '1']))
  await world.time.run(COMMIT_TIMEOUT_MS - 1)
  assert.equal(written.outcome, 'waiting')
  await world.time.run(1)
  assert.equal(written.outcome, 'COORDINATOR_NOT_AVAILABLE')
  const read = world.read()
  await world.settle()
  assert.equal(read.outcome, 'waiting', 'it shows what may be lost yet')
  world.disk.releaseSyncs()
  await world.settle()
  assert.equal(read.outcome, 'a=1')
  assert.equal(world.time.pendingTimers, 1, 'of the parked answers: the deadline of one that was given')
  await world.time.run(COMMIT_TIMEOUT_MS)
  assert.equal(world.machine().events.includes('unloaded'), false)
})

test('after a pause the process sends the answers whose sync has finished', async () => {
  const world = await CoordinatorWorld.open()
  world.disk.holdSyncs()
  const written = world.submit(put(['a', '1']))
  await world.settle()
  world.time.stall(60_000)
  world.time.advance(0)
  world.disk.releaseSyncs()
  await world.settle()
  assert.equal(written.outcome, '')
})

test('if another broker may have led, waiting requests are rejected and the log is loaded again', async () => {
  const world = await CoordinatorWorld.open()
  world.submit(put(['a', '1']))
  await world.settle()
  world.disk.holdSyncs()
  const [uncommitted, waiting] = [world.submit(put(['a', '2'])), world.submit(wait)]
  world.publish({ leaderEpoch: 2 })
  await world.loaded()
  assert.deepEqual([uncommitted.outcome, waiting.outcome], ['NOT_COORDINATOR', 'NOT_COORDINATOR'])
  assert.equal(world.machines.length, 2)
  assert.deepEqual(world.machine().events, ['apply a=1', 'apply a=2', 'loaded at 0'])
  const read = world.read()
  await world.settle()
  assert.equal(read.outcome, 'waiting', 'nobody is told of what is not committed yet')
  world.disk.releaseSyncs()
  await world.settle()
  assert.equal(read.outcome, 'a=2')
  world.publish({ leaderEpoch: 2 })
  await world.settle()
  assert.equal(world.machines.length, 2, 'the same epoch is the same life')
})

test('if this broker leads in the next epoch too, waiting requests stay and nothing is loaded again', async () => {
  const world = await CoordinatorWorld.open()
  world.disk.holdSyncs()
  const [written, waiting] = [world.submit(put(['a', '1'])), world.submit(wait)]
  world.publish({ leaderEpoch: 1 })
  const later = world.submit(put(['a', '2']))
  await world.settle()
  assert.deepEqual([written.outcome, waiting.outcome, later.outcome], ['waiting', 'waiting', 'waiting'])
  world.disk.releaseSyncs()
  await world.settle()
  assert.deepEqual([written.outcome, waiting.outcome, later.outcome], ['', 'waiting', 'a=1'])
  assert.equal(world.machines.length, 1)
  world.publish({ leader: 2, leaderEpoch: 2 })
  await world.settle()
  assert.equal(waiting.outcome, 'NOT_COORDINATOR')
})

test('a partition that is led elsewhere is unloaded, and loaded when it comes back', async () => {
  const world = await CoordinatorWorld.open()
  world.submit(put(['a', '1']))
  await world.settle()
  const waiting = world.submit(wait)
  world.publish({ leader: -1, leaderEpoch: 1 })
  const away = world.submit(look)
  await world.settle()
  assert.deepEqual([waiting.outcome, away.outcome], ['NOT_COORDINATOR', 'NOT_COORDINATOR'])
  assert.equal(world.machine().events.at(-1), 'unloaded')
  world.publish({ leaderEpoch: 2 })
  await world.loaded()
  assert.equal(world.machines.length, 2)
  assert.equal(textOf(world.machine()), 'a=1')
})

test('a topic that was deleted and created again starts empty', async () => {
  const world = await CoordinatorWorld.open()
  world.submit(put(['a', '1']))
  await world.settle()
  world.publish(null)
  assert.deepEqual(world.coordinator.ledPartitions(), [])
  world.publish({ id: 'B' })
  await world.time.until(world.partitions.opened())
  await world.loaded()
  world.publish({ id: 'C' })
  await world.time.until(world.partitions.opened())
  await world.loaded()
  assert.deepEqual(
    world.machines.map(({ machine }) => textOf(machine)),
    ['a=1', '', ''],
  )
})

test('timers of an earlier tenure do not fire', async () => {
  const world = await CoordinatorWorld.open()
  const startTimer = (key: string, afterMs: number): ToyOperation => {
    const fire = () => step({ records: [recordOf(key, 'fired')] })
    return (_machine, ticket) => step({ timers: [{ key, afterMs, fire }], answers: [answer(ticket, 'started')] })
  }
  world.submit(startTimer('a', 100))
  world.submit(startTimer('b', 100))
  world.submit(startTimer('b', 300))
  world.submit(startTimer('c', 100))
  world.submit(() => step({ cancelled: ['c', 'unknown'] }))
  await world.time.run(200)
  assert.equal(textOf(world.machine()), 'a=fired')
  world.publish({ leaderEpoch: 2 })
  await world.loaded()
  await world.time.run(1000)
  assert.equal(textOf(world.machine()), 'a=fired')
})

test('background work runs between turns, and newer work replaces older work with the same key', async () => {
  const world = await CoordinatorWorld.open()
  const ran: string[] = []
  const work = (name: string, jobs: number): ToyOperation => {
    function* run() {
      for (let piece = 0; piece < jobs; piece++) {
        ran.push(name)
        yield
      }
      return () => step({ records: [recordOf(name, 'done')] })
    }
    return (_machine, ticket) => step({ work: [{ key: 'work', run }], answers: [answer(ticket, 'begun')] })
  }
  world.submit(work('older', 3))
  assert.equal(ran.length, 0, 'not in the turn of the request')
  world.submit(work('newer', 3))
  await world.settle()
  assert.deepEqual(ran, ['newer', 'newer', 'newer'])
  assert.equal(textOf(world.machine()), 'newer=done')
  world.submit(work('lost', 3))
  world.publish({ leaderEpoch: 2 })
  await world.loaded()
  assert.equal(textOf(world.machine()), 'newer=done')
  assert.equal(ran.includes('lost'), false)
})

test('an error in a machine fails one request, and the machine is loaded again from the log', async () => {
  const world = await CoordinatorWorld.open()
  world.submit(put(['a', '1']))
  await world.settle()
  const waiting = world.submit(wait)
  const broken = world.submit((machine) => {
    machine.values.set('half', 'done')
    return fail('a bug')
  })
  const meanwhile = world.submit(look)
  await world.settle()
  assert.deepEqual(
    [broken.outcome, waiting.outcome, meanwhile.outcome],
    ['UNKNOWN_SERVER_ERROR', 'NOT_COORDINATOR', 'COORDINATOR_LOAD_IN_PROGRESS'],
  )
  assert.deepEqual(world.errors(), [
    'Error in a coordinator partition: it is loaded again, unless it fails at once. Please report this error',
  ])
  await world.time.run(1000)
  await world.loaded()
  const after = world.read()
  await world.settle()
  assert.equal(after.outcome, 'a=1')
})

test('an error in a timer, in background work or in a new image also reloads the machine', async () => {
  const bugs: ((world: CoordinatorWorld) => void)[] = [
    (world) => void world.submit(() => step({ timers: [{ key: 't', afterMs: 1, fire: () => fail('a bug') }] })),
    (world) => void world.submit(() => step({ work: [{ key: 'w', run: () => failingWork() }] })),
    (world) => {
      world.machine().onImage = () => fail('a bug')
      world.publish()
    },
  ]
  for (const bug of bugs) {
    const world = await CoordinatorWorld.open()
    bug(world)
    await world.time.run(10)
    assert.ok(world.coordinator.isLoading(0))
    await world.time.run(1000)
    await world.loaded()
    assert.equal(world.machines.length, 2)
  }
})

function* failingWork(): Generator<void, never> {
  yield
  return fail('a bug')
}

test('a record that cannot be applied is not acknowledged, and the partition is refused until it can be loaded', async () => {
  const makeMachine = () => new ToyMachine({ onApply: (key) => void (key === 'poison' && fail('a bug')) })
  const world = await CoordinatorWorld.open({ makeMachine })
  const poisoned = world.submit(put(['poison', '1']))
  await world.settle()
  assert.equal(poisoned.outcome, 'UNKNOWN_SERVER_ERROR')
  await world.time.run(1000)
  await world.settle()
  const later = world.submit(look)
  await world.settle()
  assert.equal(later.outcome, 'NOT_COORDINATOR')
  assert.deepEqual(world.errors(), [
    'Error in a coordinator partition: it is loaded again, unless it fails at once. Please report this error',
    'Cannot load a coordinator partition, so its groups or transactions stand still: look at the disk, or let another replica lead it',
  ])
  await world.time.run(60_000)
  assert.equal(world.machines.length, 2, 'what fails in replay would fail again')
})

test('a machine that fails at its start is not loaded again and again', async () => {
  const makeMachine = () => new ToyMachine({ onLoaded: () => fail('a bug') })
  const world = await CoordinatorWorld.open({ makeMachine })
  await world.time.run(60_000)
  const asked = world.submit(look)
  await world.settle()
  assert.deepEqual([asked.outcome, world.machines.length], ['NOT_COORDINATOR', 1])
})

test('a machine that repeats refused records without end is unloaded', async () => {
  const world = await CoordinatorWorld.open({ configs: { 'max.message.bytes': '1000' } })
  let refusals = 0
  const asked = world.submit<string>((_machine, ticket) => {
    const insist = () => {
      refusals++
      return step({ records: [recordOf('a', RANDOM_TEXT)], answers: [answer(ticket, 'done')], refused: insist })
    }
    return insist()
  })
  await world.settle()
  assert.deepEqual([asked.outcome, world.coordinator.isLoading(0)], ['UNKNOWN_SERVER_ERROR', true])
  assert.ok(refusals < 10)
})

test('an error during unloading does not affect other waiting requests', async () => {
  const world = await CoordinatorWorld.open()
  world.machine().unloaded = () => fail('a bug')
  world.disk.holdSyncs()
  const written = world.submit(put(['a', '1']))
  world.publish({ leader: -1, leaderEpoch: 1 })
  await world.settle()
  assert.equal(written.outcome, 'NOT_COORDINATOR')
  assert.deepEqual(world.errors(), [
    'Error while a coordinator partition was unloaded: its clients ask again. Please report this error',
  ])
})

test('the number of waiting answers is bounded while nothing is committed', async () => {
  const world = await CoordinatorWorld.open()
  world.disk.holdSyncs()
  world.submit(put(['a', '1']))
  const looks = Array.from({ length: PARKED_STEPS_MAX }, () => world.submit(look))
  await world.settle()
  assert.deepEqual(
    looks.slice(-2).map(({ outcome }) => outcome),
    ['waiting', 'COORDINATOR_NOT_AVAILABLE'],
  )
  world.disk.releaseSyncs()
  const after = world.submit(look)
  await world.settle()
  assert.deepEqual([looks.at(-2)!.outcome, after.outcome], ['a=1', 'COORDINATOR_NOT_AVAILABLE'])
  const later = world.submit(look)
  await world.settle()
  assert.equal(later.outcome, 'a=1')
})

test('while too many answers wait, a request still keeps its member alive, and is answered if it needs no commit', async () => {
  const world = await CoordinatorWorld.open()
  world.disk.holdSyncs()
  world.submit(put(['a', '1']))
  for (let waiting = 0; waiting < PARKED_STEPS_MAX; waiting++) world.submit(look)
  const alive = world.submit<string>((_machine, ticket) =>
    step({ answers: [answer(ticket, 'alive')], requiredHighWatermark: 0 }),
  )
  const { logEndOffset } = world.partition()
  const refused: string[] = []
  const written = world.submit<string>((_machine, ticket) => {
    const onRefusal = (error: string): ReturnType<typeof step> => {
      refused.push(error)
      return step({ answers: [answer(ticket, 'refused')], requiredHighWatermark: 0 })
    }
    return step({ records: [recordOf('a', '2')], answers: [answer(ticket, 'written')], refused: onRefusal })
  })
  await world.settle()
  assert.deepEqual([alive.outcome, written.outcome, refused], ['alive', 'refused', ['COORDINATOR_NOT_AVAILABLE']])
  assert.equal(world.partition().logEndOffset, logEndOffset)
})

test('after dispose every request is answered and no timer is left', async () => {
  const world = await CoordinatorWorld.open()
  world.disk.holdSyncs()
  const startTimer: ToyOperation = (_machine, ticket) =>
    step({ timers: [{ key: 't', afterMs: 100_000, fire: () => step() }], answers: [answer(ticket, 'started')] })
  const asked = [world.submit(wait), world.submit(put(['a', '1'])), world.read(), world.submit(startTimer)]
  const disposed = world.coordinator[Symbol.asyncDispose]()
  const late = world.submit(look)
  await world.settle()
  await disposed
  assert.deepEqual(
    asked.map(({ outcome }) => outcome),
    Array(4).fill('NOT_COORDINATOR'),
  )
  assert.equal(late.outcome, 'COORDINATOR_NOT_AVAILABLE')
  world.publish({ leaderEpoch: 9 })
  assert.deepEqual(world.coordinator.ledPartitions(), [])
  world.disk.releaseSyncs()
  await world.stop()
  assert.equal(world.partitions.closedWhole, true)
  assert.equal(world.time.pendingTimers, 0)
})
