import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { call, type Denied } from '../testing/admin-fixture.ts'
import { ACCEPT, REJECT, RELEASE, ShareWorld } from '../testing/share-fixture.ts'
import { describeShareRecords } from './10001-describe-share-records.ts'

async function described(world: ShareWorld, groupId: string, denied: Denied = []) {
  const served = describeShareRecords({ shareDelivery: world.shares })
  const { errorCode, partitions } = await call(served, { version: 0, request: { groupId }, denied })
  return errorCode === 0 ? partitions : errorName(errorCode)
}

test('the leader of a partition tells which records the members of a group have, left and gave up', async () => {
  const world = await ShareWorld.open({ group: { 'share.auto.offset.reset': 'earliest' } })
  await world.produce({ count: 10 })
  const member = world.consumer('a')
  assert.deepEqual(await described(world, 'g'), [])
  await member.fetch()
  await member.acknowledge([0, 1, REJECT], [2, 2, RELEASE], [9, 9, ACCEPT])
  const row = { topic: 't', partition: 0, locked: 6, waiting: 1, delayed: 0, givenUp: 2 }
  assert.deepEqual(await described(world, 'g'), [row])
  assert.deepEqual(await described(world, 'other'), [])
  assert.equal(await described(world, 'g', [['describe', 'group', 'g']]), 'GROUP_AUTHORIZATION_FAILED')
  assert.deepEqual(await described(world, 'g', [['describe', 'topic', 't']]), [])
})
