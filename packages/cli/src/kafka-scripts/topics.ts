/** kafka-topics.sh. */
import type { Client } from '@ottla/client'
import { createPartitions, createTopics, deleteTopics, listTopics, type NewTopic } from '@ottla/client/admin'
import { parsePair, parseWholeNamePattern, UsageError } from '../arguments/arguments.ts'
import { type CommandContext, print } from '../context.ts'
import { CommandError, EXIT_FAILED, throwFirst } from '../exit-codes.ts'
import { CONNECTION_OPTIONS, connect } from './connection.ts'
import { exceptionText, linesText, reasonOf } from './java-text.ts'
import { parseInteger, type ScriptOptions } from './options.ts'
import { defineScript } from './script.ts'
import { DESCRIBE_FILTERS, topicLines } from './topic-description.ts'

const OPTIONS = {
  ...CONNECTION_OPTIONS,
  list: 'flag',
  describe: 'flag',
  create: 'flag',
  alter: 'flag',
  delete: 'flag',
  topic: 'value',
  partitions: 'value',
  'replication-factor': 'value',
  'replica-assignment': 'value',
  config: 'list',
  'if-exists': 'flag',
  'if-not-exists': 'flag',
  'exclude-internal': 'flag',
  'topics-with-overrides': 'flag',
  'under-replicated-partitions': 'flag',
  'unavailable-partitions': 'flag',
  'under-min-isr-partitions': 'flag',
  'at-min-isr-partitions': 'flag',
} as const

type Options = ScriptOptions<keyof typeof OPTIONS>

const REPLICAS_MAX = 0x7fff
const INVALID_CONFIG =
  'requirement failed: Invalid topic config: all configs to be added must be in the format "key=val".'
const COLLISION_WARNING =
  "WARNING: Due to limitations in metric names, topics with a period ('.') or underscore ('_') could collide. To avoid issues it is best to use either, but not both.\n"

export const topics = defineScript(OPTIONS, async (context, options) => {
  const action = options.oneOf(['list', 'describe', 'create', 'alter', 'delete'])
  options.checkGiven('bootstrap-server')
  if (action !== 'list' && action !== 'describe') options.checkGiven('topic')
  if (action === 'alter') options.checkGiven('partitions')
  options.onlyWith(['create'], ['replication-factor', 'replica-assignment', 'config', 'if-not-exists'])
  options.onlyWith(['create', 'alter'], ['partitions'])
  options.onlyWith(['describe'], DESCRIBE_FILTERS)
  options.onlyWith(['describe', 'alter', 'delete'], ['if-exists'])
  options.onlyWith(['describe', 'list'], ['exclude-internal'])
  try {
    return await (action === 'create' ? create : actOnExisting)(context, options)
  } catch (error) {
    context.signal.throwIfAborted()
    await print(context, `Error while executing topic command : ${reasonOf(error)}\n`)
    context.streams.writeError(`ERROR ${exceptionText(error)}\n`)
    return EXIT_FAILED
  }
})

async function create(context: CommandContext, options: Options): Promise<void> {
  const topic = newTopic(options)
  if (/[._]/.test(topic.name)) await print(context, COLLISION_WARNING)
  await using client = await connect(context, options)
  const { error } = (await createTopics(client, [topic], { signal: context.signal }))[0]!
  if (error === null) await print(context, `Created topic ${topic.name}.\n`)
  else if (error.error !== 'TOPIC_ALREADY_EXISTS' || !options.has('if-not-exists')) throw error
}

function newTopic(options: Options): NewTopic {
  const partitions = options.integer('partitions')
  if (partitions === 0) throw new UsageError('The partitions must be greater than 0')
  if (!options.all('config').every((pair) => pair.includes('='))) throw new UsageError(INVALID_CONFIG)
  const replicationFactor = options.integer('replication-factor', { min: 1, max: REPLICAS_MAX })
  const placed = options.get('replica-assignment')?.split(',')
  const assignments = placed?.map((ids) => ids.split(':').map((id) => parseInteger('broker id', id.trim())))
  if (assignments !== undefined && (partitions ?? replicationFactor) !== undefined)
    throw new UsageError('Option --replica-assignment cannot be used with --partitions or --replication-factor')
  return {
    name: options.required('topic'),
    configs: Object.fromEntries(options.all('config').map((pair) => parsePair(pair).map((part) => part.trim()))),
    ...(partitions !== undefined && { partitions }),
    ...(replicationFactor !== undefined && { replicationFactor }),
    ...(assignments !== undefined && { assignments }),
  }
}

async function actOnExisting(context: CommandContext, options: Options): Promise<void> {
  const { signal } = context
  const total = options.integer('partitions', { min: 1 })
  await using client = await connect(context, options)
  const names = await selectedTopics(client, options, signal)
  if (options.has('list')) return await print(context, `${names.join('\n')}\n`)
  if (names.length === 0) {
    if (!options.has('topic') || options.has('if-exists')) return
    throw new CommandError(`Topic '${options.get('topic')}' does not exist as expected`)
  }
  if (options.has('describe')) {
    const filters = DESCRIBE_FILTERS.filter((filter) => options.has(filter))
    for (const name of names) await print(context, linesText(await topicLines(client, name, { filters, signal })))
    return
  }
  const outcomes = options.has('delete')
    ? await deleteTopics(client, names, { signal })
    : await createPartitions(
        client,
        names.map((name) => ({ name, total: total! })),
        { signal },
      )
  throwFirst(outcomes.map(({ error }) => error))
}

/** Except with --create, --topic is a regular expression, in which commas separate alternatives. */
async function selectedTopics(client: Client, options: Options, signal: AbortSignal): Promise<string[]> {
  const text = (options.get('topic') ?? '.*').replaceAll(' ', '').replaceAll(/^["']+|["']+$/g, '')
  const pattern = parseWholeNamePattern(text.replaceAll(',', '|'))
  return (await listTopics(client, { signal }))
    .filter(({ name, isInternal }) => pattern.test(name) && !(isInternal && options.has('exclude-internal')))
    .map(({ name }) => name)
    .sort()
}
