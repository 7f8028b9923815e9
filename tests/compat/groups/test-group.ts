/**
 * One group of third-party members under test. Checks that the right members own the right partitions, that the group
 * stabilizes in the expected number of rounds, and that it receives every record exactly once.
 */
import assert from 'node:assert/strict'
import type { JoinCommand, MemberTimes } from '../../support/clients/member-commands.ts'
import { type CheckResult, waitUntil } from '../../support/wait-until.ts'
import type { GroupClient, Rebalance } from './clients.ts'
import { committedOffsets, type GroupObserver, type GroupView } from './group-view.ts'
import { type Delivery, MemberProcess, type Program } from './member-process.ts'
import type { Ownership } from './ownership.ts'
import type { TopicFeed } from './topic-feed.ts'

/**
 * The session timeout is long enough that a busy machine does not cause session timeouts, and short enough to keep the
 * test fast.
 */
export const SESSION_MS = 6000
export const HEARTBEAT_MS = 200
const METADATA_AGE_MS = 200
export const QUICK_TIMES: MemberTimes = {
  sessionTimeoutMs: SESSION_MS,
  heartbeatMs: HEARTBEAT_MS,
  metadataAgeMs: METADATA_AGE_MS,
}

/** The maximum number of violations that an error message lists. */
const FAULTS_SHOWN_MAX = 5

export interface TestGroupOptions {
  readonly observer: GroupObserver
  readonly bootstrap: string
  readonly group: string
  readonly rebalance: Rebalance
  readonly assignor: string
  /** See `GroupClient.rereads`. Default: false. */
  readonly rereads?: boolean
  /** The members' timeouts and intervals. Default: short values for fast tests. */
  readonly times?: MemberTimes
}

export interface Settled {
  /** The preceding change, which the error message mentions. */
  readonly after?: string
  /** All partitions that must have an owner, as `topic-partition`. */
  readonly partitions: readonly string[]
  /** The exact number of rounds since the group was last stable. Default: not checked. */
  readonly rounds?: number
  /**
   * The maximum number of rebalances, for changes that members detect independently at different times. Default:
   * `rounds`.
   */
  readonly roundsMax?: number
  /** The client ids of all members. Default: the members that joined through this object. */
  readonly clients?: readonly string[]
  /** The timeout. Default: the standard wait timeout. */
  readonly waitMs?: number
}

export class TestGroup implements AsyncDisposable {
  readonly #options: TestGroupOptions
  readonly #processes: MemberProcess[] = []
  readonly #members = new Map<string, MemberProcess>()
  readonly #deliveries = new Deliveries()
  readonly #ownership: Ownership
  #round = 0
  /** The highest generation or group epoch that the last change may still cause. */
  #roundMax = 0

  constructor(options: TestGroupOptions) {
    this.#options = options
    const rereads = options.rereads === true || options.rebalance === 'eager'
    this.#ownership = options.observer.follow(options.group, { rereads })
  }

  /** The generation or group epoch in which the group last stabilized. */
  get round(): number {
    return this.#round
  }

  /** The number of records that were redelivered because they were not committed in time. */
  get redelivered(): number {
    return this.#deliveries.redelivered
  }

  /** The generations or epochs since the first member joined. */
  get rounds(): Ownership['rounds'] {
    return this.#ownership.rounds
  }

  static of(client: GroupClient, options: Omit<TestGroupOptions, 'rebalance'>): TestGroup {
    return new TestGroup({ ...options, rebalance: client.assignors[options.assignor]!, rereads: client.rereads })
  }

  start(program: Program): MemberProcess {
    const process = new MemberProcess(program)
    this.#processes.push(process)
    return process
  }

  join(process: MemberProcess, members: readonly string[], topics: readonly string[]): void {
    const { group, assignor, times = QUICK_TIMES } = this.#options
    for (const member of members) {
      const command: JoinCommand = { do: 'join', member, group, topics, assignor, ...times }
      process.send(command)
      this.#members.set(member, process)
    }
  }

  leave(member: string): void {
    this.#members.get(member)!.send({ do: 'leave', member })
    this.#members.delete(member)
  }

  subscribe(member: string, topics: readonly string[]): void {
    this.#members.get(member)!.send({ do: 'subscribe', member, topics })
  }

  /** Kills a process with all of its members. */
  async kill(process: MemberProcess): Promise<void> {
    for (const [member, owner] of this.#members) if (owner === process) this.#members.delete(member)
    await process.kill()
  }

  /** Resolves when the members own these partitions, and each partition has one owner. */
  async settled(wanted: Settled): Promise<GroupView> {
    const { group } = this.#options
    const { rounds, roundsMax, after = 'joining' } = wanted
    const least = this.#round + (rounds ?? 0)
    const view = await waitUntil(
      `group ${group} settle`,
      async () => this.#checkStable(await this.#view(), wanted, least),
      {
        timeoutMs: wanted.waitMs,
      },
    )
    const most = rounds === undefined ? view.round : this.#round + (roundsMax ?? rounds)
    assert(
      view.round <= most,
      `Group ${group} stabilized in round ${view.round} after ${after}, but the limit is round ${most}`,
    )
    this.#round = view.round
    this.#roundMax = Math.max(most, view.round)
    return view
  }

  /**
   * Checks that the group has not rebalanced since it stabilized. Late rebalances that the last change caused are
   * allowed.
   */
  async assertStable(): Promise<GroupView> {
    const { group } = this.#options
    const mayStillRebalance = this.#roundMax > this.#round
    const view = mayStillRebalance
      ? await waitUntil(`group ${group} rest`, async () => stableOr(await this.#view()))
      : await this.#view()
    const { state, round } = view
    const expected = { state: 'Stable', round: Math.min(Math.max(round, this.#round), this.#roundMax) }
    assert.deepEqual({ state, round }, expected, `Group ${group} rests`)
    this.#round = round
    return view
  }

  /**
   * Resolves when every record written so far has been delivered and committed. Throws if a partition had two owners,
   * if a record was delivered to a member that did not own its partition, or if a record was redelivered after its
   * offset was committed. An uncommitted record may be redelivered after a rebalance.
   */
  async hasAll(feeds: readonly TopicFeed[]): Promise<void> {
    const values = feeds.flatMap((feed) => feed.values)
    const ends = feeds.flatMap((feed) => [...feed.ends])
    await this.#untilDelivered(values)
    await this.#untilCommitted(ends)
    await this.#options.observer.catchUp()
    const faults = [...this.#ownership.faults, ...this.#deliveries.faults(this.#ownership)]
    const some = faults.slice(0, FAULTS_SHOWN_MAX)
    assert.deepEqual(
      some,
      [],
      `Group ${this.#options.group} must receive each record once, but there are ${faults.length} violations`,
    )
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#processes.map(async (process) => await process[Symbol.asyncDispose]()))
  }

  async #view(): Promise<GroupView> {
    const { observer, group, rebalance } = this.#options
    return await observer.view(group, { isConsumer: rebalance === 'consumer' })
  }

  async #untilDelivered(values: readonly string[]): Promise<void> {
    await waitUntil(`group ${this.#options.group} to receive ${values.length} records`, async () => {
      this.#deliveries.take(this.#processes)
      const missing = this.#deliveries.missing(values)
      if (missing.length === 0) return { found: true }
      return { missing: `${missing.length} are missing, such as ${missing[0]} ${this.#failures()}` }
    })
  }

  async #untilCommitted(ends: readonly (readonly [partition: string, offset: number])[]): Promise<void> {
    const { observer, group } = this.#options
    await waitUntil(`the commits of group ${group}`, async () => {
      const committed = await committedOffsets(observer.connection, group)
      const lagging = ends.find(([partition, end]) => (committed.get(partition) ?? -1) < end)
      if (lagging === undefined) return { found: true }
      return { missing: `${lagging[0]} is at ${committed.get(lagging[0])}, not ${lagging[1]} ${this.#failures()}` }
    })
  }

  #checkStable(view: GroupView, { partitions, clients }: Settled, least: number): CheckResult<GroupView> {
    const { state, round, members } = view
    const present = members.map(({ clientId }) => clientId).sort()
    const owned = members.flatMap((member) => member.partitions).sort()
    const expected = clients ?? [...this.#members.keys()]
    const isComplete = isSame(present, [...expected].sort()) && isSame(owned, [...partitions].sort())
    if (state === 'Stable' && round >= least && isComplete) return { found: view }
    const there = `${present.join(' ')} own ${owned.join(' ')}`
    return { missing: `it is ${state} in round ${round} of ${least}, ${there} ${this.#failures()}` }
  }

  #failures(): string {
    return this.#processes.map(({ failures }) => failures).join('')
  }
}

function stableOr(view: GroupView): CheckResult<GroupView> {
  return view.state === 'Stable' ? { found: view } : { missing: `it is ${view.state} in round ${view.round}` }
}

function isSame(left: readonly string[], right: readonly string[]): boolean {
  return left.length === right.length && left.every((value, index) => value === right[index])
}

interface Account {
  readonly member: string
  readonly partition: string
  readonly offset: number
  times: number
}

/**
 * Tracks the records that the members of a group received, and detects violations: missing records, and records that
 * were delivered although the member did not own the partition or the record was already committed.
 */
class Deliveries {
  readonly #taken = new Map<MemberProcess, number>()
  readonly #values = new Set<string>()
  /** The deliveries, keyed by member, partition and offset. */
  readonly #accounts = new Map<string, Account>()
  #count = 0

  /** Collects the records that were delivered since the last call. */
  take(processes: Iterable<MemberProcess>): void {
    for (const process of processes) {
      const from = this.#taken.get(process) ?? 0
      for (const delivery of process.deliveries.slice(from)) this.#takeOne(delivery)
      this.#taken.set(process, process.deliveries.length)
    }
  }

  /** The number of redelivered records. A group may redeliver a record that was not committed in time. */
  get redelivered(): number {
    return this.#count - this.#values.size
  }

  missing(values: readonly string[]): string[] {
    return values.filter((value) => !this.#values.has(value))
  }

  /** Returns a description of each violation. `ownership` must have read the coordinator's log to its end. */
  faults(ownership: Ownership): string[] {
    return [...this.#accounts.values()]
      .filter((account) => account.times > ownership.deliveriesMax(account.member, account))
      .map((account) => {
        const max = ownership.deliveriesMax(account.member, account)
        return `${account.partition}@${account.offset} was delivered ${account.times} times to ${account.member}, but ${max} are allowed`
      })
  }

  #takeOne({ member, record: [topic, index, offset, value] }: Delivery): void {
    const partition = `${topic}-${index}`
    const key = `${member} ${partition} ${offset}`
    const account = this.#accounts.get(key)
    if (account === undefined) this.#accounts.set(key, { member, partition, offset, times: 1 })
    else account.times++
    this.#values.add(value)
    this.#count++
  }
}
