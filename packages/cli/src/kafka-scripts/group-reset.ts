/** `kafka-consumer-groups.sh --reset-offsets`. */
import type { Client } from '@ottla/client'
import { committedOffsets } from '@ottla/client/admin'
import { partitionKey } from '@ottla/client/consumer'
import { errorsOf, executeOffsetReset, planOffsetReset, type ResetTarget } from '@ottla/insight/changes'
import { parsePosition, UsageError } from '../arguments/arguments.ts'
import { nameCell } from '../arguments/offsets-file.ts'
import { parseTopicPartitions, resolvePartitions } from '../arguments/topic-partitions.ts'
import { describeGroup } from '../cluster/coordinators.ts'
import { type CommandContext, print } from '../context.ts'
import { throwFirst } from '../exit-codes.ts'
import { columnsText, linesText } from './java-text.ts'
import type { ScriptOptions } from './options.ts'

export const RESET_OPTIONS = {
  topic: 'list',
  'all-topics': 'flag',
  'dry-run': 'flag',
  execute: 'flag',
  export: 'flag',
  'to-earliest': 'flag',
  'to-latest': 'flag',
  'to-current': 'flag',
  'to-offset': 'value',
  'to-datetime': 'value',
  'by-duration': 'value',
  'shift-by': 'value',
} as const

type Options = Omit<ScriptOptions<keyof typeof RESET_OPTIONS>, 'given'>

const TARGETS = [
  'to-earliest',
  'to-latest',
  'to-current',
  'to-offset',
  'to-datetime',
  'by-duration',
  'shift-by',
] as const
const END: ResetTarget = { kind: 'end' }
const DURATION = /^P(?=.)(?:(\d+)D)?(?:T(?=.)(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d+)?)S)?)?$/i
const DURATION_UNITS_MS = [86_400_000, 3_600_000, 60_000, 1000]

export async function resetGroups(
  context: CommandContext,
  client: Client,
  { groups, options }: { readonly groups: readonly string[]; readonly options: Options },
): Promise<void> {
  const { signal } = context
  const target = targetOf(options, context.clock.wallMs())
  options.oneOf(['topic', 'all-topics'])
  const mode = options.oneOf(['execute', 'dry-run'], 'dry-run')
  if (!options.has(mode))
    context.streams.writeError('WARN: No action will be performed as the --execute option is missing.\n')
  const selected = await resolvePartitions(client, options.all('topic').map(parseTopicPartitions), signal)
  const rows: (string | number)[][] = []
  const resetOne = async (group: string): Promise<void> => {
    const { error, members, state } = await describeGroup(client, group, signal)
    if (error !== null && error.error !== 'GROUP_ID_NOT_FOUND') throw error
    if (members.length > 0) {
      const problem = `Assignments can only be reset if the group '${group}' is inactive`
      return await print(context, `\nError: ${problem}, but the current state is ${state}.\n`)
    }
    const committed = await committedOffsets(client, group, signal)
    const current = new Set(committed.map(partitionKey))
    const resets = (options.has('topic') ? selected : committed).map((one) => {
      return { ...one, target: options.has('to-current') && !current.has(partitionKey(one)) ? END : target }
    })
    const plan = await planOffsetReset(client, resets, { committed, signal })
    const result =
      mode === 'execute' ? await executeOffsetReset(client, group, { plan, signal }) : { done: plan, failed: [] }
    rows.push(...result.done.map((row) => [group, row.topic, row.partition, row.new]))
    throwFirst(errorsOf(result))
  }
  const show = () => print(context, offsetsText(rows, { groups, options }))
  try {
    for (const group of groups) await resetOne(group)
  } catch (error) {
    if (mode === 'execute' && rows.length > 0) await show()
    throw error
  }
  await show()
}

function offsetsText(
  rows: readonly (string | number)[][],
  { groups, options }: { readonly groups: readonly string[]; readonly options: Options },
): string {
  return options.has('export')
    ? `${linesText(
        rows.map((row) =>
          row
            .slice(groups.length === 1 ? 1 : 0)
            .map((cell) => (typeof cell === 'string' ? nameCell(cell) : cell))
            .join(),
        ),
      )}\n`
    : `\n${columnsText({ GROUP: 15, TOPIC: 15, PARTITION: 10, 'NEW-OFFSET': 0 }, rows)}`
}

function targetOf(options: Options, nowMs: number): ResetTarget {
  const name = options.oneOf(TARGETS)
  const bounds = { min: Number.MIN_SAFE_INTEGER, max: Number.MAX_SAFE_INTEGER }
  if (name === 'to-earliest') return { kind: 'beginning' }
  if (name === 'to-latest') return END
  if (name === 'to-current') return { kind: 'shift', count: 0 }
  if (name === 'to-offset') return { kind: 'offset', offset: options.integer(name, bounds)! }
  if (name === 'shift-by') return { kind: 'shift', count: options.integer(name, bounds)! }
  const text = options.required(name)
  const timeMs = name === 'by-duration' ? nowMs - durationMsOf(text) : timeMsOf(text, nowMs)
  return { kind: 'time', timeMs: Math.max(0, timeMs) }
}

function durationMsOf(text: string): number {
  const parts = DURATION.exec(text)
  if (parts === null) throw new UsageError(`Invalid --by-duration "${text}": expected PnDTnHnMnS`)
  return Math.round(DURATION_UNITS_MS.reduce((sum, unitMs, at) => sum + unitMs * Number(parts[at + 1] ?? 0), 0))
}

/** As in Kafka, a time without a zone is in UTC. */
function timeMsOf(text: string, nowMs: number): number {
  const position = text.includes('T') ? parsePosition(/T.*[Z+-]/.test(text) ? text : `${text}Z`, nowMs) : null
  if (position?.kind === 'time') return position.timeMs
  throw new UsageError(`Invalid --to-datetime "${text}": expected YYYY-MM-DDThh:mm:ss.sss`)
}
