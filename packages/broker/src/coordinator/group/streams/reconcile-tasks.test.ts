import assert from 'node:assert/strict'
import { test } from 'node:test'
import { reconcileTasks } from './reconcile-tasks.ts'
import { newMember, type StreamsMember, type StreamsMemberState } from './streams-member.ts'
import { eachRole, type Tasks, tasksFromList } from './tasks.ts'

/** "a0 s1 w2" stands for the active task 0, the standby task 1 and the warm-up task 2 of the subtopology x. */
function tasks(text: string): Tasks {
  return eachRole((role) => {
    const names = text.split(' ').filter((name) => name[0] === role[0])
    return tasksFromList([{ subtopologyId: 'x', partitions: names.map((name) => Number(name[1])) }])
  })
}

type Assignment = [state: StreamsMemberState, epoch: number, assigned: string, revoking?: string]

function memberOf([state, epoch, assigned, revoking = '']: Assignment, previousEpoch: number): StreamsMember {
  return { ...newMember('m'), state, epoch, previousEpoch, assigned: tasks(assigned), revoking: tasks(revoking) }
}

/** The target has epoch 8. By default the member reports nothing, and all tasks of the target are free. */
type Input = { readonly target: string; readonly free?: string; readonly owned?: string }

function reconciled(member: StreamsMember, { target, free = target, owned }: Input): StreamsMember {
  const isFree = (role: string, id: string, partition: number) => id === 'x' && free.includes(`${role[0]}${partition}`)
  return reconcileTasks(member, { epoch: 8, tasks: tasks(target), isFree }, owned === undefined ? null : tasks(owned))
}

const REVOKING: Assignment = ['unrevoked', 5, 'a0', 'a1 s2 w3']

const CASES: Record<string, [before: Assignment, input: Input, after: Assignment | 'unchanged' | 'fenced']> = {
  'a member at the target epoch is unchanged': [['stable', 8, 'a0'], { target: 'a0' }, 'unchanged'],
  'an equal target advances the epoch': [
    ['stable', 5, 'a0 s1 w2'],
    { target: 'a0 s1 w2', free: '' },
    ['stable', 8, 'a0 s1 w2'],
  ],
  'free tasks are assigned': [['stable', 5, ''], { target: 'a0 a1 s2 w3' }, ['stable', 8, 'a0 a1 s2 w3']],
  'an active task of another member is withheld': [
    ['stable', 5, ''],
    { target: 'a0 a1', free: 'a1 s0' },
    ['unreleased', 8, 'a1'],
  ],
  'a standby task that is not free is withheld': [
    ['stable', 5, ''],
    { target: 'a0 s1', free: 'a0 a1' },
    ['unreleased', 8, 'a0'],
  ],
  'a warm-up task that is not free is withheld': [
    ['stable', 5, ''],
    { target: 'a0 w1', free: 'a0 s1' },
    ['unreleased', 8, 'a0'],
  ],
  'a withheld task is assigned once it is free': [['unreleased', 8, 'a0'], { target: 'a0 a1' }, ['stable', 8, 'a0 a1']],
  'a member revokes before it receives an epoch or a task': [
    ['stable', 5, 'a0 a1 s2 w3'],
    { target: 'a0 a4' },
    REVOKING,
  ],
  'a task that the member does not own needs no revocation': [
    ['stable', 5, 'a0 a1'],
    { target: 'a0', owned: 'a0' },
    ['stable', 8, 'a0'],
  ],
  'a revocation lasts while the member reports nothing': [REVOKING, { target: 'a0' }, 'unchanged'],
  'a revocation lasts while the member reports its active task': [REVOKING, { target: 'a0', owned: 'a1' }, 'unchanged'],
  'a revocation lasts while the member reports its standby task': [
    REVOKING,
    { target: 'a0', owned: 's2' },
    'unchanged',
  ],
  'a revocation lasts while the member reports its warm-up task': [
    REVOKING,
    { target: 'a0', owned: 'w3' },
    'unchanged',
  ],
  'a reported revocation advances the member': [REVOKING, { target: 'a0 s1', owned: 'a0 s1' }, ['stable', 8, 'a0 s1']],
  'a demoted task has its new role while it is revoked': [
    ['stable', 5, 'a0 a1'],
    { target: 's0 w1', free: '' },
    ['unrevoked', 5, 's0 w1', 'a0 a1'],
  ],
  'standby and warm-up tasks change roles immediately': [
    ['stable', 5, 's0 w1'],
    { target: 'w0 s1', free: '' },
    ['stable', 8, 'w0 s1'],
  ],
  'a task keeps its role until it can be promoted': [
    ['stable', 5, 's0 w1'],
    { target: 'a0 a1', free: '' },
    ['unreleased', 8, 's0 w1'],
  ],
  'a task keeps its role while another is revoked': [
    ['stable', 5, 's0 w1 a2'],
    { target: 'a0 a1' },
    ['unrevoked', 5, 's0 w1', 'a2'],
  ],
  'a promoted task loses its former role': [['unreleased', 8, 's0 w1'], { target: 'a0 a1' }, ['stable', 8, 'a0 a1']],
  'a member in an unknown state is fenced if it owns tasks': [
    ['unknown', 5, 'a0'],
    { target: 'a0', owned: 's1' },
    'fenced',
  ],
  'a member in an unknown state is fenced if it reports nothing': [['unknown', 5, 'a0'], { target: 'a0' }, 'fenced'],
  'a member in an unknown state may rejoin without tasks': [
    ['unknown', 5, 'a0'],
    { target: 'a1', owned: '' },
    ['stable', 8, 'a1'],
  ],
}

for (const [rule, [before, input, after]] of Object.entries(CASES)) {
  test(rule, () => {
    const member = memberOf(before, 3)
    if (after === 'fenced') assert.throws(() => reconciled(member, input), { error: 'FENCED_MEMBER_EPOCH' })
    else if (after === 'unchanged') assert.equal(reconciled(member, input), member)
    else assert.deepEqual({ ...reconciled(member, input), since: new Map() }, memberOf(after, member.epoch))
  })
}

test('a retained active task keeps the epoch in which it was assigned', () => {
  const { since } = reconciled(memberOf(['stable', 5, 'a0 s2'], 3), { target: 'a0 a1 s2' })
  assert.deepEqual(since, new Map([['x', new Map([[0, 5]])]]))
})
