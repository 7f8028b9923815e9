import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assignOffset, buildEndTransactionBatch } from '@ottla/protocol/records'
import { batchOf, CoordinatorFixture, put, recordOf, ToyMachine, textOf } from '../../testing/coordinator-fixture.ts'

const SEGMENT_PATH = '/data/__toy_state-0/00000000000000000000.log'
const LOAD_FAILED =
  'Failed to load a coordinator partition; its groups or transactions are unavailable. Check the disk, or move leadership to another replica'

function transactionBatch(key: string, { producerId = 7, producerEpoch = 3, baseSequence = 0 } = {}): Buffer {
  return batchOf([recordOf(key, 'pending')], { producerId, producerEpoch, baseSequence, transactional: true })
}

function marker(commit: boolean, { producerId = 7, producerEpoch = 3 } = {}): Buffer {
  return buildEndTransactionBatch({ commit, producerId, producerEpoch, coordinatorEpoch: 0, timestampMs: 1 })
}

test('replays a log of many segments in many time slices, applying each record once and in order', async () => {
  const fixture = await CoordinatorFixture.open({ configs: { 'segment.bytes': '100000' } })
  const value = 'x'.repeat(500)
  for (let round = 0; round < 80; round++) {
    const pairs = Array.from({ length: 50 }, (_, index) => [`k${round * 50 + index}`, value] as const)
    fixture.submit(put(...pairs))
    await fixture.settle()
  }
  assert.ok(fixture.partition().log.segmentCount > 10)
  await fixture.stop()
  await fixture.restart()
  const expected = Array.from({ length: 4000 }, (_, index) => `k${index}`)
  assert.deepEqual([...fixture.machine().values.keys()], expected)
  assert.equal(fixture.machine().events.length, 4001)
})

test('replays transactional records with their producer id, and applies transaction markers in log order', async () => {
  const fixture = await CoordinatorFixture.open()
  await fixture.appendBatch(transactionBatch('kept'))
  await fixture.appendBatch(transactionBatch('open', { producerId: 8, producerEpoch: 1 }))
  await fixture.appendBatch(marker(true))
  await fixture.appendBatch(transactionBatch('dropped', { baseSequence: 1 }))
  await fixture.appendBatch(marker(false))
  // An idempotent batch is not transactional.
  await fixture.appendBatch(batchOf([recordOf('plain', '1')], { producerId: 9, producerEpoch: 0, baseSequence: 0 }))
  await fixture.restart()
  const machine = fixture.machine()
  assert.deepEqual(
    machine.events.filter((event) => /commit|abort/.test(event)),
    ['commit 7', 'abort 7'],
  )
  assert.equal(textOf(machine), 'kept=pending plain=1')
  assert.deepEqual([...machine.pending.keys()], [8])
  assert.deepEqual(
    machine.origins.map(({ producerId, producerEpoch }) => [producerId, producerEpoch]),
    [
      [7, 3],
      [8, 1],
      [7, 3],
      [-1, -1],
    ],
  )
})

test('buffers of replayed records are not reused, so a state machine can retain them', async () => {
  const retained: Buffer[] = []
  class Keeper extends ToyMachine {
    override apply(...[record, origin]: Parameters<ToyMachine['apply']>): void {
      retained.push(record.key, record.value!)
      super.apply(record, origin)
    }
  }
  const fixture = await CoordinatorFixture.open({ makeMachine: () => new Keeper() })
  for (let index = 0; index < 50; index++) fixture.submit(put([`k${index}`, `v${index}`]))
  await fixture.settle()
  await fixture.restart()
  for (let index = 0; index < 2000; index++) fixture.submit(put(['z', 'z'.repeat(1000)]))
  await fixture.settle()
  const texts = retained.slice(100, 200).map(String)
  assert.deepEqual(texts, Array.from({ length: 50 }, (_, index) => [`k${index}`, `v${index}`]).flat())
})

test('records below the log start offset are not applied, even if their batch still exists', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.submit(put(['a', '1'], ['b', '1'], ['c', '1']))
  await fixture.settle()
  await fixture.time.until(fixture.partitions.deleteRecords(fixture.partition(), 2))
  await fixture.stop()
  await fixture.restart()
  assert.equal(textOf(fixture.machine()), 'c=1')
})

test('a corrupt batch fails the load, and the error reports its offset', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.submit(put(['a', '1']))
  fixture.submit(put(['b', '1']))
  await fixture.settle()
  await fixture.stop()
  const file = fixture.disk.open(SEGMENT_PATH)
  const flipped = Buffer.alloc(1, 0xff)
  file.write(flipped, file.size() - 1)
  file.close()
  fixture.disk.syncAll()
  await fixture.restart()
  assert.deepEqual(fixture.errors().slice(1), [LOAD_FAILED])
  assert.match(fixture.errors()[0]!, /^Cannot read records/)
  const { fields } = fixture.logger.lines.find(({ message }) => message === LOAD_FAILED)!
  assert.match(String(fields['error']), /its CRC is wrong \(offsets 1 to 1\)/)
  assert.deepEqual([fields['topic'], fields['partition']], ['__toy_state', 0])
  const pending = fixture.read()
  await fixture.settle()
  assert.equal(pending.outcome, 'NOT_COORDINATOR', 'a partial state is never served')
  assert.equal([...fixture.coordinator.machines()].length, 0)
  assert.deepEqual(fixture.machine().events, ['apply a=1'], 'the machine was never notified that it is loaded')
  fixture.publish({ leaderEpoch: 1 })
  await fixture.settle()
  assert.equal(fixture.errors().length, 3, 'the load is retried when the broker is next elected')
})

test('a record without a key fails the load', async () => {
  const fixture = await CoordinatorFixture.open()
  await fixture.appendBatch(batchOf([{ key: null as never, value: Buffer.from('1') }]))
  await fixture.restart()
  assert.deepEqual(fixture.errors(), [LOAD_FAILED])
})

test('retries loading an unreadable log until it becomes readable', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.submit(put(['a', '1']))
  await fixture.settle()
  await fixture.stop()
  let failuresLeft = 2
  fixture.makeMachine = () => {
    if (failuresLeft-- > 0) fixture.disk.failNext({ operation: 'read', path: SEGMENT_PATH, code: 'EIO' })
    return new ToyMachine()
  }
  fixture.start()
  fixture.publish()
  await fixture.time.until(fixture.partitions.opened())
  await fixture.settle()
  const early = fixture.read()
  await fixture.time.run(10_000)
  const laterRead = fixture.read()
  await fixture.settle()
  assert.deepEqual([early.outcome, laterRead.outcome], ['NOT_COORDINATOR', 'a=1'])
  const [readFailure, ...others] = fixture.errors()
  assert.match(readFailure!, /^Cannot read records from a partition/)
  assert.deepEqual(others, [LOAD_FAILED, LOAD_FAILED])
})

test('losing leadership during a load aborts the load, and the next load starts from the beginning', async () => {
  const fixture = await CoordinatorFixture.open()
  for (let index = 0; index < 300; index++) fixture.submit(put([`k${index}`, '1'], [`l${index}`, '1']))
  await fixture.settle()
  await fixture.stop()
  let resignsAt = 250
  fixture.makeMachine = () =>
    new ToyMachine({
      onApply: () => {
        if (--resignsAt === 0) fixture.publish({ leader: -1, leaderEpoch: 1 })
      },
    })
  await fixture.restart()
  const [first] = fixture.machines
  assert.ok(first!.machine.events.length < 330, `${first!.machine.events.length} events after the resignation`)
  assert.deepEqual(
    first!.machine.events.filter((event) => !event.startsWith('apply')),
    [],
    'the state machine was notified neither of loading nor of unloading',
  )
  fixture.publish({ leaderEpoch: 2 })
  await fixture.loaded()
  assert.equal(fixture.machine().values.size, 600)
  assert.equal(fixture.machines.length, 2)
})

test('the failure of an abandoned load is not logged', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.submit(put(['a', '1']))
  await fixture.settle()
  await fixture.stop()
  const onApply = () => {
    fixture.publish({ leader: -1, leaderEpoch: 1 })
    throw new Error('a bug')
  }
  fixture.makeMachine = () => new ToyMachine({ onApply })
  await fixture.restart()
  assert.deepEqual([fixture.errors(), fixture.coordinator.ledPartitions()], [[], []])
})

test('the partition is loaded only once if two leader elections occur before its log is open', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.submit(put(['a', '1']))
  await fixture.settle()
  await fixture.stop()
  fixture.start()
  fixture.publish()
  fixture.publish({ leaderEpoch: 1 })
  assert.equal(fixture.machines.length, 0)
  await fixture.loaded()
  assert.equal(fixture.machines.length, 1)
  assert.deepEqual(fixture.machine().events, ['apply a=1', 'loaded at 0'])
})

test('each of many partitions loads its state from its own log', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.publish({ partitions: 30 })
  await fixture.time.until(fixture.partitions.opened())
  await fixture.loaded()
  for (let index = 0; index < 30; index++) fixture.submit(put(['n', String(index)]), index)
  await fixture.settle()
  await fixture.stop()
  await fixture.restart({ partitions: 30 })
  for (let index = 0; index < 30; index++) assert.equal(textOf(fixture.machine(index)), `n=${index}`)
})

test('a slow load is logged', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.submit(put(['a', '1']))
  await fixture.settle()
  fixture.makeMachine = () => new ToyMachine({ onApply: () => fixture.time.stall(1500) })
  await fixture.restart()
  const logged = fixture.logger.lines.filter(({ message }) => message === 'Loaded a coordinator partition')
  assert.equal(logged.length, 1)
  assert.deepEqual([logged[0]!.fields['records'], logged[0]!.fields['tookMs']], [1, 1500])
})

test('a leader elected during a log truncation does not load the truncated records', async () => {
  const fixture = await CoordinatorFixture.open()
  fixture.submit(put(['a', '1']))
  await fixture.settle()
  fixture.publish({ leader: 2, leaderEpoch: 1 })
  const partition = fixture.partition()
  const uncommitted = batchOf([recordOf('b', '1')])
  assignOffset(uncommitted, 0, 1, 1)
  await fixture.time.until(partition.followerRole.appendFetched([uncommitted], { highWatermark: 1, logStartOffset: 0 }))
  fixture.disk.holdSyncs()
  const cutting = partition.followerRole.truncateToShared({ epoch: 0, endOffset: 1 })
  fixture.publish({ leaderEpoch: 2 })
  await fixture.settle()
  assert.equal(fixture.coordinator.isLoading(0), true)
  fixture.disk.releaseSyncs()
  await fixture.time.until(cutting)
  await fixture.loaded()
  const pending = fixture.read()
  await fixture.settle()
  assert.equal(pending.outcome, 'a=1')
})
