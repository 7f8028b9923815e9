import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AuditEvent } from './events.ts'
import { DISTINCT_MAX, RESERVED_MAX, Tally } from './tally.ts'

const RUN = { id: 'run', brokerId: 1 }
const at = (timeMs: number): AuditEvent => ({ what: { kind: 'start' }, timeMs })
const ownerIn = ({ what }: AuditEvent) => what.kind === 'gap' && / of (.+?) were /.exec(what.gap.message)![1]

test('repetitions become one event that spans them, and the next interval starts from scratch', () => {
  const tally = new Tally('logins', RUN)
  const note = (timeMs: number) => tally.note(at(timeMs), { key: 'a', owner: 'ann' })
  assert.deepEqual([1, 2, 3, 4].map(note), [true, false, false, false])
  assert.deepEqual(tally.drain(), [{ what: { kind: 'start' }, sinceMs: 2, timeMs: 4, count: 3 }])
  assert.equal(note(5), true)
  assert.deepEqual(tally.drain(), [])
})

test('an owner gets its share again in the next interval, and a gap is reported once', () => {
  const tally = new Tally('logins', RUN)
  const flood = (owner: string) =>
    Array.from({ length: DISTINCT_MAX + 1 }, (_, i) => tally.note(at(0), { key: `${i}`, owner }))
  flood('ann')
  assert.deepEqual(tally.drain().map(ownerIn), ['ann'])
  flood('bob')
  assert.equal(tally.note(at(0), { key: 'new', owner: 'ann' }), true)
  assert.deepEqual(tally.drain().map(ownerIn), ['bob'])
})

test('any number of owners cause a bounded number of events, whose counts still add up', () => {
  const tally = new Tally('logins', RUN)
  const note = (i: number) => tally.note(at(0), { key: `${i}`, owner: `${i}` })
  const firsts = Array.from({ length: RESERVED_MAX + 150 }, (_, i) => note(i))
  assert.equal(firsts.filter(Boolean).length, RESERVED_MAX)
  tally.omit({ ...at(0), count: 7 }, `${RESERVED_MAX}`)
  const gaps = tally.drain().map((gap) => `${ownerIn(gap)}: ${gap.count}`)
  assert.deepEqual([gaps.length, gaps[0], gaps.at(-1)], [101, `${RESERVED_MAX}: 8`, 'other clients: 50'])
})

test('a repeated action without partitions keeps its resource as it is', () => {
  const tally = new Tally('denials', RUN)
  const what = { kind: 'action', action: { resource: { data: { name: 'a' } } } } as unknown as AuditEvent['what']
  for (const timeMs of [1, 2]) tally.note({ what, timeMs }, { key: 'a', owner: 'ann' })
  assert.deepEqual(tally.drain()[0]!.what, what)
})
