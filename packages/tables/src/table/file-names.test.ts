import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { baseName, isOwn, newName, PENDING_COMMITS_MAX, standingOf } from './file-names.ts'

const tableAt = (sequence: number, uuid = 'ABCDEF01-0000') => ({ 'table-uuid': uuid, 'last-sequence-number': sequence })

test('a file is pending for a number of commits of its table, or for rejected records of their topic’s table', () => {
  const after = (own: number, ofTopic: number) => ({
    table: tableAt(7 + own),
    source: tableAt(500 + ofTopic, '12345678'),
  })
  const names = [
    newName({ table: tableAt(7) }, 'avro', seededRandom(1)),
    newName(after(0, 0), 'parquet', seededRandom(1)),
  ]
  for (const [deciders, expected] of [
    [after(PENDING_COMMITS_MAX, PENDING_COMMITS_MAX - 1), 'void pending'],
    [after(PENDING_COMMITS_MAX - 1, PENDING_COMMITS_MAX), 'pending void'],
    [{ table: tableAt(900) }, 'void foreign'],
  ] as const)
    assert.equal(names.map((name) => standingOf(name, deciders)).join(' '), expected)
})

test('only a whole name with the table’s UUID belongs to the table, in any folder', () => {
  const table = tableAt(900)
  const own = `ottla-abcdef01-1-${'0'.repeat(20)}.parquet`
  for (const name of [
    own,
    `x${own}`,
    `${own}.crc`,
    own.replace('01', '02'),
    own.replace('00', '0'),
    own.replace('parquet', 'orc'),
  ])
    for (const path of [name, `s3://lake/${own}/${name}`])
      assert.deepEqual(
        [baseName(path), isOwn(path, table), standingOf(path, { table })],
        [name, name === own, name === own ? 'void' : 'foreign'],
      )
})
