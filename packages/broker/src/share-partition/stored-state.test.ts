import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ShareFixture } from '../testing/share-fixture.ts'

test('a leader with stale metadata waits for a new group’s configuration before it initializes the start offset', async () => {
  const fixture = await ShareFixture.open()
  await fixture.produce({ count: 3 })
  fixture.catchUp = async () => {
    await fixture.time.sleep(400)
    fixture.configureGroup({ 'share.auto.offset.reset': 'earliest' })
  }
  assert.deepEqual((await fixture.consumer('a').fetch({ maxWaitMs: 1_000 })).acquired, ['0-2 x1'])
})

test('a group starting at the latest offset receives records produced while the leader was catching up on metadata', async () => {
  const fixture = await ShareFixture.open()
  await fixture.produce({ count: 3 })
  fixture.catchUp = () => fixture.time.sleep(5_000)
  const a = fixture.consumer('a')
  await a.fetch()
  await fixture.produce({ count: 2 })
  assert.deepEqual((await a.fetch({ maxWaitMs: 6_000 })).acquired, ['3-4 x1'])
})
