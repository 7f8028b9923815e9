import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Log } from '../log.ts'
import { DIRECTORY, LogFixture } from '../testing/log-fixture.ts'
import { fileNamesIn } from './file-names.ts'
import { START_MARKER_PREFIX } from './start-marker.ts'

async function withSegments(count: number) {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  const fill = async (one: Log) => {
    one.roll()
    fixture.append(one)
    await fixture.finished(one.whenSynced())
  }
  for (let filled = 0; filled < count; filled++) await fill(log)
  const markers = () =>
    fileNamesIn(fixture.disk, DIRECTORY)
      .filter((name) => name.startsWith(START_MARKER_PREFIX))
      .map((name) => Number(name.slice(START_MARKER_PREFIX.length)))
  const setMarkers = (offsets: readonly number[]) => {
    for (const offset of markers()) fixture.disk.remove(`${DIRECTORY}/${START_MARKER_PREFIX}${offset}`)
    for (const offset of offsets)
      fixture.disk.open(`${DIRECTORY}/${START_MARKER_PREFIX}${offset}`, { create: true }).close()
    fixture.disk.syncAll()
  }
  return { fixture, log, fill, markers, setMarkers }
}

test('a log is marked from its second segment on, and the marker follows deletions and restarts', async () => {
  const { fixture, log, fill, markers } = await withSegments(1)
  assert.deepEqual(markers(), [])
  await fill(log)
  assert.deepEqual(markers(), [0])
  await fixture.finished(log.changes.removeOldest(1))
  await fill(log)
  assert.deepEqual(markers(), [1])
  await fixture.finished(log.changes.truncateFullyAndStartAt(50))
  fixture.disk.crash()
  assert.deepEqual(markers(), [50])
})

test('a roll leaves a marker where it is, and a deletion creates one that is missing', async () => {
  const { fixture, log, fill, markers, setMarkers } = await withSegments(3)
  setMarkers([1])
  await fill(log)
  assert.deepEqual(markers(), [1])
  setMarkers([])
  await fixture.finished(log.changes.removeOldest(1))
  assert.deepEqual(markers(), [1])
})

test('retention works if the disk has no space for a marker', async () => {
  const { fixture, log, markers, setMarkers } = await withSegments(3)
  setMarkers([])
  fixture.disk.failNext({ operation: 'open', code: 'ENOSPC' })
  await fixture.finished(log.changes.removeOldest(1))
  assert.deepEqual([log.logStartOffset, markers()], [1, []])
})

for (const [found, logStartOffset, expected] of [
  [[2], 0, [1]],
  [[0, 2], 0, [1]],
  [[], 0, [1]],
  [[], 1, []],
] as const) {
  test(`recovery of a log that starts at 1, with the markers [${found}] and the checkpoint ${logStartOffset}, durably leaves [${expected}]`, async () => {
    const { fixture, log, markers, setMarkers } = await withSegments(3)
    await fixture.finished(log.changes.removeOldest(1))
    fixture.removals.skipDelays()
    await fixture.finished(fixture.removals.idle())
    await fixture.finished(log[Symbol.asyncDispose]())
    setMarkers(found)
    await fixture.finished(fixture.open({ logStartOffset, recoveryPoint: 3, cleanShutdown: true }))
    fixture.disk.crash()
    assert.deepEqual(markers(), expected)
  })
}

test('recovery marks a log of an earlier release, unless it has only one segment', async () => {
  for (const [count, expected] of [
    [1, []],
    [3, [0]],
  ] as const) {
    const { fixture, log, markers, setMarkers } = await withSegments(count)
    await fixture.finished(log[Symbol.asyncDispose]())
    setMarkers([])
    await fixture.finished(fixture.open({ logStartOffset: 0, recoveryPoint: 0, cleanShutdown: false }))
    assert.deepEqual(markers(), expected)
  }
})
