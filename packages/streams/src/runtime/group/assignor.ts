/**
 * Assigns tasks to instances. Pure.
 *
 * The tasks of each sub-topology are spread evenly, and keep their current owner if the balance allows it. A task moves
 * only to an instance that has its state, unless no instance has it. Until then the target instance runs a warm-up
 * replica, and requests a rebalance once the replica has caught up.
 */

/** A replica that lags by at most this many changelog records is treated as caught up. */
export const WARM_LAG_MAX = 10_000

export interface TaskSet {
  readonly taskIds: readonly string[]
  readonly isStateful: boolean
}

export interface Candidate {
  readonly memberId: string
  /** The tasks that are active on the instance. */
  readonly active: ReadonlySet<string>
  /** The tasks that run on the instance, or whose standby replica on the instance has caught up. */
  readonly warm: ReadonlySet<string>
  /** For each task, the sum of the changelog offsets of its local state stores. */
  readonly offsets: ReadonlyMap<string, number>
}

export interface TaskAssignment {
  readonly active: string[]
  readonly standby: string[]
  /** The warm-up replicas: standby tasks that will become active once they have caught up. */
  readonly warmUp: string[]
}

/** Returns an assignment for each member id. There is at least one candidate. */
export function assignTasks(
  candidates: readonly Candidate[],
  { taskSets, standbys }: { readonly taskSets: readonly TaskSet[]; readonly standbys: number },
): Map<string, TaskAssignment> {
  const members = candidates.map(
    (candidate): Member => ({ ...candidate, load: 0, active: [], standby: [], warmUp: [], owned: candidate.active }),
  )
  // Stateful tasks are assigned first, because they are expensive to move.
  for (const { taskIds, isStateful } of taskSets.toSorted((a, b) => Number(b.isStateful) - Number(a.isStateful))) {
    const tasks = taskIds.map((id) => taskOf(id, members))
    balance(tasks, members)
    for (const task of tasks) place(task, members)
    if (isStateful) addStandbys(tasks, members, Math.min(standbys, members.length - 1))
  }
  return new Map(members.map(({ memberId, active, standby, warmUp }) => [memberId, { active, standby, warmUp }]))
}

interface Member extends Omit<Candidate, 'active'>, TaskAssignment {
  readonly owned: ReadonlySet<string>
  /** The number of tasks that have this member as their target. */
  load: number
}

interface PlannedTask {
  readonly id: string
  readonly owner: Member | undefined
  /** The highest offset sum of any member. */
  readonly offset: number
  /** The member that would own the task in a balanced assignment. */
  target: Member | undefined
  /** The members that host the task as active or standby. */
  readonly holders: Set<Member>
}

function taskOf(id: string, members: readonly Member[]): PlannedTask {
  const owner = members.find(({ owned }) => owned.has(id))
  const offset = Math.max(...members.map(({ offsets }) => offsets.get(id) ?? 0))
  return { id, owner, offset, target: owner, holders: new Set() }
}

function lagOf({ id, offset }: PlannedTask, { warm, offsets }: Member): number {
  return warm.has(id) ? 0 : offset - (offsets.get(id) ?? 0)
}

/**
 * Chooses each task's target member. Members below their quota take unowned and surplus tasks, those with the least lag
 * first.
 */
function balance(tasks: readonly PlannedTask[], members: readonly Member[]): void {
  const spare = quotasOf(tasks, members)
  for (const { owner } of tasks) if (owner !== undefined) spare.set(owner, spare.get(owner)! - 1)
  const pairs = members
    .filter((member) => spare.get(member)! > 0)
    .flatMap((member) => tasks.map((task) => ({ task, member, lag: lagOf(task, member) })))
  for (const { task, member } of pairs.sort((a, b) => a.lag - b.lag)) {
    const { target } = task
    if (spare.get(member)! <= 0 || (target !== undefined && spare.get(target)! >= 0)) continue
    if (target !== undefined) spare.set(target, spare.get(target)! + 1)
    spare.set(member, spare.get(member)! - 1)
    task.target = member
  }
  for (const { target } of tasks) target!.load++
}

/**
 * If the tasks do not divide evenly, the extra tasks go to the least loaded members, preferring members that already
 * have the tasks or their state.
 */
function quotasOf(tasks: readonly PlannedTask[], members: readonly Member[]): Map<Member, number> {
  const ranked = members.map((member) => ({
    member,
    ownedCount: tasks.filter(({ owner }) => owner === member).length,
    lag: tasks.reduce((sum, task) => sum + lagOf(task, member), 0),
  }))
  ranked.sort((a, b) => a.member.load - b.member.load || b.ownedCount - a.ownedCount || a.lag - b.lag)
  const [share, remainder] = [Math.floor(tasks.length / members.length), tasks.length % members.length]
  return new Map(ranked.map(({ member }, rank) => [member, rank < remainder ? share + 1 : share]))
}

function place(task: PlannedTask, members: readonly Member[]): void {
  const target = task.target!
  const warm = members.filter((member) => lagOf(task, member) <= WARM_LAG_MAX)
  const rank = (member: Member): number => (member === target ? -2 : member === task.owner ? -1 : member.active.length)
  const chosen = warm.reduce((best, member) => (rank(member) < rank(best) ? member : best))
  chosen.active.push(task.id)
  task.holders.add(chosen).add(target)
  if (chosen === target) return
  target.standby.push(task.id)
  target.warmUp.push(task.id)
}

/** A warm-up replica does not count as a standby, so that the existing standbys remain until the task has moved. */
function addStandbys(tasks: readonly PlannedTask[], members: readonly Member[], standbys: number): void {
  const share = Math.ceil((tasks.length * standbys) / members.length)
  const counts = new Map(members.map((member) => [member, 0]))
  const isFull = (member: Member): number => Number(counts.get(member)! >= share)
  for (const task of tasks) {
    const others = members.filter((member) => !task.holders.has(member))
    others.sort(
      (a, b) => isFull(a) - isFull(b) || lagOf(task, a) - lagOf(task, b) || a.standby.length - b.standby.length,
    )
    for (const member of others.slice(0, standbys)) {
      member.standby.push(task.id)
      counts.set(member, counts.get(member)! + 1)
    }
  }
}
