import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import type { ErrorName } from '@ottla/protocol'
import { ACCEPT, RENEW, ShareFixture, TOPIC } from '../testing/share-fixture.ts'

const ID = { groupId: 'g', topicId: TOPIC, partition: 0 }

/** Consumer "a" holds the offsets 0 to 2. */
async function held(group = {}) {
  const fixture = await ShareFixture.open({ group: { 'share.auto.offset.reset': 'earliest', ...group } })
  await fixture.produce({ count: 3 })
  const a = fixture.consumer('a')
  assert.deepEqual((await a.fetch()).acquired, ['0-2 x1'])
  return { fixture, a }
}

/** `next` is what another consumer acquires afterwards. */
const WRITES: [rule: string, failure: ErrorName | null, result: ErrorName, startOffset: number, next: string[]][] = [
  ['succeeds when it is stored', null, 'NONE', 2, []],
  ['fails with its write, and the records stay locked', 'NOT_COORDINATOR', 'COORDINATOR_NOT_AVAILABLE', 0, []],
  [
    'fails with a fenced write, and the state is reloaded',
    'FENCED_STATE_EPOCH',
    'NOT_LEADER_OR_FOLLOWER',
    0,
    ['0-2 x1'],
  ],
]

for (const [rule, failure, result, startOffset, next] of WRITES) {
  test(`an acknowledgement ${rule}`, async () => {
    const { fixture, a } = await held()
    const { time, states } = fixture
    const endMs = time.monotonicMs() + 300
    states.held = time.sleep(300)
    states.error = failure
    assert.deepEqual(
      [await a.acknowledge([0, 1, ACCEPT]), time.monotonicMs(), states.of(ID)!.startOffset],
      [result, endMs, startOffset],
    )
    states.error = null
    assert.deepEqual((await fixture.consumer('b').fetch()).acquired, next)
  })
}

test('an acknowledgement that arrives during a write waits for the next write', async () => {
  const { fixture, a } = await held()
  const { time, states } = fixture
  const b = fixture.consumer('b')
  await fixture.produce({ count: 1 })
  assert.deepEqual((await b.fetch()).acquired, ['3-3 x1'])
  const [first, second] = [deferred<void>(), deferred<void>()]
  const responded: string[] = []
  states.held = first.promise
  void a.send({}, [[0, 2, ACCEPT]]).then(() => responded.push('a'))
  await time.run(100)
  states.held = second.promise
  void b.send({}, [[3, 3, ACCEPT]]).then(() => responded.push('b'))
  await time.run(100)
  for (const [write, expected, startOffset] of [
    [first, ['a'], 3],
    [second, ['a', 'b'], 4],
  ] as const) {
    write.resolve()
    await time.run(100)
    assert.deepEqual([responded, states.of(ID)!.startOffset], [expected, startOffset])
  }
})

for (const [isEnabled, result] of [
  ['true', 'NONE'],
  ['false', 'INVALID_RECORD_STATE'],
]) {
  test(`with share.renew.acknowledge.enable=${isEnabled}, a renewal results in ${result} without a write`, async () => {
    const { fixture, a } = await held({ 'share.renew.acknowledge.enable': isEnabled })
    const writes = fixture.states.writes.length
    assert.deepEqual([await a.acknowledge([0, 2, RENEW]), fixture.states.writes.length], [result, writes])
  })
}
