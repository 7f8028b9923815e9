import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RemoteSegment } from '@ottla/storage/remote'
import { objectName, segmentInName, segmentName, writerOf } from '@ottla/storage/remote'
import { uploadedHistory } from './uploaded-history.ts'

const SIZES = { log: 100, offsetIndex: 8, timeIndex: 12, aborted: 0, producers: 40 }

/** Parses segments such as `0-4 by 2`. Their records have the writer's epoch, unless another one follows: `0-4 by 2 of 1`. */
function segmentsOf(text: string): RemoteSegment[] {
  return Array.from(text.matchAll(/(\d+)-(\d+) by (\d+)(?: of (\d+))?/g), ([, start, end, writer, epoch = writer]) => {
    const [startOffset, endOffset] = [Number(start), Number(end)]
    const offsets = { baseOffset: startOffset, startOffset, endOffset, epochs: [{ epoch: Number(epoch), startOffset }] }
    const entry = { ...offsets, maxTimestamp: 7, retentionTimeMs: 7, sizes: SIZES }
    return segmentInName(segmentName(entry, { leaderEpoch: Number(writer), random: 'a'.repeat(22) }))!
  })
}

function history(listed: string, unlisted: string, { quarantines = [] as string[], startOffset = 0 } = {}): string {
  const found = uploadedHistory(segmentsOf(listed), { segments: segmentsOf(unlisted), quarantines, startOffset })
  const all = [...found.listed, ...found.added]
  return all.map((one) => `${one.startOffset}-${one.endOffset} by ${writerOf(one.name)}`).join(', ')
}

test('unlisted segments continue the manifest, and a missing object leaves a gap', () => {
  assert.equal(history('0-2 by 1', '1-4 by 1, 6-8 by 2'), '0-2 by 1, 2-4 by 1, 6-8 by 2')
})

test('a later writer replaces the listed and unlisted segments of an earlier one', () => {
  assert.equal(history('0-4 by 1, 4-6 by 1', '6-8 by 1, 2-5 by 2'), '0-2 by 1, 2-5 by 2')
})

test("uses an earlier writer's segments for offsets that a later writer has not re-uploaded", () => {
  assert.equal(history('0-2 by 3 of 1', '0-4 by 1, 4-6 by 2'), '0-2 by 3, 2-4 by 1, 4-6 by 2')
  assert.equal(history('0-2 by 1, 2-4 by 1', '0-1 by 3 of 1'), '0-1 by 3, 1-2 by 1, 2-4 by 1')
})

test('quarantined records do not return, even if their leader epoch was reused', () => {
  const quarantines = [objectName({ firstOffset: 2, leaderEpoch: 2, random: 'a', kind: 'quarantine' })]
  assert.equal(history('', '0-4 by 1, 4-6 by 1', { quarantines }), '0-2 by 1')
  assert.equal(history('0-2 by 1, 2-4 by 1', '2-3 by 2 of 1', { quarantines }), '0-2 by 1, 2-3 by 2')
})

test('the rest of a truncated segment does not return after its quarantine has ended', () => {
  assert.equal(history('', '0-6 by 1, 2-3 by 2 of 1'), '0-2 by 1, 2-3 by 2')
})

test('deleted records do not return', () => {
  assert.equal(history('4-6 by 1', '0-2 by 1, 2-4 by 2'), '4-6 by 1')
  assert.equal(history('0-2 by 1', '2-4 by 1, 4-8 by 1', { startOffset: 5 }), '5-8 by 1')
})
