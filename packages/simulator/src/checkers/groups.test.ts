import assert from 'node:assert/strict'
import { test } from 'node:test'
import { GroupHistory, type GroupSession } from '../workloads/group-history.ts'
import type { FinalLog } from '../workloads/workload.ts'
import { checkGroup } from './groups.ts'

const TOPIC_PARTITION = { topic: 't', partition: 0 }
const seen = (...offsets: readonly number[]) => offsets.map((offset) => ({ offset, value: `v${offset}` }))
const LOG: FinalLog = { ...TOPIC_PARTITION, records: seen(0, 1, 2, 3) }

function session(member: string, offsets: readonly number[], fields: Partial<GroupSession> = {}): GroupSession {
  return { ...TOPIC_PARTITION, member, assignedMs: 0, endedMs: null, records: seen(...offsets), commits: [], ...fields }
}

function kinds(...sessions: readonly GroupSession[]): string[] {
  const history = new GroupHistory('g')
  history.sessions.push(...sessions)
  return checkGroup(LOG, history).map((anomaly) => anomaly.split(':')[0]!)
}

test('accepts a group whose members collectively consume all records, with or without redelivery', () => {
  assert.deepEqual(kinds(session('a', [0, 1, 2, 3])), [])
  assert.deepEqual(kinds(session('a', [0, 1, 2], { endedMs: 5 }), session('b', [1, 2, 3], { assignedMs: 6 })), [])
})

test('reports members that skip records or rewind, and records that no member consumed', () => {
  assert.deepEqual(kinds(session('a', [0, 2, 3])), ['poll skip', 'unseen'])
  assert.deepEqual(kinds(session('a', [0, 1, 0, 1, 2, 3])), ['poll back'])
  assert.deepEqual(kinds(session('a', [0, 1], { endedMs: 5 }), session('b', [3], { assignedMs: 6 })), ['unseen'])
})

test('reports a member that starts below the offset that was committed at assignment time', () => {
  const early = session('a', [0, 1, 2], { endedMs: 9, commits: [{ offset: 3, sentMs: 4, ackedMs: 5 }] })
  assert.deepEqual(kinds(early, session('b', [2, 3], { assignedMs: 10 })), ['committed-offset regression'])
  assert.deepEqual(kinds(early, session('b', [3], { assignedMs: 10 })), [])
  const unknown = session('a', [0, 1, 2], { endedMs: 9, commits: [{ offset: 3, sentMs: 4, ackedMs: null }] })
  assert.deepEqual(kinds(unknown, session('b', [0, 1, 2, 3], { assignedMs: 10 })), [])
})

test('reports a commit that is stored while another member owns the partition', () => {
  const zombie = session('a', [0, 1], { endedMs: 20, commits: [{ offset: 2, sentMs: 12, ackedMs: 13 }] })
  assert.deepEqual(kinds(zombie, session('b', [0, 1, 2, 3], { assignedMs: 10 })), ['double owner'])
  assert.deepEqual(kinds(zombie, session('b', [0, 1, 2, 3], { assignedMs: 10, endedMs: 12 })), [])
  assert.deepEqual(kinds(zombie, session('b', [2, 3], { assignedMs: 14 })), [])
  const heir = session('b', [0, 1, 2, 3], { assignedMs: 10, commits: [{ offset: 4, sentMs: 12, ackedMs: 13 }] })
  assert.deepEqual(
    kinds(session('a', [0, 1]), heir),
    [],
    'the previous owner is partitioned and does not know yet that it lost the assignment',
  )
  const late = session('b', [0, 1, 2, 3], { assignedMs: 10, commits: [{ offset: 4, sentMs: 11, ackedMs: null }] })
  assert.deepEqual(kinds(zombie, late), [], 'a member that receives a stale assignment does not own the partition')
})

test('reports a member that read records that are not in the log', () => {
  assert.deepEqual(kinds(session('a', [0, 1, 2, 3, 4])), ['read ahead'])
})
