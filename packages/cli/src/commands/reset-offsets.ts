/**
 * Implements `ottla group reset-offsets`, which computes new committed offsets for a group, shows them as a table, and commits them with
 * --execute. It rejects a group with active members, because their next commit would overwrite the new offsets.
 */
import { decodeText } from '@ottla/base'
import type { Client } from '@ottla/client'
import { alterGroupOffsets, type GroupPartition, listOffsets, type OffsetSpec } from '@ottla/client/admin'
import { partitionKey } from '@ottla/client/consumer'
import { parseDuration, parsePosition, UsageError } from '../arguments.ts'
import { type BrokerOptions, type CommandContext, print } from '../context.ts'
import { committedOffsets, describeGroup } from '../coordinators.ts'
import { CommandError, NotFoundError, throwFirst } from '../exit-codes.ts'
import { parseOffsetsFile } from '../offsets-file.ts'
import { json, table } from '../output.ts'
import { readerOf, startsOfLast } from '../reading/last-records.ts'
import { parseTopicPartitions, resolvePartitions, type TopicPartitions } from '../topic-partitions.ts'

export interface ResetOptions extends BrokerOptions {
  readonly topic?: readonly string[]
  readonly allTopics?: boolean
  readonly to?: string
  readonly shiftBy?: number
  readonly byDuration?: string
  readonly fromFile?: string
  readonly share?: boolean
  readonly execute?: boolean
  readonly json?: boolean
}

/** How to find the new offset of a partition. */
export type Target =
  | { readonly kind: 'offset' | 'before-end' | 'shift'; readonly count: number }
  | { readonly kind: 'look-up'; readonly at: OffsetSpec }
  /** Finds the offset by the timestamp of the group's next record, or of its last record if the group has consumed everything. */
  | { readonly kind: 'copy'; readonly timeMs: number; readonly hasReadIt: boolean }

interface Reset extends GroupPartition {
  readonly target: Target
}

export async function resetOffsets(context: CommandContext, groupId: string, options: ResetOptions): Promise<void> {
  const nowMs = context.clock.wallMs()
  const target = targetOf(options, nowMs)
  const selected = (options.topic ?? []).map(parseTopicPartitions)
  checkSelection(options)
  const fromFile = options.fromFile === undefined ? null : await readFile(context, options.fromFile, groupId)
  await using client = await context.openClient(options.bootstrap)
  const isNew = await rejectMembers(client, groupId, context.signal)
  const { signal } = context
  const committed = await committedOffsets(client, groupId, signal)
  const current = new Map(committed.map((row) => [partitionKey(row), row.offset]))
  if (fromFile !== null) await resolvePartitions(client, fromFile.map(alone), signal)
  const resets = fromFile ?? (await resetsOf(client, { selected, committed, target: target!, signal }))
  if (resets.length === 0)
    throw new NotFoundError(`Group "${groupId}" has no committed offsets: specify topics with --topic`)
  const { plan, beyond } = await planOf(client, resets, { current, signal })
  // Warn the user, because the name may be a typo, in which case the intended group would keep its old offsets.
  if (isNew) context.streams.writeError(`Group "${groupId}" does not exist. Setting offsets will create the group.\n`)
  if (target?.kind === 'look-up' && typeof target.at === 'object' && target.at.timestampMs > nowMs)
    context.streams.writeError(`${options.to} is in the future, so the group will skip all earlier records.\n`)
  if (beyond.length > 0) context.streams.writeError(beyondText(beyond, target))
  if (options.execute !== true) {
    const summary = 'Nothing was changed: add --execute to set these offsets.'
    return await printPlan(context, plan, { ...options, summary })
  }
  const offsets = plan.map(({ topic, partition, new: offset }) => ({ topic, partition, offset }))
  const outcomes = await alterGroupOffsets(client, groupId, { offsets, share: options.share === true, signal })
  const failed = new Set(outcomes.filter(({ error }) => error !== null).map(partitionKey))
  const done = plan.filter((row) => !failed.has(partitionKey(row)))
  const outcomeText = failed.size === 0 ? 'The offsets were reset.' : 'Only these offsets were reset.'
  if (done.length > 0) await printPlan(context, done, { ...options, summary: outcomeText })
  throwFirst(outcomes.map(({ error }) => error))
}

function checkSelection(options: ResetOptions): void {
  const ways = [options.to, options.shiftBy, options.byDuration, options.fromFile].filter((way) => way !== undefined)
  if (ways.length !== 1) throw new UsageError('Specify one of --to, --shift-by, --by-duration, --from-file')
  const selections = [options.topic, options.allTopics, options.fromFile].filter((one) => one !== undefined)
  if (selections.length !== 1) throw new UsageError('Specify exactly one of --topic, --all-topics, --from-file')
}

/** Returns the reset target, or null with --from-file, where the file contains the offsets. */
function targetOf(options: ResetOptions, nowMs: number): Target | null {
  if (options.shiftBy !== undefined) return { kind: 'shift', count: options.shiftBy }
  if (options.byDuration !== undefined)
    return { kind: 'look-up', at: { timestampMs: Math.max(0, nowMs - parseDuration(options.byDuration)) } }
  if (options.to === undefined) return null
  const position = parsePosition(options.to, nowMs)
  if (position.kind === 'offset') return { kind: 'offset', count: position.offset }
  if (position.kind === 'before-end') return { kind: 'before-end', count: position.count }
  return { kind: 'look-up', at: position.kind === 'time' ? { timestampMs: position.timeMs } : position.kind }
}

async function readFile(context: CommandContext, path: string, groupId: string): Promise<Reset[]> {
  const { text } = decodeText(await context.streams.wholeFile(path))
  return parseOffsetsFile(text, groupId).map(({ topic, partition, offset: count, times }) => {
    if (times === undefined) return { topic, partition, target: { kind: 'offset', count } }
    const timeMs = times.nextMs ?? times.lastMs
    if (timeMs === null) return { topic, partition, target: { kind: 'look-up', at: 'beginning' } }
    return { topic, partition, target: { kind: 'copy', timeMs, hasReadIt: times.nextMs === null } }
  })
}

/** Throws if the group has members. Returns true if the group does not exist yet. */
async function rejectMembers(client: Client, groupId: string, signal: AbortSignal): Promise<boolean> {
  const { error, members } = await describeGroup(client, groupId, signal)
  // Offsets may be set for a group that does not exist yet.
  if (error !== null && error.error !== 'GROUP_ID_NOT_FOUND') throw error
  const count = members.length
  if (count > 0)
    throw new CommandError(
      `Group "${groupId}" has ${count} ${count === 1 ? 'member' : 'members'}, whose commits would overwrite the new offsets: stop all members first`,
    )
  return error !== null
}

async function resetsOf(
  client: Client,
  options: {
    selected: readonly TopicPartitions[]
    committed: readonly GroupPartition[]
    target: Target
    signal: AbortSignal
  },
): Promise<Reset[]> {
  const { selected, committed, target, signal } = options
  if (selected.length === 0) return committed.map(({ topic, partition }) => ({ topic, partition, target }))
  return (await resolvePartitions(client, selected, signal)).map((reset) => ({ ...reset, target }))
}

function alone({ topic, partition }: GroupPartition): TopicPartitions {
  return { topic, partitions: [partition] }
}

interface PlannedOffset extends GroupPartition {
  readonly current: number | null
  readonly new: number
  readonly end: number
  readonly lag: number
}

/**
 * Returns a warning about offsets beyond the log end. A timestamp given as an offset, or an offset from another topic, would otherwise
 * silently skip all records.
 */
function beyondText(beyond: readonly PlannedOffset[], target: Target | null): string {
  const ends = beyond.map(({ topic, partition, end }) => `${topic}:${partition} at ${end}`).join(', ')
  const advice = target?.kind === 'offset' ? 'For a timestamp, use an ISO time or @milliseconds.\n' : ''
  return `These partitions end before the requested offset, so the group will skip all their records: ${ends}\n${advice}`
}

/** Computes the new offsets. `beyond` lists the partitions whose requested offset exceeds the log end offset. */
export async function planOf(
  client: Client,
  resets: readonly Reset[],
  { current, signal }: { current: ReadonlyMap<string, number>; signal: AbortSignal },
): Promise<{ readonly plan: readonly PlannedOffset[]; readonly beyond: readonly PlannedOffset[] }> {
  const lookUp = async (at: OffsetSpec): Promise<number[]> => {
    const queries = resets.map(({ topic, partition }) => ({ topic, partition, at }))
    return (await listOffsets(client, queries, { signal })).map(({ offset }) => offset)
  }
  const [beginnings, ends] = [await lookUp('beginning'), await lookUp('end')]
  const states = resets.map((reset, index): State => {
    return { reset, current: current.get(partitionKey(reset)) ?? null, end: ends[index]! }
  })
  const wanted = await wantedOffsets(client, states, signal)
  const plan = states.map(({ reset: { topic, partition }, current, end }, index) => {
    const after = Math.min(end, Math.max(beginnings[index]!, wanted[index]!))
    return { topic, partition, current, new: after, end, lag: end - after }
  })
  return { plan, beyond: plan.filter(({ end }, index) => wanted[index]! > end && end > beginnings[index]!) }
}

/** The state of a partition before its offset is reset. */
interface State {
  readonly reset: Reset
  /** The committed offset. */
  readonly current: number | null
  readonly end: number
}

/** The requested offsets, before they are clamped to the bounds of the log. */
async function wantedOffsets(client: Client, states: readonly State[], signal: AbortSignal): Promise<number[]> {
  const toFind = states.flatMap(({ reset: { topic, partition, target } }) => {
    if (target.kind === 'copy') return [{ topic, partition, at: { timestampMs: target.timeMs } }]
    return target.kind === 'look-up' ? [{ topic, partition, at: target.at }] : []
  })
  const found = await listOffsets(client, toFind, { signal })
  const toCount = states.flatMap(({ reset: { topic, partition, target }, end }) => {
    return target.kind === 'before-end' ? [{ topic, partition, count: target.count, end }] : []
  })
  const starts = await startsOfLast(client, toCount, {
    read: readerOf(client, { isolation: 'read_uncommitted', signal }),
    signal,
  })
  return states.map(({ reset: { topic, partition, target }, current, end }) => {
    if (target.kind === 'offset') return target.count
    if (target.kind === 'before-end') return starts.shift()!
    if (target.kind === 'shift') {
      if (current !== null) return current + target.count
      throw new CommandError(`The group has no committed offset for "${topic}-${partition}" to shift: use --to`)
    }
    const { offset, timestampMs } = found.shift()!
    // Skip the matching record only if it is the last in the log. Otherwise, later records may have the same timestamp, and replaying is
    // safer than skipping.
    const isLast = target.kind === 'copy' && target.hasReadIt && offset === end - 1 && timestampMs === target.timeMs
    // If no record is at or after the given time, the group resumes at the end.
    return offset < 0 || isLast ? end : offset
  })
}

async function printPlan(
  context: CommandContext,
  plan: readonly PlannedOffset[],
  { json: isJson, execute = false, summary }: ResetOptions & { readonly summary: string },
): Promise<void> {
  if (isJson === true) return await print(context, json({ executed: execute, offsets: plan }))
  const rows = plan.map((row) => [row.topic, row.partition, row.current, row.new, row.end, row.lag])
  await print(context, `${table(['TOPIC', 'PARTITION', 'CURRENT', 'NEW', 'END', 'LAG'], rows)}${summary}\n`)
}
