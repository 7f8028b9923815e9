import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { SessionCapacity } from '../quotas/session-capacity.ts'
import { rotatePartitions, ShareSessions } from './share-sessions.ts'

const NO_RECORDS = { timers: new FakeTime(), holdsRecords: () => false }

test('limits the number of partitions in share sessions', () => {
  const ended: string[] = []
  const capacity = new SessionCapacity(() => 0)
  const onEnded = ({ memberId }: { readonly memberId: string }): unknown => ended.push(memberId)
  const sessions = new ShareSessions({ sessionsMax: () => 100, capacity, onEnded, ...NO_RECORDS })
  const { signal: closed } = new AbortController()
  const fetch = (memberId: string, epoch: number, [from, count]: readonly [from: number, count: number]) => {
    const added = Array.from({ length: count }, (_, i) => ({ topicId: 't', partition: from + i }))
    const found = sessions.fetch({ groupId: 'g', memberId, epoch, added, forgotten: [], closed })
    return typeof found === 'string' ? found : found.partitions.size
  }
  assert.equal(fetch('a', 0, [0, 4_001]), 'SHARE_SESSION_LIMIT_REACHED')
  assert.equal(fetch('a', 0, [0, 3_999]), 3_999)
  assert.equal(fetch('a', 1, [3_998, 2]), 4_000)
  assert.equal(fetch('a', 2, [4_000, 1]), 'SHARE_SESSION_NOT_FOUND')
  assert.deepEqual(ended, ['a'])
  const created = Array.from({ length: 26 }, (_, i) => fetch(`${i}`, 0, [0, 4_000]))
  assert.deepEqual(created, [...Array<number>(25).fill(4_000), 'SHARE_SESSION_LIMIT_REACHED'])
  assert.equal(fetch('0', 0, [0, 4_000]), 4_000, 'The session replaces the earlier one')
})

test('rotates the partition order with each fetch, even if acknowledgements are interleaved', () => {
  const sessions = new ShareSessions({
    ...NO_RECORDS,
    sessionsMax: () => 1,
    capacity: new SessionCapacity(() => 0),
    onEnded: () => undefined,
  })
  const added = [0, 1].map((partition) => ({ topicId: 't', partition }))
  const { signal: closed } = new AbortController()
  const first: number[] = []
  for (let epoch = 0; epoch < 8; epoch += 2) {
    const request = { groupId: 'g', memberId: 'a', epoch, added, forgotten: [], closed }
    const session = sessions.fetch(request)
    assert.ok(typeof session !== 'string')
    first.push(rotatePartitions(session)[0]!.partition)
    sessions.acknowledge({ ...request, epoch: epoch + 1 })
  }
  assert.deepEqual(first, [0, 1, 0, 1])
})

test('every partition comes first at times, even if only every nth fetch returns records', () => {
  const sessions = new ShareSessions({
    ...NO_RECORDS,
    sessionsMax: () => 1,
    capacity: new SessionCapacity(() => 0),
    onEnded: () => {},
  })
  const added = Array.from({ length: 8 }, (_, partition) => ({ topicId: 't', partition }))
  const { signal: closed } = new AbortController()
  for (let period = 1; period <= 32; period++) {
    const session = sessions.fetch({ groupId: 'g', memberId: 'a', epoch: 0, added, forgotten: [], closed })
    assert.ok(typeof session !== 'string')
    const first: number[] = Array.from({ length: 80 * period }, () => rotatePartitions(session)[0]!.partition)
    assert.equal(new Set(first.filter((_, index) => index % period === 0)).size, added.length, `period ${period}`)
  }
})
