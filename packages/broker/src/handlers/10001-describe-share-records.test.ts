import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { call, type Denied } from '../testing/admin-fixture.ts'
import { ACCEPT, REJECT, RELEASE, ShareFixture } from '../testing/share-fixture.ts'
import { describeShareRecords } from './10001-describe-share-records.ts'

async function described(fixture: ShareFixture, groupId: string, denied: Denied = []) {
  const served = describeShareRecords({ shareDelivery: fixture.shares })
  const { errorCode, partitions } = await call(served, { version: 0, request: { groupId }, denied })
  return errorCode === 0 ? partitions : errorName(errorCode)
}

test('a partition leader reports the acquired, released and archived records of a group', async () => {
  const fixture = await ShareFixture.open({ group: { 'share.auto.offset.reset': 'earliest' } })
  await fixture.produce({ count: 10 })
  const member = fixture.consumer('a')
  assert.deepEqual(await described(fixture, 'g'), [])
  await member.fetch()
  await member.acknowledge([0, 1, REJECT], [2, 2, RELEASE], [9, 9, ACCEPT])
  const row = { topic: 't', partition: 0, locked: 6, waiting: 1, delayed: 0, archived: 2 }
  assert.deepEqual(await described(fixture, 'g'), [row])
  assert.deepEqual(await described(fixture, 'other'), [])
  assert.equal(await described(fixture, 'g', [['describe', 'group', 'g']]), 'GROUP_AUTHORIZATION_FAILED')
  assert.deepEqual(await described(fixture, 'g', [['describe', 'topic', 't']]), [])
})
