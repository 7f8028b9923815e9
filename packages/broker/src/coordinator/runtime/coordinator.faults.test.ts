/** Tests a coordinator whose log fails and recovers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  COMMIT_TIMEOUT_MS,
  CoordinatorFixture,
  put,
  recordOf,
  ToyMachine,
  type ToyOperation,
  textOf,
} from '../../testing/coordinator-fixture.ts'
import { respond, step } from './state-machine.ts'

/** An operation that responds without writing a record. */
const readOnly: ToyOperation = (machine, ticket) => step({ responses: [respond(ticket, textOf(machine))] })

/** An operation that stays pending until the state machine is unloaded. */
const wait: ToyOperation = (machine, ticket) => {
  machine.waiting.push(ticket)
  return step()
}

test('if the log fails, the coordinator stops, and pending requests fail with NOT_COORDINATOR', async () => {
  const fixture = await CoordinatorFixture.open()
  const waiting = fixture.submit(wait)
  fixture.disk.failNext({ operation: 'sync', code: 'EIO' })
  const [written, read] = [fixture.submit(put(['a', '1'])), fixture.read()]
  await fixture.settle()
  const later = fixture.submit(readOnly)
  await fixture.settle()
  const outcomes = [waiting, written, read, later].map(({ outcome }) => outcome)
  assert.deepEqual(outcomes, Array(4).fill('NOT_COORDINATOR'))
  assert.equal([...fixture.coordinator.machines()].length, 0)
  assert.equal(fixture.machines.length, 1, 'the machine is not reloaded from an offline log')
  assert.equal(fixture.partitions.isOffline(fixture.partition().topicId, 0), true)
  await fixture.time.run(100_000)
  assert.equal(fixture.machines.length, 2, 'the machine is reloaded from the reopened log')
  const again = fixture.read()
  await fixture.settle()
  assert.match(again.outcome, /^(a=1)?$/, 'either state is valid, depending on what the log contains')
  await fixture.stop()
})

test('a log that fails while loading is loaded again once it is reopened', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.submit(put(['a', '1']))
  await fixture.settle()
  const { log } = fixture.partition()
  const failLog = () => {
    if (fixture.machines.length !== 2) return
    fixture.disk.failNext({ operation: 'create', code: 'EIO' })
    assert.throws(() => log.roll())
  }
  fixture.makeMachine = () => new ToyMachine({ onApply: failLog })
  fixture.publish({ leaderEpoch: 2 })
  await fixture.settle()
  assert.ok(fixture.partitions.isOffline(fixture.partition().topicId, 0))
  await fixture.time.run(10_000)
  await fixture.loaded()
  assert.equal(fixture.machines.length, 3)
  const read = fixture.read()
  await fixture.settle()
  assert.equal(read.outcome, 'a=1')
})

test('the coordinator also stops if the log fails during an append', async () => {
  const fixture = await CoordinatorFixture.open({ configs: { 'segment.bytes': '2000', 'segment.index.bytes': '4' } })
  fixture.submit(put(['a', 'x'.repeat(1500)]))
  await fixture.settle()
  const waiting = fixture.submit(wait)
  // The next batch needs a new segment, which is created synchronously.
  fixture.disk.failNext({ operation: 'create', code: 'ENOSPC' })
  const written = fixture.submit<string>((_machine, ticket) =>
    step({
      records: [recordOf('b', 'x'.repeat(1500))],
      responses: [respond(ticket, 'written')],
      rejected: () => assert.fail('An unloaded state machine must not be called'),
    }),
  )
  await fixture.settle()
  assert.deepEqual([written.outcome, waiting.outcome], ['NOT_COORDINATOR', 'NOT_COORDINATOR'])
  assert.deepEqual(
    fixture.errors().filter((message) => message.startsWith('A coordinator')),
    [],
  )
  assert.equal(textOf(fixture.machine()).startsWith('a='), true)
  assert.equal(textOf(fixture.machine()).includes('b='), false, 'nothing was applied')
})

test('a timer event is retried until the log accepts its records', async () => {
  const fixture = await CoordinatorFixture.open()
  let fired = 0
  const fire = () => {
    fired++
    return step({ records: [recordOf('a', 'fired')] })
  }
  fixture.submit(() => step({ timers: [{ key: 't', afterMs: 100, fire }] }))
  const partition = fixture.partition()
  const { rules } = partition
  partition.configure({ ...rules, append: { ...rules.append, maxMessageBytes: 10 } }, partition.log.settings)
  await fixture.time.run(1700)
  assert.deepEqual([fired, textOf(fixture.machine())], [4, ''])
  partition.configure(rules, partition.log.settings)
  await fixture.time.run(500)
  assert.deepEqual([fired, textOf(fixture.machine())], [5, 'a=fired'])
  await fixture.time.run(10_000)
  assert.equal(fired, 5)
})

test('under min ISR, records are appended but their responses wait until the records are committed', async () => {
  const fixture = await CoordinatorFixture.open()
  const enough = fixture.partition().image
  fixture.submit(put(['a', '1']))
  await fixture.settle()
  const { partition, submit } = { partition: fixture.partition(), submit: () => fixture.submit(put(['a', '2'])) }
  partition.update({ ...enough, replicas: [1, 2], isr: [1] })
  partition.configure({ ...partition.rules, minInSyncReplicas: 2 }, partition.log.settings)
  const written = submit()
  await fixture.time.run(COMMIT_TIMEOUT_MS)
  assert.equal(written.outcome, 'COORDINATOR_NOT_AVAILABLE')
  const read = fixture.read()
  await fixture.settle()
  assert.equal(read.outcome, 'waiting')
  partition.configure({ ...partition.rules, minInSyncReplicas: 1 }, partition.log.settings)
  await fixture.settle()
  assert.equal(read.outcome, 'a=2', 'the appended records take effect once the replicas are back in sync')
})

test('a coordinator that rejects appends under min ISR fails new and waiting requests immediately', async () => {
  const fixture = await CoordinatorFixture.open({ appendsUnderMinIsr: false })
  const inSync = { replicas: [1, 2], minInSyncReplicas: 2 }
  fixture.disk.holdSyncs()
  const before = fixture.submit(put(['a', '1']))
  await fixture.settle()
  assert.equal(before.outcome, 'waiting')
  fixture.publish(inSync)
  const [written, read] = [fixture.submit(put(['a', '2'])), fixture.read()]
  await fixture.settle()
  assert.deepEqual(
    [before, written, read].map(({ outcome }) => outcome),
    ['COORDINATOR_NOT_AVAILABLE', 'COORDINATOR_NOT_AVAILABLE', 'COORDINATOR_NOT_AVAILABLE'],
  )
  fixture.disk.releaseSyncs()
  fixture.publish()
  await fixture.settle()
  const later = fixture.read()
  await fixture.settle()
  assert.equal(later.outcome, 'a=1')
})

test('a coordinator loads its partition even under min ISR, and exposes only committed state', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.submit(put(['a', '1']))
  await fixture.settle()
  const few = { replicas: [1, 2], minInSyncReplicas: 2 }
  fixture.publish({ leaderEpoch: 1, ...few })
  fixture.submit(put(['a', '2']))
  await fixture.settle()
  await fixture.stop()
  fixture.start()
  // After a restart, the broker can become the partition leader again only in a later leader epoch.
  fixture.publish({ leaderEpoch: 1, ...few })
  await fixture.time.until(fixture.partitions.opened())
  fixture.publish({ leaderEpoch: 2, ...few })
  await fixture.loaded()
  assert.equal(textOf(fixture.machine()), 'a=2')
  const read = fixture.read()
  await fixture.settle()
  assert.equal(read.outcome, 'waiting')
})

test('a member’s timer starts only once the records of its pending response are committed', async () => {
  const fixture = await CoordinatorFixture.open()
  const fired: string[] = []
  const timer = (key: string, startsOnceCommitted: boolean) => {
    const fire = () => {
      fired.push(key)
      return step()
    }
    return { key, afterMs: 100, startsOnceCommitted, fire }
  }
  fixture.disk.holdSyncs()
  const timers = [timer('told', true), timer('cancelled', true), timer('moved', true), timer('plain', false)]
  fixture.submit((_machine, ticket) =>
    step({ records: [recordOf('a', '1')], timers, responses: [respond(ticket, '')] }),
  )
  fixture.submit(() => step({ cancelled: ['cancelled'], timers: [timer('moved', false)] }))
  await fixture.time.run(1000)
  assert.deepEqual(fired, ['plain', 'moved'])
  fixture.disk.releaseSyncs()
  await fixture.settle()
  await fixture.time.run(99)
  assert.equal(fired.length, 2)
  await fixture.time.run(2)
  assert.deepEqual(fired, ['plain', 'moved', 'told'])
})
