/** kafka-consumer-groups.sh. */
import type { Client } from '@ottla/client'
import { deleteGroupOffsets, deleteGroups, type GroupListing, listGroups } from '@ottla/client/admin'
import { ProtocolError } from '@ottla/protocol'
import { parseTopicPartitions, resolvePartitions } from '../arguments/topic-partitions.ts'
import { print } from '../context.ts'
import { CONNECTION_OPTIONS, connect } from './connection.ts'
import { groupText } from './group-description.ts'
import { RESET_OPTIONS, resetGroups } from './group-reset.ts'
import { columnsText, exceptionText, linesText } from './java-text.ts'
import { parseChoice, type ScriptOptions } from './options.ts'
import { defineScript } from './script.ts'

const OPTIONS = {
  ...CONNECTION_OPTIONS,
  ...RESET_OPTIONS,
  list: 'flag',
  describe: 'flag',
  delete: 'flag',
  'reset-offsets': 'flag',
  'delete-offsets': 'flag',
  group: 'list',
  'all-groups': 'flag',
  offsets: 'flag',
  members: 'flag',
  state: 'optional',
  type: 'optional',
} as const

type Options = ScriptOptions<keyof typeof OPTIONS>

const STATES = ['PreparingRebalance', 'CompletingRebalance', 'Stable', 'Dead', 'Empty', 'Assigning', 'Reconciling']
const TYPES = ['Classic', 'Consumer']

/** As in Kafka, an error that a broker returns is printed, and the script still succeeds. */
export const consumerGroups = defineScript(OPTIONS, async (context, options) => {
  const action = options.oneOf(['list', 'describe', 'delete', 'reset-offsets', 'delete-offsets'])
  if (action !== 'list') options.oneOf(['group', 'all-groups'])
  options.onlyWith(['describe', 'delete', 'reset-offsets'], ['all-groups'])
  options.onlyWith(['reset-offsets', 'delete-offsets'], ['topic'])
  options.onlyWith(['reset-offsets'], ['dry-run'])
  const view = options.oneOf(['offsets', 'members', 'state'], 'offsets')
  const { signal } = context
  await using client = await connect(context, options)
  try {
    if (action === 'list') return await print(context, await listText(client, options, signal))
    const all = options.has('all-groups') ? await listConsumerGroups(client, signal) : null
    const groups = all?.map(({ groupId }) => groupId) ?? options.all('group').sort()
    if (action === 'reset-offsets') await resetGroups(context, client, { groups, options })
    else if (action === 'delete') await print(context, await deletionText(client, groups, signal))
    else if (action === 'delete-offsets') await print(context, await offsetDeletionText(client, options, signal))
    else for (const group of groups) await print(context, await groupText(context, client, { group, view }))
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error
    await print(context, `\nError: Executing consumer group command failed due to ${exceptionText(error)}\n`)
  }
})

async function listConsumerGroups(client: Client, signal: AbortSignal): Promise<GroupListing[]> {
  return (await listGroups(client, { signal }))
    .filter(({ protocolType }) => protocolType === 'consumer' || protocolType === '')
    .map((group) => ({ ...group, type: group.type.replace(/^./, (first) => first.toUpperCase()) }))
    .sort((a, b) => (a.groupId < b.groupId ? -1 : 1))
}

async function listText(client: Client, options: Options, signal: AbortSignal): Promise<string> {
  let groups = await listConsumerGroups(client, signal)
  const shown = (['type', 'state'] as const).filter((field) => options.has(field))
  if (shown.length === 0) return linesText(groups.map(({ groupId }) => groupId))
  for (const field of shown) {
    const typed = options.get(field)!.match(/[^,\s]+/g)
    const wanted = typed?.map((text) => parseChoice(field, text, field === 'type' ? TYPES : STATES))
    groups = groups.filter((group) => wanted?.includes(group[field]) ?? true)
  }
  const width = groups.reduce((most, { groupId }) => Math.max(most, groupId.length), 15) + 10
  const columns = { GROUP: width, ...Object.fromEntries(shown.map((field) => [field.toUpperCase(), 20])) }
  return columnsText(
    columns,
    groups.map((group) => [group.groupId, ...shown.map((field) => group[field])]),
  )
}

async function deletionText(client: Client, groups: readonly string[], signal: AbortSignal): Promise<string> {
  const outcomes = await deleteGroups(client, groups, { signal })
  const deleted = outcomes.flatMap(({ name, error }) => (error === null ? [`'${name}'`] : [])).join(', ')
  const failures = outcomes.flatMap(({ name, error }) =>
    error === null ? [] : [`* Group '${name}' could not be deleted due to: ${exceptionText(error)}`],
  )
  if (failures.length === 0) return `Deletion of requested consumer groups (${deleted}) was successful.\n`
  const rest = deleted && `\nThese consumer groups were deleted successfully: ${deleted}\n`
  return `\nError: Deletion of some consumer groups failed:\n${linesText(failures)}${rest}`
}

async function offsetDeletionText(client: Client, options: Options, signal: AbortSignal): Promise<string> {
  const group = options.required('group')
  options.checkGiven('topic')
  const partitions = await resolvePartitions(client, options.all('topic').map(parseTopicPartitions), signal)
  const outcomes = await deleteGroupOffsets(client, group, { partitions, signal })
  const rows = outcomes.map(({ topic, partition, error }) => [
    topic,
    partition,
    error ? `Error: ${exceptionText(error)}` : 'Successful',
  ])
  const summary = outcomes.every(({ error }) => error === null)
    ? `Request succeeded for deleting offsets from group ${group}.`
    : '\nError: Encountered some partition-level error, see the follow-up details.'
  return `${summary}\n\n${columnsText({ TOPIC: 15, PARTITION: 10, STATUS: 15 }, rows)}`
}
