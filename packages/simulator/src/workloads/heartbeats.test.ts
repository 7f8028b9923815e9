import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Ownership, SESSION_MS } from './heartbeats.ts'

const at = (nowMs: number) => ({ sentMs: nowMs, nowMs, coordinatorId: 1, isLeaveInDoubt: false })

test('reports a partition that is assigned to a second member while an active member still owns it', () => {
  const ownership = new Ownership()
  ownership.recordAssignment('a', ['p'], at(0))
  ownership.recordAssignment('b', ['p'], at(SESSION_MS - 1))
  assert.deepEqual(ownership.anomalies, ['two owners: b was assigned p, which a still owns'])
})

test('allows a partition to be reassigned once its owner has revoked it, left, been fenced, or exceeded the session timeout', () => {
  const ownership = new Ownership()
  ownership.recordAssignment('a', ['p'], at(0))
  ownership.gaveUp('a', 'p')
  ownership.recordAssignment('b', ['p'], at(1))
  ownership.left('b')
  ownership.recordAssignment('c', ['p'], at(2))
  ownership.thrownOut('c', { error: 'FENCED_MEMBER_EPOCH', ...at(2 + SESSION_MS) })
  ownership.recordAssignment('d', ['p'], at(3 + SESSION_MS))
  ownership.recordAssignment('e', ['p'], at(3 + 2 * SESSION_MS))
  assert.deepEqual(ownership.anomalies, [])
})

test('a partition with several owners counts once toward the number of owned partitions', () => {
  const ownership = new Ownership()
  ownership.recordAssignment('a', ['p', 'q'], at(0))
  ownership.recordAssignment('b', ['p'], at(SESSION_MS))
  assert.equal(ownership.ownedCount, 2)
  ownership.left('a')
  assert.equal(ownership.ownedCount, 1)
})

test('reports a member that is removed although its last heartbeat was accepted within the session timeout', () => {
  const ownership = new Ownership()
  ownership.recordAssignment('a', [], at(0))
  ownership.thrownOut('a', { error: 'FENCED_MEMBER_EPOCH', ...at(900) })
  assert.deepEqual(ownership.anomalies, [
    'thrown out: a received FENCED_MEMBER_EPOCH only 900 ms after an accepted heartbeat',
  ])
})

test('allows a leave request with an unknown outcome to take effect later, but only on a different coordinator', () => {
  const anomalies = (isLeaveInDoubt: boolean, coordinatorId: number): number => {
    const ownership = new Ownership()
    ownership.recordAssignment('a', ['p'], { ...at(0), isLeaveInDoubt })
    ownership.recordAssignment('b', ['p'], { ...at(1), coordinatorId })
    ownership.thrownOut('a', { error: 'FENCED_MEMBER_EPOCH', nowMs: 2, coordinatorId })
    return ownership.anomalies.length
  }
  assert.deepEqual([anomalies(true, 2), anomalies(true, 1), anomalies(false, 2)], [0, 2, 2])
})
