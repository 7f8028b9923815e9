import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ClientTable } from './client-table.ts'
import { RETENTION_MS } from './fair-entries.ts'

const NAME = { principal: 'ann', clientId: 'a', address: '::1', softwareName: '', softwareVersion: '' }

function tableWith(count: number) {
  const table = new ClientTable(10_000)
  const use = (topic: string, nowMs: number) => table.findOrAdd(NAME, { role: 'group', topic, nowMs })
  for (let i = 0; i < count; i++) use(`t${i}`, 0)
  const keptCount = () => Array.from({ length: count }, (_, i) => table.groupsOf(NAME, `t${i}`)).flat().length
  return { table, use, keptCount }
}

test('a listing continues after its cursor, also if that entry is used again meanwhile', () => {
  const { table, use } = tableWith(4)
  const topicsAfter = (cursor: number) => Array.from(table.after(cursor, { nowMs: 1 }), ({ topic }) => topic)
  const { serial } = use('t1', 1)
  assert.deepEqual(
    [topicsAfter(0), topicsAfter(serial)],
    [
      ['t0', 't1', 't2', 't3'],
      ['t2', 't3'],
    ],
  )
})

test('requests free expired entries once a minute, and 2,000 at a time', () => {
  const { table, use, keptCount } = tableWith(4500)
  const keptAfter = (ms: number) => {
    use(`new at ${ms}`, RETENTION_MS + ms)
    return keptCount()
  }
  assert.deepEqual([0, 59_999, 60_000, 60_001].map(keptAfter), [4500, 4500, 2500, 2500])
  assert.equal([...table.after(0, { nowMs: RETENTION_MS + 60_002 })].length, 4)
  assert.equal(keptCount(), 500)
})
