import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Notifier } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { ActiveTime } from '@ottla/base/time'
import type { GroupMember } from './group-member.ts'
import { untilAssigned } from './readiness.ts'

test('a member without partitions is ready 15 s after it has joined, however long the join has taken', async () => {
  const time = new FakeTime()
  const member = { end: null, identity: { epoch: 0 }, partitions: { areAssigned: false, changes: new Notifier() } }
  const activeTime = new ActiveTime({ clock: time, timers: time })
  time.after(20_500, () => (member.identity.epoch = 1))
  time.after(25_000, () => time.jumpWall(60_000))
  await time.until(untilAssigned(member as unknown as GroupMember, { activeTime, needsPositions: false }))
  assert.equal(time.monotonicMs(), 35_000)
})
