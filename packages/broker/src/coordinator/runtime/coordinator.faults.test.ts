/** What becomes of a coordinator whose log fails, and comes back. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  COMMIT_TIMEOUT_MS,
  CoordinatorWorld,
  put,
  recordOf,
  ToyMachine,
  type ToyOperation,
  textOf,
} from '../../testing/coordinator-fixture.ts'
import { answer, step } from './state-machine.ts'

/** An operation that answers without a record. */
const look: ToyOperation = (machine, ticket) => step({ answers: [answer(ticket, textOf(machine))] })

/** Waits in the machine until the machine is unloaded. */
const wait: ToyOperation = (machine, ticket) => {
  machine.waiting.push(ticket)
  return step()
}

test('if the log fails, the coordinator stops: waiting requests get NOT_COORDINATOR', async () => {
  const world = await CoordinatorWorld.open()
  const waiting = world.submit(wait)
  world.disk.failNext({ operation: 'sync', code: 'EIO' })
  const [written, read] = [world.submit(put(['a', '1'])), world.read()]
  await world.settle()
  const later = world.submit(look)
  await world.settle()
  const outcomes = [waiting, written, read, later].map(({ outcome }) => outcome)
  assert.deepEqual(outcomes, Array(4).fill('NOT_COORDINATOR'))
  assert.equal([...world.coordinator.machines()].length, 0)
  assert.equal(world.machines.length, 1, 'it is not loaded again from a log that is offline')
  assert.equal(world.partitions.isOffline(world.partition().topicId, 0), true)
  await world.time.run(100_000)
  assert.equal(world.machines.length, 2, 'it is loaded from the log that was opened anew')
  const again = world.read()
  await world.settle()
  assert.match(again.outcome, /^(a=1)?$/, 'whichever of both, the log has decided')
  await world.stop()
})

test('a log that fails during its load is loaded again when it was reopened', async () => {
  const world = await CoordinatorWorld.open()
  world.submit(put(['a', '1']))
  await world.settle()
  const { log } = world.partition()
  const failLog = () => {
    if (world.machines.length !== 2) return
    world.disk.failNext({ operation: 'create', code: 'EIO' })
    assert.throws(() => log.roll())
  }
  world.makeMachine = () => new ToyMachine({ onApply: failLog })
  world.publish({ leaderEpoch: 2 })
  await world.settle()
  assert.ok(world.partitions.isOffline(world.partition().topicId, 0))
  await world.time.run(10_000)
  await world.loaded()
  assert.equal(world.machines.length, 3)
  const read = world.read()
  await world.settle()
  assert.equal(read.outcome, 'a=1')
})

test('the coordinator also stops if the log fails during an append', async () => {
  const world = await CoordinatorWorld.open({ configs: { 'segment.bytes': '2000', 'segment.index.bytes': '4' } })
  world.submit(put(['a', 'x'.repeat(1500)]))
  await world.settle()
  const waiting = world.submit(wait)
  // The next batch needs a new segment, which is made at once.
  world.disk.failNext({ operation: 'create', code: 'ENOSPC' })
  const written = world.submit<string>((_machine, ticket) =>
    step({
      records: [recordOf('b', 'x'.repeat(1500))],
      answers: [answer(ticket, 'written')],
      refused: () => assert.fail('A machine that was unloaded is not asked'),
    }),
  )
  await world.settle()
  assert.deepEqual([written.outcome, waiting.outcome], ['NOT_COORDINATOR', 'NOT_COORDINATOR'])
  assert.deepEqual(
    world.errors().filter((message) => message.startsWith('A coordinator')),
    [],
  )
  assert.equal(textOf(world.machine()).startsWith('a='), true)
  assert.equal(textOf(world.machine()).includes('b='), false, 'nothing was applied')
})

test('the event of a timer is repeated until the log accepts its records', async () => {
  const world = await CoordinatorWorld.open()
  let fired = 0
  const fire = () => {
    fired++
    return step({ records: [recordOf('a', 'fired')] })
  }
  world.submit(() => step({ timers: [{ key: 't', afterMs: 100, fire }] }))
  const partition = world.partition()
  const { maxMessageBytes } = partition.rules
  partition.configure({ ...partition.rules, maxMessageBytes: 10 }, partition.log.settings)
  await world.time.run(1700)
  assert.deepEqual([fired, textOf(world.machine())], [4, ''])
  partition.configure({ ...partition.rules, maxMessageBytes }, partition.log.settings)
  await world.time.run(500)
  assert.deepEqual([fired, textOf(world.machine())], [5, 'a=fired'])
  await world.time.run(10_000)
  assert.equal(fired, 5)
})

test('with too few in-sync replicas records are appended, but answers wait', async () => {
  const world = await CoordinatorWorld.open()
  const enough = world.partition().image
  world.submit(put(['a', '1']))
  await world.settle()
  const { partition, submit } = { partition: world.partition(), submit: () => world.submit(put(['a', '2'])) }
  partition.update({ ...enough, replicas: [1, 2], isr: [1] })
  partition.configure({ ...partition.rules, minInSyncReplicas: 2 }, partition.log.settings)
  const written = submit()
  await world.time.run(COMMIT_TIMEOUT_MS)
  assert.equal(written.outcome, 'COORDINATOR_NOT_AVAILABLE')
  const read = world.read()
  await world.settle()
  assert.equal(read.outcome, 'waiting')
  partition.configure({ ...partition.rules, minInSyncReplicas: 1 }, partition.log.settings)
  await world.settle()
  assert.equal(read.outcome, 'a=2', 'what was written counts once the replicas are back')
})

test('a coordinator that appends nothing without enough replicas says so at once, also to requests that wait already', async () => {
  const world = await CoordinatorWorld.open({ appendsUnderMinIsr: false })
  const inSync = { replicas: [1, 2], minInSyncReplicas: 2 }
  world.disk.holdSyncs()
  const before = world.submit(put(['a', '1']))
  await world.settle()
  assert.equal(before.outcome, 'waiting')
  world.publish(inSync)
  const [written, read] = [world.submit(put(['a', '2'])), world.read()]
  await world.settle()
  assert.deepEqual(
    [before, written, read].map(({ outcome }) => outcome),
    ['COORDINATOR_NOT_AVAILABLE', 'COORDINATOR_NOT_AVAILABLE', 'COORDINATOR_NOT_AVAILABLE'],
  )
  world.disk.releaseSyncs()
  world.publish()
  await world.settle()
  const later = world.read()
  await world.settle()
  assert.equal(later.outcome, 'a=1')
})

test('a coordinator loads below min.insync.replicas too, and shows only committed state', async () => {
  const world = await CoordinatorWorld.open()
  world.submit(put(['a', '1']))
  await world.settle()
  const few = { replicas: [1, 2], minInSyncReplicas: 2 }
  world.publish({ leaderEpoch: 1, ...few })
  world.submit(put(['a', '2']))
  await world.settle()
  await world.stop()
  world.start()
  // A log of an earlier life leads in a later epoch only.
  world.publish({ leaderEpoch: 1, ...few })
  await world.time.until(world.partitions.opened())
  world.publish({ leaderEpoch: 2, ...few })
  await world.loaded()
  assert.equal(textOf(world.machine()), 'a=2')
  const read = world.read()
  await world.settle()
  assert.equal(read.outcome, 'waiting')
})

test('the time for a member’s next request starts when the answer can reach the member', async () => {
  const world = await CoordinatorWorld.open()
  const fired: string[] = []
  const timer = (key: string, startsOnceCommitted: boolean) => {
    const fire = () => {
      fired.push(key)
      return step()
    }
    return { key, afterMs: 100, startsOnceCommitted, fire }
  }
  world.disk.holdSyncs()
  const timers = [timer('told', true), timer('cancelled', true), timer('moved', true), timer('plain', false)]
  world.submit((_machine, ticket) => step({ records: [recordOf('a', '1')], timers, answers: [answer(ticket, '')] }))
  world.submit(() => step({ cancelled: ['cancelled'], timers: [timer('moved', false)] }))
  await world.time.run(1000)
  assert.deepEqual(fired, ['plain', 'moved'])
  world.disk.releaseSyncs()
  await world.settle()
  await world.time.run(99)
  assert.equal(fired.length, 2)
  await world.time.run(2)
  assert.deepEqual(fired, ['plain', 'moved', 'told'])
})
