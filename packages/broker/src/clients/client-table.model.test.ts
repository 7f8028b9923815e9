import assert from 'node:assert/strict'
import { test } from 'node:test'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { eachWalk } from '@ottla/base/testing/walk.ts'
import { ClientTable } from './client-table.ts'
import { RETENTION_MS } from './fair-entries.ts'

const ENTRIES_MAX = 6
const READ = { kind: 'read' } as const
const nameOf = (principal: string, clientId: string) => {
  return { principal, clientId, address: '::1', softwareName: '', softwareVersion: '' }
}

test('the table has all that it claims to have, stays bounded, and takes only from the largest user', async () => {
  await eachWalk({ file: import.meta.url, count: IS_NIGHTLY ? 500 : 30 }, async (walk) => {
    const table = new ClientTable(ENTRIES_MAX)
    const principals = walk.pick([['ann', 'bob', 'bob', 'bob', 'cy'], [...'abcdefghij']])
    const usedMs = new Map<string, number>()
    let nowMs = 0
    const keys = () =>
      Array.from(table.after(0, { nowMs }), ({ client: { name }, role, topic }) => {
        return `${name.principal} ${name.clientId} ${role === READ ? 'read' : role} ${topic}`
      })
    const use = () => {
      const principal = walk.pick(principals)
      const clientId = walk.pick(['a', 'b'])
      const role = walk.pick([READ, 'group'])
      const topic = walk.pick(['t', 'u'])
      const key = `${principal} ${clientId} ${role === READ ? 'read' : role} ${topic}`
      nowMs++
      const wanted = [...new Set([...keys(), key])]
      table.findOrAdd(nameOf(principal, clientId), { role, topic, nowMs })
      usedMs.set(key, nowMs)
      const lost = wanted.filter((one) => !keys().includes(one))
      assert.equal(lost.length, Math.max(0, wanted.length - ENTRIES_MAX))
      const byUser = Map.groupBy(wanted, (one) => one.split(' ')[0]!)
      for (const one of lost) {
        const own = byUser.get(one.split(' ')[0]!)!
        assert.equal(own.length, Math.max(...byUser.values().map(({ length }) => length)), 'a smaller user has lost')
        const ofLargest = [...byUser.values()].filter(({ length }) => length === own.length).flat()
        const oldestMs = Math.min(...ofLargest.map((other) => usedMs.get(other)!))
        assert.equal(usedMs.get(one), oldestMs, 'it was not the oldest')
      }
    }
    const steps = {
      'a client sends a request': [12, use],
      'days pass': () => {
        nowMs += RETENTION_MS / walk.pick([2, 4])
      },
    } as const
    await walk.take(150, steps, () => {
      const listed = keys()
      for (const [key, atMs] of usedMs) {
        if (nowMs - atMs > RETENTION_MS) assert.ok(!listed.includes(key), `${key} has expired`)
        else if (atMs > table.evictedMs) assert.ok(listed.includes(key), `${key} is missing`)
      }
    })
  })
})

test('a rate follows a steady client from its first seconds, and falls to 0 within 20 s after it stops', () => {
  const table = new ClientTable(1)
  const at = (nowMs: number) => table.findOrAdd(nameOf('ann', 'a'), { role: READ, topic: 't', nowMs })
  const entry = at(7_000)
  for (let nowMs = 7_100; nowMs <= 45_000; nowMs += 100) {
    at(nowMs).add(100)
    if (nowMs >= 8_000) assert.ok(Math.abs(entry.bytesPerSecond(nowMs) - 1000) <= 10, `at ${nowMs}`)
  }
  assert.deepEqual([entry.bytesPerSecond(55_000), entry.bytesPerSecond(60_000), entry.bytes], [340, 0, 38_000])
  at(75_000).add(1500)
  assert.equal(entry.bytesPerSecond(75_000), 100)
})

test('a long poll that ends after a later request does not make its entry older', () => {
  const table = new ClientTable(1)
  const at = (nowMs: number) => table.findOrAdd(nameOf('ann', 'a'), { role: READ, topic: 't', nowMs }).lastMs
  assert.deepEqual([100, 900, 400].map(at), [100, 900, 900])
})
