/** Whom the warning names, and when. ../../stalls.test.ts tests it in whole consumers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { Coordinator } from '../../coordinator.ts'
import { warnOfPredecessor } from './predecessor.ts'

const assignmentOf = (partitions: number[], topicId = 't') => ({ topicPartitions: [{ topicId, partitions }] })

function member(memberId: string, { holds = [] as number[], wants = [] as number[], ...more } = {}) {
  const assignments = { assignment: assignmentOf(holds), targetAssignment: assignmentOf(wants) }
  return { memberId, clientId: 'app', clientHost: '/a', ...assignments, ...more }
}

/** Returns the times of the requests, and the members that the member `new` was warned of. */
async function waitWith(
  groups: unknown[] | Error,
  { intervalMs = 1_000, waits = [true, true], signal = new AbortController().signal } = {},
): Promise<{ askedMs: number[]; named: string[] }> {
  const time = new FakeTime()
  const askedMs: number[] = []
  const named: string[] = []
  const once = async ({ request }: { request: unknown }) => {
    assert.deepEqual(request, { groupIds: ['g'], includeAuthorizedOperations: false })
    askedMs.push(time.monotonicMs())
    return groups instanceof Error ? await Promise.reject(groups) : { groups }
  }
  const warn = (_code: string, message: string) => named.push(/that member (\w+) /.exec(message)![1]!)
  const coordinator = { key: 'g', client: { activeTime: time, events: { warn } }, once } as unknown as Coordinator
  await time.until(
    warnOfPredecessor(coordinator, { memberId: 'new', intervalMs, isWaiting: () => waits.shift()!, signal }),
  )
  return { askedMs, named }
}

const BLOCKED = [{ members: [member('old', { holds: [0] }), member('new', { wants: [0] })] }]

test('a member looks for a predecessor after two heartbeat intervals of at least five seconds, and a margin', async () => {
  assert.deepEqual(await waitWith(BLOCKED), { askedMs: [12_000], named: ['old'] })
  assert.deepEqual(await waitWith(BLOCKED, { intervalMs: 7_000 }), { askedMs: [16_000], named: ['old'] })
})

test('a member that has stopped waiting, or cannot describe its group, warns of nobody', async () => {
  assert.deepEqual(await waitWith(BLOCKED, { signal: AbortSignal.abort() }), { askedMs: [], named: [] })
  assert.deepEqual(await waitWith(BLOCKED, { waits: [false] }), { askedMs: [], named: [] })
  assert.deepEqual(await waitWith(BLOCKED, { waits: [true, false] }), { askedMs: [12_000], named: [] })
  for (const groups of [new Error('closed'), []])
    assert.deepEqual(await waitWith(groups), { askedMs: [12_000], named: [] })
})

for (const [name, own, other, named] of [
  ['holds one of its partitions', { wants: [1, 2] }, { holds: [0, 1], clientId: 'other' }, ['old']],
  ['holds other partitions', { wants: [1, 2], holds: [2] }, { holds: [0] }, []],
  ['holds that partition of another topic', { wants: [1] }, { assignment: assignmentOf([1], 'u') }, []],
  ['is its twin, while it has no target', {}, { holds: [0] }, ['old']],
  ['is its twin without partitions', {}, {}, []],
  ['has another client id, while it has no target', {}, { holds: [0], clientId: 'other' }, []],
  ['has another host, while it has no target', {}, { holds: [0], clientHost: '/b' }, []],
  ['is left, while it is no longer in the group', { memberId: 'another' }, { holds: [0] }, []],
] as [string, object, object, string[]][]) {
  test(`a new member ${named.length > 0 ? 'names' : 'does not name'} one that ${name}`, async () => {
    assert.deepEqual((await waitWith([{ members: [member('old', other), member('new', own)] }])).named, named)
  })
}
