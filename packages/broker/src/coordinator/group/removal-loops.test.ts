import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { CoordinatorEvent } from '../runtime/events.ts'
import { RemovalLoops, STREAK_GAP_MS_MAX } from './removal-loops.ts'

const CAUSES = {
  '+': 'member-joined',
  '=': 'member-replaced',
  '-': 'member-left',
  '~': 'member-left',
  '.': 'member-left',
  '*': 'member-joined',
  '!': 'session-expired',
  '?': 'rebalance-timed-out',
  '&': 'sync-timed-out',
} as const

const REASONS: Readonly<Record<string, string>> = {
  '~': 'consumer poll timeout has expired.',
  '.': 'the consumer unsubscribed from all topics',
}

/**
 * A word such as `+a1` is a cause, the member's client, and a number that makes its id unique. Capitals are in another
 * group. A word takes a second, which is the poll interval, unless the member has joined with `*`.
 */
const CASES: [rule: string, script: string, found: string][] = [
  ['three removals in a row', '+a1 !a1 +a2 ?a2 +a3 &a3 +a4 !a4', 'loop loop'],
  ['a commit ends the streak', '+a1 !a1 +a2 !a2 commit +a3 !a3 +a4 !a4', ''],
  ['a long pause ends it', '+a1 !a1 +a2 !a2 pause +a3 !a3', ''],
  ['two deployments that kill their members', '+a1 +b1 +c1 +d1 !a1 +e1 !b1 +f1 !c1 !d1 +g1 !e1 +h1 !f1', ''],
  ['members that take turns', '+a1 +b1 !a1 +a2 !b1 +b2 !a2 +a3 !b2 !a3', 'loop'],
  ['restarts', '+a1 -a1 +b1 -b1 +c1 -c1 +d1 -d1 +e1', ''],
  ['returns on one connection', '+a1 -a1 +a2 -a2 =a3 -a3 +a4 !a4', 'returned returned returned loop loop'],
  ['a return counts once', '+a1 -a1 +a2 +a3', 'returned'],
  ['leaves that say that the application was too slow', '+a1 ~a1 +a2 ~a2 +a3 ~a3', 'loop'],
  ['leaves with another reason', '+a1 .a1 +a2 .a2 +a3 .a3 +a4', ''],
  ['leaves long before the end of the poll interval', '*a1 -a1 *a2 -a2 *a3 -a3 *a4', ''],
  ['an autoscaler that kills its members', '+a1 +b1 !b1 +c1 !c1 +d1 !d1 +e1 !e1', ''],
  ['five quick restarts', '*a1 -a1 *a2 .a2 *a3 -a3 *a4 -a4 *a5 -a5 *a6 .a6', 'loop loop'],
  ['restarts with a commit in between', '*a1 -a1 *a2 -a2 *a3 -a3 commit *a4 -a4 *a5 -a5', ''],
  ['restarts that are far apart', '*a1 -a1 *a2 -a2 *a3 -a3 rest *a4 -a4 *a5 -a5', ''],
  ['a deployment that stops its members', '*a1 *b1 *c1 *d1 *e1 *f1 -a1 -b1 -c1 -d1 -e1 -f1', ''],
  ['restarts do not count as timeouts', '*a1 -a1 *a2 -a2 *a3 !a3', ''],
  ['two groups', '+a1 !a1 +A2 !A2 +a3 !a3 +A4 -A4 +a5', ''],
  ['a share group', 'share +a1 !a1 +a2 !a2 +a3 !a3', ''],
]

for (const [rule, script, expected] of CASES) {
  test(`${rule}: ${expected || 'nothing is found'}`, async () => {
    const clock = new FakeTime()
    let position: number | null = 7
    const loops = new RemovalLoops({ clock, positionOf: () => position })
    const found: CoordinatorEvent[] = []
    for (const word of script.split(' ')) {
      await clock.run(word === 'pause' ? STREAK_GAP_MS_MAX : word === 'rest' ? 600_000 : 1_000)
      if (word === 'commit' || word === 'share') position = word === 'share' ? null : 8
      const cause = CAUSES[word[0] as keyof typeof CAUSES]
      if (cause === undefined) continue
      const event = {
        cause,
        name: word === word.toLowerCase() ? 'g' : 'other',
        memberId: word.slice(1),
        connectionId: word.toLowerCase().charCodeAt(1),
        client: { clientId: 'app', clientHost: word[1]! },
        reason: REASONS[word[0]!] ?? null,
        timeoutMs: word[0] === '*' ? 300_000 : 1_000,
        // Only the first member has had partitions.
        partitions: word.slice(1) === 'a1' ? [0, 1, 2, 3].map((partition) => ({ topic: 't', partition })) : [],
      }
      const followed = loops.follow(event)
      assert.equal(followed[0]!.memberId, event.memberId)
      found.push(...followed.filter((one) => one !== event))
    }
    assert.equal(found.map(({ cause }) => cause.split('-')[1]).join(' '), expected)
    for (const { cause, offsets, partitions, timeoutMs } of found)
      if (cause === 'removal-loop') assert.deepEqual([offsets, partitions?.length, timeoutMs! <= 4_000], [7, 3, true])
  })
}
