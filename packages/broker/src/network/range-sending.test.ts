import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RangeSending, SLICE_BYTES_MIN } from './range-sending.ts'

const KIB = 1024
const SLICES_BYTES_MAX = 8192 * KIB

const newSending = () => new RangeSending({ files: null, slicesBytesMax: SLICES_BYTES_MAX })

test('a slice is the smallest that holds its bytes, and has one user at a time', () => {
  const { slices } = newSending()
  const taken = [1, 16 * KIB, 16 * KIB + 1, 256 * KIB + 1, 4096 * KIB].map((bytes) => slices.take(bytes))
  assert.deepEqual(
    taken.map(({ length }) => length / KIB),
    [16, 16, 256, 1024, 1024],
  )
  slices.give(taken[0]!)
  assert.equal(slices.take(1), taken[0])
  assert.ok(!taken.includes(slices.take(1)))
})

test('a thousand stalled connections hold small slices, and large ones return when they are gone', () => {
  const { slices } = newSending()
  const taken = Array.from({ length: 1000 }, () => slices.take(1024 * KIB))
  assert.equal(
    taken.reduce((sum, { length }) => sum + length, 0),
    SLICES_BYTES_MAX + 992 * SLICE_BYTES_MIN,
  )
  assert.equal(slices.isShort, true)
  for (const slice of taken) slices.give(slice)
  assert.deepEqual([slices.isShort, slices.take(1024 * KIB).length], [false, 1024 * KIB])
})

test('only slices that nobody has used between two checks are freed', () => {
  const { slices } = newSending()
  const [idle, used] = [slices.take(1), slices.take(1)]
  slices.give(idle)
  slices.freeIdle()
  assert.equal(idle.length, SLICE_BYTES_MIN)
  slices.freeIdle()
  assert.deepEqual([idle.length, used.length, slices.take(1).length], [0, SLICE_BYTES_MIN, SLICE_BYTES_MIN])
})

test('slices are short as soon as only the smallest size is left', () => {
  const { slices } = newSending()
  for (let count = 0; count < 31; count++) slices.take(256 * KIB)
  assert.equal(slices.isShort, false)
  slices.take(1)
  assert.deepEqual([slices.isShort, slices.take(256 * KIB).length], [true, SLICE_BYTES_MIN])
})
