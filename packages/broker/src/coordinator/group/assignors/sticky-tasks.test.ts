import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from '@ottla/base/testing/fast-check.ts'
import { type AssignedTasks, assignTasks, type MemberWithTasks } from './sticky-tasks.ts'

const NONE = new Map<string, Set<number>>()

function member(processId: string, more: Partial<MemberWithTasks> = {}): MemberWithTasks {
  return { processId, active: NONE, standby: NONE, stateOffsets: new Map(), ...more }
}

function text(tasks: AssignedTasks['active']): string[] {
  return [...tasks].flatMap(([id, partitions]) => [...partitions].map((partition) => `${id}_${partition}`)).sort()
}

const STATEFUL = new Map([['0', { taskCount: 4, isStateful: true }]])

test('keeps a task on its previous member unless a member would exceed its even share of tasks', () => {
  const members = new Map([
    ['A', member('p', { active: new Map([['0', new Set([0, 1, 2, 3])]]) })],
    ['B', member('q')],
  ])
  const assigned = assignTasks({ members, subtopologies: STATEFUL, standbyReplicas: 0 })
  assert.deepEqual(
    [text(assigned.get('A')!.active), text(assigned.get('B')!.active)],
    [
      ['0_0', '0_1'],
      ['0_2', '0_3'],
    ],
  )
})

test('an unassigned task is assigned to the member whose state store is most caught up', () => {
  const state = (offset: number) => new Map([['0', new Map([[0, offset]])]])
  const subtopologies = new Map([['0', { taskCount: 1, isStateful: true }]])
  const members = new Map([
    ['A', member('p', { stateOffsets: state(5) })],
    ['B', member('q', { stateOffsets: state(9) })],
    ['C', member('r')],
  ])
  const assigned = assignTasks({ members, subtopologies, standbyReplicas: 0 })
  assert.deepEqual(text(assigned.get('B')!.active), ['0_0'])
})

test('never places a standby task in the same process as its active task, even if that leaves fewer standbys than configured', () => {
  const members = new Map([
    ['A1', member('p')],
    ['A2', member('p')],
    ['B', member('q')],
  ])
  const assigned = assignTasks({ members, subtopologies: STATEFUL, standbyReplicas: 2 })
  const inProcess = (...ids: string[]) =>
    ids.flatMap((id) => [...text(assigned.get(id)!.active), ...text(assigned.get(id)!.standby)]).sort()
  const all = ['0_0', '0_1', '0_2', '0_3']
  assert.deepEqual([inProcess('A1', 'A2'), inProcess('B')], [all, all])
})

test('each task has exactly one active owner, and the assignment is balanced and stable', async () => {
  const processes = fc.array(fc.nat(5), { minLength: 1, maxLength: 12 })
  const counts = fc.array(fc.record({ taskCount: fc.nat(9), isStateful: fc.boolean() }), { maxLength: 4 })
  await fc.assert(
    fc.property(processes, counts, fc.nat(2), (ids, all, standbyReplicas) => {
      const subtopologies = new Map(all.map((each, at) => [String(at), each]))
      const members = new Map(ids.map((id, at) => [`m${at}`, member(`p${id}`)]))
      const assigned = assignTasks({ members, subtopologies, standbyReplicas })
      const active = [...assigned.values()].flatMap((each) => text(each.active))
      assert.equal(new Set(active).size, active.length)
      assert.equal(
        active.length,
        all.reduce((sum, { taskCount }) => sum + taskCount, 0),
      )
      const loads = Map.groupBy(ids.keys(), (at) => ids[at]!)
      const perMember = [...loads.values()].map(
        (own) => own.reduce((sum, at) => sum + text(assigned.get(`m${at}`)!.active).length, 0) / own.length,
      )
      assert.ok(Math.max(...perMember) - Math.min(...perMember) <= 1, `${perMember} tasks for each member`)
      const again = new Map(
        Array.from(members, ([id, each]) => {
          const { active: had, standby } = assigned.get(id)!
          return [id, { ...each, active: had, standby }] as const
        }),
      )
      const second = assignTasks({ members: again, subtopologies, standbyReplicas: 0 })
      for (const [id, { active: had }] of assigned) assert.deepEqual(text(second.get(id)!.active), text(had))
    }),
  )
})
