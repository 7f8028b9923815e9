/**
 * kafka-configs.sh: its arguments, and the settings of topics, brokers and groups. client-configs.ts has quotas and
 * SCRAM users.
 */
import type { Client } from '@ottla/client'
import {
  adminRequest,
  errorOf,
  incrementalAlterConfigs,
  listBrokers,
  listConfigResources,
  listGroups,
  listTopics,
} from '@ottla/client/admin'
import { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'
import { UsageError } from '../arguments/arguments.ts'
import { type CommandContext, print } from '../context.ts'
import { throwFirst } from '../exit-codes.ts'
import { alterClients, type Changes, describeClients, type Entity, isOfClients } from './client-configs.ts'
import { CONNECTION_OPTIONS, connect, readProperties } from './connection.ts'
import { linesText } from './java-text.ts'
import { parseChoice, type ScriptOptions } from './options.ts'
import { defineScript } from './script.ts'

const OPTIONS = {
  ...CONNECTION_OPTIONS,
  describe: 'flag',
  alter: 'flag',
  all: 'flag',
  'add-config': 'value',
  'add-config-file': 'value',
  'delete-config': 'list',
  'entity-type': 'list',
  'entity-name': 'list',
  'entity-default': 'flag',
  topic: 'value',
  broker: 'value',
  group: 'value',
  client: 'value',
  user: 'value',
  ip: 'value',
  'broker-defaults': 'flag',
  'client-defaults': 'flag',
  'user-defaults': 'flag',
  'ip-defaults': 'flag',
} as const

type Options = ScriptOptions<keyof typeof OPTIONS>

const TYPES = ['topic', 'broker', 'group', 'client', 'user', 'ip'] as const
const RESOURCE_TYPES = { topic: 2, broker: 4, group: 32 } as const
type ResourceType = keyof typeof RESOURCE_TYPES

/** The sources of a value, by their code. */
const SOURCES = [
  'UNKNOWN',
  'DYNAMIC_TOPIC_CONFIG',
  'DYNAMIC_BROKER_CONFIG',
  'DYNAMIC_DEFAULT_BROKER_CONFIG',
  'STATIC_BROKER_CONFIG',
  'DEFAULT_CONFIG',
  'DYNAMIC_BROKER_LOGGER_CONFIG',
  'DYNAMIC_CLIENT_METRICS_CONFIG',
  'DYNAMIC_GROUP_CONFIG',
]

export const configs = defineScript(OPTIONS, async (context, options) => {
  const isChange = options.oneOf(['describe', 'alter']) === 'alter'
  options.onlyWith(['alter'], ['add-config', 'add-config-file', 'delete-config'])
  const entities = entitiesOf(options)
  if (isChange && entities.some((entity) => entity.name === undefined))
    throw new UsageError('--alter needs --entity-name or --entity-default for each --entity-type')
  const changes = isChange ? changesOf(context, options) : null
  const { signal } = context
  const { type, name } = entities[0]!
  await using client = await connect(context, options)
  if (changes === null) {
    const lines = isOfClients(type)
      ? await describeClients(client, entities, signal)
      : await describeResources(client, { type, name }, { isAll: options.has('all'), signal })
    return await print(context, linesText(lines))
  }
  if (isOfClients(type)) await alterClients(client, entities, { changes, signal })
  else {
    const list = [...changes].map(
      ([key, value]) => ({ name: key, value, operation: value === null ? 'delete' : 'set' }) as const,
    )
    const outcomes = await incrementalAlterConfigs(client, [{ resource: { type, name: name ?? '' }, changes: list }], {
      signal,
    })
    throwFirst(outcomes.map(({ error }) => error))
  }
  const what = name === null ? `default config for ${type}s in the cluster` : `config for ${type} ${name}`
  await print(context, `Completed updating ${what}.\n`)
})

function entitiesOf(options: Options): Entity[] {
  const names = options.given.filter(([option]) => option === 'entity-name' || option === 'entity-default')
  const plurals = TYPES.map((type) => `${type}s`)
  const entities = options.all('entity-type').map((text, at): Entity => {
    const [option, name] = names[at] ?? []
    return {
      type: TYPES[plurals.indexOf(parseChoice('--entity-type', text, plurals))]!,
      name: option === 'entity-default' ? null : name,
    }
  })
  if (names.length > entities.length)
    throw new UsageError('Each --entity-name or --entity-default needs an --entity-type')
  for (const type of TYPES) {
    if (options.has(type)) entities.push({ type, name: options.get(type) })
    if (options.given.some(([option]) => option === `${type}-defaults`)) entities.push({ type, name: null })
  }
  const types = entities.map(({ type }) => type).sort()
  if (types.length !== 1 && types.join() !== 'client,user')
    throw new UsageError("Specify one entity type. Only 'users' and 'clients' may be specified together")
  // An empty name, as from an unset variable, would stand for all brokers.
  if (entities.some(({ type, name }) => name === '' || (name === null && (type === 'topic' || type === 'group'))))
    throw new UsageError('The entity needs a name')
  return entities
}

function changesOf(context: CommandContext, options: Options): Changes {
  const changes = new Map<string, string | null>()
  for (const list of options.all('delete-config')) for (const name of list.split(',')) changes.set(name.trim(), null)
  for (const [name, value] of readProperties(context, { path: options.get('add-config-file') }))
    changes.set(name, value)
  // Square brackets group a value that has commas. The message omits the text, which may have a password.
  for (const pair of options.get('add-config')?.match(/(?:\[.*?\](?=\s*(?:,|$))|[^,])+/gs) ?? []) {
    const [, name, grouped, plain] = /^([^=]+)=\s*(?:\[(.*)\]\s*|(.*))$/s.exec(pair) ?? []
    if (name === undefined) throw new UsageError('Invalid --add-config: expected "key=val" or "key=[val1,val2]"')
    changes.set(name.trim(), (grouped ?? plain!).trim())
  }
  if (changes.size === 0) throw new UsageError('--alter needs --add-config, --add-config-file or --delete-config')
  return changes
}

async function describeResources(
  client: Client,
  { type, name }: Entity & { readonly type: ResourceType },
  { isAll, signal }: { readonly isAll: boolean; readonly signal: AbortSignal },
): Promise<string[]> {
  const existing = await namesOf(client, type, signal)
  if (name !== undefined && !existing.includes(name))
    return [`The ${type} '${name}' doesn't exist and doesn't have dynamic config.`]
  const lines: string[] = []
  for (const one of name === undefined ? existing : [name]) {
    // The Admin API omits the synonyms.
    const resources = [{ resourceType: RESOURCE_TYPES[type], resourceName: one ?? '', configurationKeys: null }]
    const node = type === 'broker' && one !== null ? { nodeId: Number(one) } : {}
    const call = { api: DescribeConfigs, request: { resources, includeSynonyms: true }, reads: true, ...node }
    const result = (await adminRequest(client, call, { signal })).results[0]!
    throwFirst([errorOf(`describe the ${type}`, result.errorCode, result.errorMessage)])
    const title = `${isAll ? 'All' : 'Dynamic'} configs for ${type} ${one}`
    lines.push(`${one === null ? 'Default configs for brokers in the cluster' : title} are:`)
    const own = `DYNAMIC_${one === null ? 'DEFAULT_' : ''}${type.toUpperCase()}_CONFIG`
    const shown = result.configs.filter(({ configSource }) => isAll || SOURCES[configSource] === own)
    for (const entry of shown.sort((a, b) => (a.name < b.name ? -1 : 1))) {
      const synonyms = entry.synonyms.map((other) => `${SOURCES[other.source]}:${other.name}=${other.value}`)
      lines.push(`  ${entry.name}=${entry.value} sensitive=${entry.isSensitive} synonyms={${synonyms.join(', ')}}`)
    }
  }
  return lines
}

async function namesOf(client: Client, type: ResourceType, signal: AbortSignal): Promise<(string | null)[]> {
  if (type === 'topic') return (await listTopics(client, { signal })).map(({ name }) => name)
  if (type === 'broker') return [...(await listBrokers(client, signal)).map(({ nodeId }) => `${nodeId}`), null]
  const groups = (await listGroups(client, { signal })).map(({ groupId }) => groupId)
  return [...new Set([...groups, ...(await listConfigResources(client, type, { signal }))])]
}
