/** The table of cases for the offset that a bulk consumer commits. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { NewOffset } from '../group/offset-requests.ts'
import { dueOffset } from './bulk-commits.ts'

const READ = { topic: 't', partition: 1, offset: 10, leaderEpoch: 3, topicId: 'new' }
const at = (offset: number, topicId = 'new'): NewOffset => ({ ...READ, offset, leaderEpoch: -1, topicId })

const CASES: [name: string, firstHeld: number, stored: NewOffset | null, due: NewOffset | null][] = [
  ['without held records, a commit covers all that was read', Infinity, null, READ],
  ['a batch that is held before it counts as read adds nothing', 12, null, READ],
  ['a held record at the read offset keeps the leader epoch', 10, null, READ],
  ['a commit stops at the last record if that is held', 9, null, at(9)],
  ['the start of a new group is committed while its first record is held', 0, null, at(0)],
  ['a commit advances to the first held record', 7, at(4), at(7)],
  ['a stored offset is not sent again', 7, at(7), null],
  ['a commit goes back after a truncation', 2, at(7), at(2)],
  ['the same offset of a deleted topic is not stored', 7, at(7, 'old'), at(7)],
]

for (const [name, firstHeld, stored, due] of CASES)
  test(name, () => assert.deepEqual(dueOffset(READ, { firstHeld, stored }), due))
