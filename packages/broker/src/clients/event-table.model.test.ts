import assert from 'node:assert/strict'
import { test } from 'node:test'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { eachWalk } from '@ottla/base/testing/walk.ts'
import { BURST_GAP_MS, CAUSE_ROWS_MAX, detailsOf, EventTable } from './event-table.ts'
import { RETENTION_MS } from './fair-entries.ts'

const SUBJECTS = ['g', 'h']

test('the table counts each event that it claims to have once, stays bounded, and takes only from the largest user', async () => {
  await eachWalk({ file: import.meta.url, count: IS_NIGHTLY ? 500 : 20 }, async (walk) => {
    const rowsMax = walk.pick([8, 1_000])
    const table = new EventTable(rowsMax)
    let added: { key: string; atMs: number }[] = []
    let nowMs = 0
    const rows = () => SUBJECTS.flatMap((subject) => table.rowsOf(subject, nowMs))
    const rowsOf = (owner: string) => rows().filter(({ user }) => user.principal === owner)
    const add = (): void => {
      const [subject, owner] = [walk.pick(SUBJECTS), walk.pick(['ann', 'bob', 'bob'])]
      const cause = walk.pick(['member-joined', 'offsets-reset'] as const)
      const client = { clientId: walk.pick([...'abcdefghij']), clientHost: '/h' }
      const other = owner === 'ann' ? 'bob' : 'ann'
      const [own, others] = [rowsOf(owner).length, rowsOf(other).length]
      nowMs += walk.pick([1, BURST_GAP_MS + 1])
      table.add({ subject, cause, owner, details: detailsOf({ cause, name: subject, client }), nowMs })
      added.push({ key: `${subject} ${owner} ${cause}`, atMs: nowMs })
      if (others <= own) assert.equal(rowsOf(other).length, others, 'the smaller user has lost a row')
    }
    const weekPasses = (): void => {
      nowMs += RETENTION_MS + 1
      added = []
    }
    await walk.take(150, { 'an event happens': [100, add], 'a week passes': weekPasses }, () => {
      assert.ok(rows().length <= rowsMax)
      const kept = Map.groupBy(rows(), ({ subject, user, cause }) => `${subject} ${user.principal} ${cause}`)
      const events = Map.groupBy(added, ({ key }) => key)
      for (const key of new Set([...kept.keys(), ...events.keys()])) {
        const [own = [], all = []] = [kept.get(key), events.get(key)]
        const counted = own.reduce((sum, { count }) => sum + count, 0)
        assert.ok(counted <= all.length && counted >= all.filter(({ atMs }) => atMs > table.evictedMs).length, key)
        assert.ok(own.filter(({ details }) => details !== null).length <= CAUSE_ROWS_MAX)
        assert.ok(own.filter(({ details }) => details === null).length <= 1)
        if (counted === all.length) assert.equal(Math.min(...own.map(({ firstMs }) => firstMs)), all[0]!.atMs)
      }
    })
  })
})
