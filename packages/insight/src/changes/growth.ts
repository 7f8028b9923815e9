/**
 * Adds partitions to a topic, as its plan allows, and says why not otherwise. The README has the invariant of keeping
 * the order.
 */
import { listed } from '@ottla/base'
import { type Client, isRetriable } from '@ottla/client'
import { createPartitions, describeTopics } from '@ottla/client/admin'
import type { GroupAccess } from '../groups/group-lag.ts'
import type { GroupBacklog, GrowthPlan, KeyOrder, UncheckedGroup } from '../views.ts'
import { StalePlanError } from './change-result.ts'
import { boundsOf, type GrowthRequest, type PlannedGrowth, planGrowth, quoted } from './growth-plan.ts'
import { retryChange } from './retry-change.ts'

/** The writers count as stopped when no end offset has moved for this long. */
export const QUIET_MS = 10_000
const POLL_MS = 1_000

export class GrowthError extends Error {
  override readonly name = 'GrowthError'
  /** After `ORDER_NOT_KEPT`, the topic has grown. After the others, it has not. */
  readonly code: 'GROWTH_REFUSED' | 'GROWTH_DENIED' | 'ORDER_NEEDED' | 'ORDER_TIMED_OUT' | 'ORDER_NOT_KEPT'

  constructor(code: GrowthError['code'], message: string) {
    super(message)
    this.code = code
  }
}

export interface GrowthChoice {
  readonly order: KeyOrder | undefined
  /** How the caller's user chooses each order, for messages. */
  readonly words: Readonly<Record<KeyOrder, string>>
}

export interface Growth extends GrowthRequest, GrowthChoice {
  /** How long `keep` waits. */
  readonly timeoutMs: number
  /** Called after each check that finds something to wait for, with a clause for each. */
  readonly onWaiting?: (obstacles: readonly string[]) => void
}

/** Returns false if the topic has this count already. Rejects if the brokers would refuse the change. */
export async function needsGrowth(client: Client, { topic, total, signal }: GrowthRequest): Promise<boolean> {
  const options = { validateOnly: true, ...(signal && { signal }) }
  const { error } = (await createPartitions(client, [{ name: topic, total }], options))[0]!
  if (error === null) return true
  if (error.error === 'INVALID_PARTITIONS' && (await hasCount(client, { topic, total }))) return false
  throw error
}

/** Returns why the plan cannot be executed with this choice, or null if it can. */
export function refusalOf(plan: GrowthPlan, { order, words }: GrowthChoice): GrowthError | null {
  const refused = (code: GrowthError['code'], text: string) =>
    new GrowthError(code, `Cannot add partitions to topic "${plan.topic}": ${text}`)
  const applications = (keepsState: boolean | null): string =>
    listed(plan.groups.filter((one) => one.keepsState === keepsState).map(({ name }) => `"${name}"`))
  const copy = (then: string): string =>
    `Instead, stop its writers, and copy it:\n${plan.recipe.map((line) => `  ${line}\n`).join('')}${then} ` +
    'The writers must partition as Java does (librdkafka: partitioner=murmur2_random).'
  if (plan.verdict === 'compacted') {
    const harm = 'it is compacted, so a key that moves would keep its old value, even after a tombstone.'
    return refused('GROWTH_REFUSED', `${harm}\n${copy('Then move the readers and the writers to the copy.')}`)
  }
  if (plan.verdict === 'feeds-state') {
    const harm = `the stream application ${applications(true)} keeps state for each partition, and would fail.`
    const then = 'Then start the application on the copy under a new id, and move the other readers and the writers.'
    return refused('GROWTH_REFUSED', `${harm}\n${copy(then)}`)
  }
  if (plan.verdict === 'state-unknown') {
    const text =
      `the group ${applications(null)} may be a stream application that keeps state for each partition, and would fail.\n` +
      'If it is stopped, start it and try again, or delete its group if it is obsolete. See docs/operate/scaling.md'
    return refused('GROWTH_REFUSED', text)
  }
  if (plan.verdict === 'settings-unknown')
    return refused('GROWTH_DENIED', 'it may be compacted. To check that, you need DescribeConfigs on the topic')
  if (plan.verdict !== 'choose' || order === 'ignore') return null
  const denied = plan.unchecked.filter(({ reason }) => reason === 'not-authorized')
  if (denied.length > 0) {
    const text = `${listed(denied.map(uncheckedText), { separator: '; ' })}.\nAsk for that permission, or use ${words.ignore}`
    return refused('GROWTH_DENIED', `${text} if no reader needs the order of a key or keeps state for each partition`)
  }
  if (order === 'keep') return null
  const text =
    "keys would move, so a group could process a key's new records before its old ones.\n" +
    `Stop the writers and use ${words.keep}, which waits until the groups have caught up. Or use ${words.ignore}`
  return refused('ORDER_NEEDED', text)
}

/**
 * Rejects with GrowthError or StalePlanError. The signal ends only the wait: if this rejects with its reason, the topic
 * is unchanged. Returns whether it has waited for the groups.
 */
export async function executeGrowth(access: GroupAccess, plan: PlannedGrowth, growth: Growth): Promise<boolean> {
  const refusal = refusalOf(plan, growth)
  if (refusal !== null) throw refusal
  const waits = growth.order === 'keep' && plan.verdict === 'choose'
  const last = waits ? await untilCaughtUp(access, plan, growth).finally(() => growth.signal?.throwIfAborted()) : plan
  growth.signal?.throwIfAborted()
  const { client } = access
  const { topic, total } = growth
  const attempt = async (): Promise<void> => {
    const { error } = (await createPartitions(client, [{ name: topic, total }]))[0]!
    if (error !== null && !(await hasCount(client, growth))) throw error
  }
  await retryChange(client, attempt, {})
  if (growth.order === 'keep' && last.groups.some(({ kind }) => kind !== 'share'))
    await checkUnwritten(access, last, total)
  return waits
}

async function hasCount(client: Client, { topic, total }: GrowthRequest): Promise<boolean> {
  return (await describeTopics(client, [topic]))[0]!.partitions.length === total
}

/** Returns the plan of the last check. Each check plans again, so it sees the groups that have appeared meanwhile. */
async function untilCaughtUp(access: GroupAccess, first: PlannedGrowth, growth: Growth): Promise<PlannedGrowth> {
  const { clock, timers } = access.client.ports
  const { topic, signal, timeoutMs } = growth
  const startMs = clock.monotonicMs()
  let quiet = { ends: endsOf(first), sinceMs: startMs, hasMoved: false }
  let wasClear = false
  for (;;) {
    const checkMs = clock.monotonicMs()
    const plan = await planGrowth(access, growth).catch((error: Error) => {
      if (!isRetriable(error) || ('error' in error && error.error === 'UNKNOWN_TOPIC_OR_PARTITION')) throw error
      return error
    })
    const obstacles = plan instanceof Error ? [plan.message] : obstaclesOf(plan, { first, growth })
    const nowMs = clock.monotonicMs()
    if (!(plan instanceof Error) && plan.bounds !== null) {
      if (endsOf(plan) !== quiet.ends) quiet = { ends: endsOf(plan), sinceMs: nowMs, hasMoved: quiet.ends !== '' }
      // A list of groups can miss one whose coordinator moves at that moment, so two checks must agree.
      if (obstacles.length === 0 && wasClear && checkMs - quiet.sinceMs >= QUIET_MS) return plan
    }
    wasClear = obstacles.length === 0
    if (quiet.hasMoved && checkMs - quiet.sinceMs < QUIET_MS)
      obstacles.unshift('records still arrive: stop the writers')
    if (obstacles.length === 0) obstacles.push(`the topic must get no record for ${QUIET_MS / 1000} s`)
    if (nowMs - startMs >= timeoutMs) {
      const text = `Timed out, and added no partitions to topic "${topic}": ${listed(obstacles, { separator: '; ' })}`
      throw new GrowthError('ORDER_TIMED_OUT', text)
    }
    growth.onWaiting?.(obstacles)
    // With thousands of groups, the checks must leave the coordinators half of their time.
    await timers.sleep(Math.max(POLL_MS, nowMs - checkMs), { ...(signal && { signal }) })
  }
}

function endsOf({ bounds }: PlannedGrowth): string {
  return bounds?.map(({ end }) => end).join() ?? ''
}

/** Throws if no wait can help. */
function obstaclesOf(plan: PlannedGrowth, { first, growth }: { first: PlannedGrowth; growth: Growth }): string[] {
  const { topic, bounds, groups } = plan
  if (plan.topicId !== first.topicId || plan.partitions !== first.partitions)
    throw new StalePlanError(`Cannot add partitions to topic "${topic}": it has grown or was recreated during the wait`)
  // An application hides its topology while it rebalances.
  const refusal = plan.verdict === 'state-unknown' ? null : refusalOf(plan, growth)
  if (refusal !== null) throw refusal
  const isRunning = (group: string): boolean => groups.some((one) => one.name === group && one.isRunning)
  return [
    ...(bounds === null ? ['a partition is unavailable'] : []),
    ...(bounds?.some(({ stable, end }) => stable < end) ? ['a transaction is open'] : []),
    ...plan.unchecked.map(uncheckedText),
    ...groups.filter((one) => one.keepsState === null).map(({ name }) => `group "${name}" is stopped or rebalancing`),
    ...plan.backlogs.map((backlog) => backlogText(topic, backlog, isRunning(backlog.group))),
  ]
}

function backlogText(
  topic: string,
  { group, lag, uncommitted, mayBeMarkers }: GroupBacklog,
  isRunning: boolean,
): string {
  const partitions = listed(uncommitted.map(String))
  // Such a consumer may commit only with a new record, which the stopped writers never send.
  const reset = `ottla group reset-offsets ${quoted(group)} --topic ${topic}:${uncommitted.join()} --to latest --execute`
  const mayBeStuck = isRunning && uncommitted.length > 0
  return [
    `group "${group}" has a lag of ${lag}`,
    uncommitted.length > 0 ? `, and no commit in partition ${partitions}` : '',
    mayBeStuck ? ` (if it has auto.offset.reset=latest, stop it and run: ${reset})` : '',
    mayBeMarkers ? ' (to rule out transaction markers, you need Read on the topic)' : '',
    isRunning ? '' : ', but is not reading: start it, or delete its offsets',
  ].join('')
}

export function uncheckedText({ group, reason }: UncheckedGroup): string {
  if (group === null && reason === 'not-authorized') return 'to see all groups, you need Describe on the cluster'
  if (group === null) return 'some groups may be missing, because a coordinator is unavailable'
  return {
    'not-authorized': `to see whether group "${group}" reads the topic, you need Describe on that group and its topics`,
    unavailable: `group "${group}" may read the topic, but its coordinator does not respond`,
    rebalancing: `group "${group}" may read the topic, but is rebalancing`,
  }[reason]
}

/** Rejects unless the old partitions still end where the groups had caught up. */
async function checkUnwritten(access: GroupAccess, plan: PlannedGrowth, total: number): Promise<void> {
  const { topic, partitions, bounds: before } = plan
  const after = await boundsOf(access, { name: topic, partitions: { length: partitions } }, {}).catch(() => null)
  const moved = before!.flatMap(({ end }, at) => (after?.[at]?.end === end ? [] : [String(at)]))
  if (moved.length === 0) return
  const cause =
    after === null ? 'its end offsets could not be read afterwards' : `partition ${listed(moved)} got records meanwhile`
  const text =
    `Topic "${topic}" now has ${total} partitions, but the order may not be kept: ${cause}.\n` +
    'Stop all writers, and restart them when the groups have no lag'
  throw new GrowthError('ORDER_NOT_KEPT', text)
}
