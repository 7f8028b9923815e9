import assert from 'node:assert/strict'
import { test } from 'node:test'
import { countOf, describeRanges, hasSomeOf, refetchOffsetOf } from './gap-rules.ts'

const ranges = (text: string) =>
  text.match(/\d+-\d+/g)?.map((one) => ({ from: Number(one.split('-')[0]), to: Number(one.split('-')[1]) })) ?? []

// biome-ignore format: a table
const ROWS: [name: string, own: string, peer: string, peerMissing: string, hasFirst: boolean, offset: number | null][] = [
  ['a whole replica mends the first gap', '10-20 30-40', '0-50', '', true, 10],
  ['a replica with the same gap mends nothing', '10-20', '0-50', '10-20', false, null],
  ['nor does one with a wider gap', '10-20', '0-50', '5-25', false, null],
  ['a replica with the beginning of the gap mends that', '10-20', '0-50', '11-20', true, 10],
  ['so does one with its end', '10-20', '0-50', '10-19', true, 10],
  ['a shared gap is passed over', '10-20 30-40', '0-50', '10-20', false, 30],
  ['an earlier gap of the other replica does not matter', '30-40', '0-50', '10-30', true, 30],
  ['a later one does, because only this log has those records', '10-20', '0-50', '30-40', true, null],
  ['unless this log lacks them too', '10-20 30-40', '0-50', '30-40', true, 10],
  ['a replica that starts within the gap mends the rest', '10-20', '19-50', '', true, 10],
  ['one that starts after it does not', '10-20', '20-50', '', false, null],
  ['one that has deleted records of this log does not replace them', '10-20 30-40', '25-50', '', false, 30],
  ['one that ends before the gap has none of it', '10-20', '0-10', '', false, null],
]

for (const [name, own, peerRange, peerMissing, hasFirst, offset] of ROWS) {
  test(name, () => {
    const { from: startOffset, to: endOffset } = ranges(peerRange)[0]!
    const peer = { startOffset, endOffset, missing: ranges(peerMissing) }
    assert.deepEqual([hasSomeOf(peer, ranges(own)[0]!), refetchOffsetOf(ranges(own), peer)], [hasFirst, offset])
  })
}

test('ranges are counted, and described by their last offsets', () => {
  assert.equal(countOf(ranges('10-20 30-35')), 15)
  assert.equal(describeRanges([...ranges('10-20'), { from: 30, to: Infinity }]), '10 to 19, from 30 on')
})
