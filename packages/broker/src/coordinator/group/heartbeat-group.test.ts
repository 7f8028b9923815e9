import assert from 'node:assert/strict'
import { test } from 'node:test'
import { joining, Scene } from './testing/consumer-fixture.ts'

const MEMBERS = [
  ['g', 'a'],
  ['g', 'b'],
  ['h', 'a'],
  ['h', 'b'],
] as const

test('a heartbeat renews neither another member of its group, nor a namesake in another group', () => {
  const scene = new Scene({ t: 1 })
  const [first, ...others] = MEMBERS.map(([groupId, memberId]) => {
    const { epoch } = scene.exchange(memberId, joining(['t'], { groupId }))
    return () => scene.send(memberId, { groupId, epoch }).error
  })
  scene.transcript.advance(30_000)
  first!()
  scene.transcript.advance(30_000)
  const areEmpty = ['g', 'h'].map((groupId) => scene.transcript.subject.groups.get(groupId)!.isEmpty())
  assert.deepEqual(areEmpty, [false, true])
  assert.deepEqual(
    others.map((heartbeat) => heartbeat()),
    Array(3).fill('UNKNOWN_MEMBER_ID'),
  )
})
