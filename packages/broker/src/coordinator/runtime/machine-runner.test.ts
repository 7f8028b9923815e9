import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ProtocolError } from '@ottla/protocol'
import { LEADER, PartitionFixture } from '../../testing/partition-fixture.ts'
import type { CoordinatorEvent } from './events.ts'
import { MachineRunner } from './machine-runner.ts'
import { type Machine, respond, step } from './state-machine.ts'

const COMMIT_TIMEOUT_MS = 5_000
const records = [{ key: Buffer.from('key'), value: null }]

/** Only the key "changed" depends on the first record. */
const MACHINE: Machine = {
  apply: () => {},
  markerAppended: () => {},
  highWatermarkMoved: () => {},
  loaded: () => step(),
  unloaded: () => step(),
  imageChanged: () => step(),
  requiredHighWatermark: (key) => (key === 'changed' ? 1 : 0),
  verify: () => {},
}

const EVENTS: [rule: string, event: (fixture: PartitionFixture) => unknown, outcome: string][] = [
  ['wait while the write is not committed', ({ parts }) => parts.time.run(COMMIT_TIMEOUT_MS - 100), 'waiting'],
  ['succeed when the write is committed', ({ parts }) => parts.disk.releaseSyncs(), 'done'],
  ['fail after the commit timeout', ({ parts }) => parts.time.run(COMMIT_TIMEOUT_MS), 'COORDINATOR_NOT_AVAILABLE'],
  [
    'fail when another broker takes over',
    ({ partition }) =>
      partition.update({ ...LEADER, replicas: [1, 2], isr: [2], leader: 2, leaderEpoch: 1, partitionEpoch: 1 }),
    'NOT_COORDINATOR',
  ],
]

for (const [rule, event, outcome] of EVENTS) {
  test(`a write, and the reads that may reveal it, ${rule}`, async () => {
    const fixture = await PartitionFixture.open()
    const { time, logger, disk } = fixture.parts
    const runner = new MachineRunner({
      partition: fixture.partition,
      machine: MACHINE,
      clock: time,
      timers: time,
      logger,
      settings: () => ({ commitTimeoutMs: COMMIT_TIMEOUT_MS, codec: 'none', appendsUnderMinIsr: true }),
      onEnd: () => {},
    })
    disk.holdSyncs()
    const outcomes = { write: 'waiting', all: 'waiting', changed: 'waiting', unchanged: 'waiting' }
    for (const name of ['write', 'all', 'changed', 'unchanged'] as const) {
      const written = name === 'write' ? records : []
      void runner
        .submit<string>(
          (_, ticket) => step({ records: written, responses: [respond(ticket, 'done')] }),
          name === 'all' ? undefined : name,
        )
        .catch(({ error }: ProtocolError) => error)
        .then((result) => Object.assign(outcomes, { [name]: result }))
    }
    await event(fixture)
    await time.run(10)
    assert.deepEqual(outcomes, { write: outcome, all: outcome, changed: outcome, unchanged: 'done' })
  })
}

const REPORTS: [rule: string, event: (fixture: PartitionFixture) => unknown, reported: string[]][] = [
  ['wait while a write is not committed', ({ parts }) => parts.time.run(COMMIT_TIMEOUT_MS), ['before']],
  [
    'keep their order, however late the write is committed',
    ({ parts }) => parts.time.run(2 * COMMIT_TIMEOUT_MS).then(() => parts.disk.releaseSyncs()),
    ['before', 'written', 'after'],
  ],
  ['are dropped when another broker takes over', EVENTS[3]![1], ['before']],
]

for (const [rule, event, expected] of REPORTS) {
  test(`events ${rule}`, async () => {
    const fixture = await PartitionFixture.open()
    const { time, logger, disk } = fixture.parts
    const reported: string[] = []
    const runner = new MachineRunner({
      partition: fixture.partition,
      machine: MACHINE,
      clock: time,
      timers: time,
      logger,
      settings: () => ({ commitTimeoutMs: COMMIT_TIMEOUT_MS, codec: 'none', appendsUnderMinIsr: true }),
      onEnd: () => {},
      onEvent: ({ name }) => reported.push(name),
    })
    disk.holdSyncs()
    for (const name of ['before', 'written', 'after']) {
      const events: CoordinatorEvent[] = [{ cause: 'member-left', name }]
      runner.notify(() => step({ records: name === 'written' ? records : [], events }))
    }
    await event(fixture)
    await time.run(10)
    assert.deepEqual(reported, expected)
  })
}
