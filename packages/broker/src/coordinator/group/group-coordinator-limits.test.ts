import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { PARKED_STEPS_MAX } from '../runtime/parked-responses.ts'
import { GroupCoordinator } from './group-coordinator.ts'

test('the member ids that await a join are counted over the classic groups of all partitions', (t) => {
  const time = new FakeTime()
  const coordinator = new GroupCoordinator({ clock: time, timers: time, logger: new MemoryLogger() } as never)
  const classic = (...ids: string[]) => ({ kind: 'classic', members: { pending: new Set(ids) } })
  const machines = [[classic('a', 'b'), { kind: 'consumer' }], [classic('c')]].map((groups) => ({
    groups: new Map(groups.entries()),
  }))
  t.mock.method(coordinator, 'machines', () => machines as never)
  assert.deepEqual(coordinator.limits(), [
    { name: 'uncommitted_responses', used: 0, max: 200_000 },
    { name: 'uncommitted_responses_per_partition', used: 0, max: PARKED_STEPS_MAX },
    { name: 'pending_member_ids', used: 3, max: 100_000 },
  ])
})
