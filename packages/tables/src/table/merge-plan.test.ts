import assert from 'node:assert/strict'
import { test } from 'node:test'
import { boundBytes } from '../format/bounds.ts'
import type { ManifestFile } from '../format/manifests.ts'
import { range } from '../testing/lake.ts'
import { mayDeleteFrom, plannedManifests, plannedMerges, type SmallFile } from './merge-plan.ts'

const FILE: SmallFile = { path: '', day: 5, rows: 1, bytes: 1, sequence: 10, manifest: '' }

function files(count: number, rest: Partial<SmallFile> = {}): SmallFile[] {
  return range(0, count).map(() => ({ ...FILE, ...rest }))
}

test('files are merged within a day and a tier, with bounded work', () => {
  const cases: [string, SmallFile[], number[]][] = [
    ['too few', files(9), []],
    ['a full tier', [...files(10), ...files(9, { rows: 10 })], [10]],
    ['two days', [...files(5), ...files(5, { day: 6 })], []],
    ['a closed day', [...files(1, { day: 4 }), ...files(1, { day: 4, rows: 1000 })], [2]],
    ['a single file of a closed day', files(1, { day: 4 }), []],
    ['rows without a time', files(2, { day: null }), [2]],
    ['a late file', [...files(3, { day: 4 }), ...files(1, { day: 4, sequence: 20 })], []],
    ['the target size', files(21, { bytes: 100 }), [10, 10]],
    ['the files of a merge and of a commit', files(1_050), range(0, 10).map(() => 100)],
    ['the bytes of a commit', files(100, { bytes: 100 }), [10, 10, 10, 10]],
  ]
  for (const [name, given, sizes] of cases) {
    const merges = plannedMerges(given, { targetBytes: 1_000, today: 5, recentSequence: 20 })
    assert.deepEqual(
      merges.map((group) => group.length),
      sizes,
      name,
    )
  }
})

test('a file is kept from merges if a delete file may apply to it', () => {
  const days = (...bounds: number[]) => {
    const [lower, upper] = bounds.map((day) => boundBytes('date', day, 'lower'))
    return { partitions: [{ contains_null: false, lower_bound: lower ?? null, upper_bound: upper ?? null }] }
  }
  const cases: [Partial<ManifestFile>, Partial<SmallFile>, boolean][] = [
    [days(5, 5), {}, true],
    [days(6, 9), {}, false],
    [days(-1, 4), {}, false],
    [days(6, 9), { day: null }, true],
    [days(), {}, true],
    [{}, {}, true],
    [{ ...days(6, 9), partition_spec_id: 1 }, {}, true],
    [{ sequence_number: 9 }, {}, false],
    [{ added_files_count: 0 }, {}, false],
  ]
  for (const [index, [manifest, file, expected]] of cases.entries()) {
    const deletes = {
      partition_spec_id: 0,
      sequence_number: 10,
      added_files_count: 1,
      existing_files_count: 0,
      ...manifest,
    }
    assert.equal(mayDeleteFrom(deletes as ManifestFile, { ...FILE, ...file }, 0), expected, `case ${index}`)
  }
})

test('each touched manifest is rewritten once, and thirty others are merged if they are small', () => {
  const mebibyte = 1024 * 1024
  const cases = [
    [31, 100, [1, 30]],
    [30, 100, [1]],
    [31, mebibyte, [1]],
    [34, mebibyte - 1, [1, 4, 4, 4, 4, 4, 4, 4, 4]],
  ] as const
  for (const [count, bytes, expected] of cases) {
    const manifest = { manifest_length: bytes, added_files_count: 1, existing_files_count: 0 }
    const manifests = range(0, count).map((index) => ({ ...manifest, manifest_path: `${index}` }) as ManifestFile)
    const groups = plannedManifests(manifests, new Set(['7']))
    assert.deepEqual([groups[0], groups.map(({ length }) => length)], [[manifests[7]], expected])
  }
})
