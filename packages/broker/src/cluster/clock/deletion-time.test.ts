import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type DeletionTime, decideDeletionTime, laterTime, type OwnTime, resumeJump } from './deletion-time.ts'

const HOUR = 3_600_000
const DAY = 24 * HOUR
const MONOTONIC_MS = 5 * HOUR + 17
const TRUE_MS = 1_700_000_000_000

/** Each time in the table is the distance from the true time. A jump is its distance, and how long it has lasted. */
type Own = [vouched: number, jump?: [to: number, lastedMs: number]]

const offsetOf = (aheadMs: number): number => TRUE_MS + aheadMs - MONOTONIC_MS

function ownOf([vouched, jump]: Own): OwnTime {
  return {
    offsetMs: offsetOf(vouched),
    jump: jump ? { offsetMs: offsetOf(jump[0]), sinceMs: MONOTONIC_MS - jump[1] } : null,
  }
}

// biome-ignore format: a table
const CASES: [name: string, before: Own, wall: number, peers: number[], time: number, doubt: DeletionTime['doubt'], after: Own][] = [
  ['a steady clock is followed', [0], 0, [], 0, null, [0]],
  ['a step of an hour is followed', [0], HOUR, [], HOUR, null, [HOUR]],
  ['a larger step is not', [0], HOUR + 1, [], 0, 'jumped', [0, [HOUR + 1, 0]]],
  ['a step back is followed, but not vouched for', [0], -HOUR - 1, [], -HOUR - 1, null, [0, [-HOUR - 1, 0]]],
  ['a step back of an hour is vouched for', [0], -HOUR, [], -HOUR, null, [-HOUR]],
  ['so is one that has lasted an hour', [0, [-DAY, HOUR]], -DAY, [], -DAY, null, [-DAY]],
  ['so is one that the others confirm', [DAY], 0, [0, 0], 0, null, [0]],
  ['a step back that the others contradict waits', [0], -DAY, [0, 0], -DAY, null, [0, [-DAY, 0]]],
  ['a corrected jump is forgotten', [0, [DAY, 5000]], 0, [], 0, null, [0]],
  ['a jump waits for an hour', [0, [DAY, HOUR - 1]], DAY, [], 0, 'jumped', [0, [DAY, HOUR - 1]]],
  ['a jump that has lasted an hour is followed', [0, [DAY, HOUR]], DAY, [], DAY, null, [DAY]],
  ['a small step does not restart the wait', [0, [DAY, HOUR]], DAY + HOUR, [], DAY + HOUR, null, [DAY + HOUR]],
  ['a second jump restarts it', [0, [DAY, HOUR]], DAY + HOUR + 1, [], 0, 'jumped', [0, [DAY + HOUR + 1, 0]]],
  ['so does a jump to another wrong time', [0, [9 * DAY, HOUR]], DAY, [], 0, 'jumped', [0, [DAY, 0]]],
  ['the others confirm a long downtime at once', [-7 * DAY], 0, [-5, 5], 0, null, [0]],
  ['after a long downtime, a wrong clock yields to the time of the others', [-7 * DAY], DAY, [-5, 5], 5, 'jumped', [-7 * DAY, [DAY, 0]]],
  ['a lasting jump is vouched for, but not followed against the others', [0, [DAY, HOUR]], DAY, [0, 0], 0, 'contradicted', [DAY]],
  ['a clock an hour ahead of the others is followed', [HOUR], HOUR, [0, 0], HOUR, null, [HOUR]],
  ['a clock further ahead is not, even if it never jumped', [HOUR + 1], HOUR + 1, [0, 0], 0, 'contradicted', [HOUR + 1]],
  ['a clock that is behind the others is followed', [-DAY], -DAY, [0, 0], -DAY, null, [-DAY]],
  ['one of three that is behind does not delay the others', [0], 0, [-DAY, 0], 0, null, [0]],
  ['of two brokers, the earlier clock counts', [0], 0, [-DAY], -DAY, 'contradicted', [0]],
  ['a step of an hour is vouched for, even against the others', [0], HOUR, [-DAY], -DAY, 'contradicted', [HOUR]],
  ['two of four are no majority', [DAY], DAY, [0, DAY, -5], 0, 'contradicted', [DAY]],
  ['three of five are', [0], 0, [-DAY, 0, -DAY, 0], 0, null, [0]],
]

for (const [name, before, wall, peers, time, doubt, after] of CASES) {
  test(name, () => {
    const readings = { wallMs: TRUE_MS + wall, monotonicMs: MONOTONIC_MS, peerOffsetsMs: peers.map(offsetOf) }
    assert.deepEqual(decideDeletionTime(ownOf(before), readings), { timeMs: TRUE_MS + time, doubt, own: ownOf(after) })
  })
}

// biome-ignore format: a table
const BEHIND: [name: string, wall: number, peers: number[], later: number | null][] = [
  ['a sole broker is behind no one', -DAY, [], null],
  ['an hour behind the others is tolerated', -HOUR, [0, 0], null],
  ['more is not', -HOUR - 1, [5, 0], 0],
  ['one of three that is ahead does not make the others late', 0, [0, DAY], null],
  ['of two brokers, the earlier one is behind', 0, [DAY], DAY],
  ['two of three other brokers are enough', -DAY, [0, -DAY, 5], 0],
]

for (const [name, wall, peers, later] of BEHIND) {
  test(name, () => {
    const readings = { wallMs: TRUE_MS + wall, monotonicMs: MONOTONIC_MS, peerOffsetsMs: peers.map(offsetOf) }
    assert.equal(laterTime(ownOf([wall]), readings), later === null ? null : TRUE_MS + later)
  })
}

test('a sole broker whose clock is set back continues from the time that it vouches for', () => {
  const readings = { wallMs: TRUE_MS - DAY, monotonicMs: MONOTONIC_MS, peerOffsetsMs: [] }
  assert.equal(laterTime(ownOf([0, [-DAY, 5]]), readings), TRUE_MS)
})

// biome-ignore format: a table
const RESUMED: [name: string, vouched: number, jump: Own[1], wall: number, after: number, isWaiting: boolean][] = [
  ['without a stored jump, nothing is resumed', 0, undefined, DAY, 0, false],
  ['a stored jump waits for the rest of its hour', 0, [DAY, HOUR - 1], DAY, 0, true],
  ['a stored jump that has lasted an hour is vouched for', 0, [DAY, HOUR], DAY, DAY, false],
  ['a later jump gains nothing from that hour', 0, [DAY, HOUR], 9 * DAY, DAY, false],
  ['a stored jump is forgotten if the clock is behind it', 0, [DAY, HOUR], DAY - 1, 0, false],
  ['a stored jump does not undo a later confirmation', 2 * DAY, [DAY, HOUR], 2 * DAY, 2 * DAY, false],
]

for (const [name, vouched, jump, wall, after, isWaiting] of RESUMED) {
  test(name, () => {
    const readings = { wallMs: TRUE_MS + wall, monotonicMs: MONOTONIC_MS, peerOffsetsMs: [] }
    const resumed = jump ? ownOf([0, jump]).jump : null
    const expected = { own: ownOf([after, [wall, 5]]), resumed: isWaiting ? resumed : null }
    assert.deepEqual(resumeJump(ownOf([vouched, [wall, 5]]), resumed, readings), expected)
  })
}
