/** The routes that list, describe and modify topics, including their statistics, partitions and settings. */
import {
  type ConfigEntry,
  type ConfigResource,
  createTopics,
  deleteTopics,
  describeConfigs,
  describeTopics,
  incrementalAlterConfigs,
  type TopicDescription,
} from '@ottla/client/admin'
import {
  allTopics,
  isUnderReplicated,
  partitionStats,
  replicationFactorOf,
  storedParts,
  topicStats,
  withReassignments,
} from '@ottla/insight/cluster'
import { groupsOfTopic } from '@ottla/insight/groups'
import { HttpError, orThrow } from '@ottla/service'
import type { Setting, SettingChanges, Topic, TopicDefaults, TopicSummary } from '../../api.ts'
import { carryOutGrowth, previewGrowth } from '../growth.ts'
import { carryOutDeletion, oldestRecordMs, previewDeletion } from '../old-records.ts'
import { defaultsOf, previewLoss } from '../settings-loss.ts'
import { requireBrokerSettings } from '../shared-changes.ts'
import { type ApiContext, objectOf, type Route, textIn, wholeIn, wholeOf } from './route.ts'

const STATS_TOPICS_MAX = 100

export const TOPIC_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/topics',
    summary: 'List the topics that the caller may describe, by name',
    query: { internal: 'true: include internal topics' },
    gives: 'TopicSummary[]',
    handle: async ({ query }, context) => {
      const topics = await allTopics(context)
      const withInternal = query.get('internal') === 'true'
      return topics.filter(({ isInternal }) => withInternal || !isInternal).map(summaryOf)
    },
  },
  {
    method: 'POST',
    path: '/topics',
    summary: 'Create a topic',
    takes: 'NewTopic',
    handle: async ({ body }, { client }) => {
      const wanted = objectOf(body)
      const partitions = wholeIn(wanted, 'partitions')
      const replicationFactor = wholeIn(wanted, 'replicationFactor')
      const topic = {
        name: textIn(wanted, 'name'),
        ...(partitions === undefined ? {} : { partitions }),
        ...(replicationFactor === undefined ? {} : { replicationFactor }),
        configs: settingsOf(wanted['settings'] ?? {}),
      }
      const [created] = await createTopics(client, [topic])
      orThrow(created)
    },
  },
  {
    method: 'GET',
    path: '/topic-defaults',
    summary: 'Get the numbers of partitions and replicas that a new topic would have',
    query: { name: 'The new topic, for a caller who may not create topics with every name' },
    gives: 'TopicDefaults',
    handle: async ({ query }, context): Promise<TopicDefaults> => {
      const { partitions = null, replicationFactor = null } =
        (await defaultsOf(context, query.get('name') ?? undefined)) ?? {}
      return { partitions, replicationFactor }
    },
  },
  {
    method: 'GET',
    path: '/topic-figures',
    summary: `Get the sizes and record counts of at most ${STATS_TOPICS_MAX} topics`,
    query: { name: 'A topic; may be repeated' },
    gives: 'TopicFigures[]',
    handle: async ({ query }, context) => {
      const names = query.getAll('name')
      if (names.length > STATS_TOPICS_MAX) throw new HttpError(400, `Request at most ${STATS_TOPICS_MAX} topics`)
      return await topicStats(context, names)
    },
  },
  {
    method: 'GET',
    path: '/topics/{name}',
    summary: 'Describe a topic with its partitions',
    gives: 'Topic',
    handle: async ({ part }, context) => await describe(context, part('name')),
  },
  {
    method: 'DELETE',
    path: '/topics/{name}',
    summary: 'Delete a topic with all its records',
    handle: async ({ part }, { client }) => orThrow((await deleteTopics(client, [part('name')]))[0]),
  },
  {
    method: 'GET',
    path: '/topics/{name}/groups',
    summary: 'List the groups that have committed offsets or assignments for the topic',
    query: { unconfirmed: 'true: include the groups whose coordinator does not respond' },
    gives: 'TopicGroup[]',
    handle: async ({ part, query }, { client, memory }) => {
      const groups = await memory.shared(`groups of ${part('name')}`, () =>
        groupsOfTopic({ client, memory }, part('name')),
      )
      return groups.filter(({ unconfirmed }) => unconfirmed !== true || query.get('unconfirmed') === 'true')
    },
  },
  {
    method: 'GET',
    path: '/topics/{name}/partitions/plan',
    summary: 'Check whether a topic may get more partitions, and who depends on it. Changes nothing',
    query: { total: 'The new partition count' },
    gives: 'GrowthPlan',
    handle: async ({ part, query }, context) =>
      await previewGrowth(context, { topic: part('name'), total: wholeOf(query.get('total') ?? '', 'The total') }),
  },
  {
    method: 'POST',
    path: '/topics/{name}/partitions',
    summary: 'Increase the partition count of a topic, if its plan allows that',
    takes: 'PartitionTotal',
    handle: async ({ part, body }, context) => await carryOutGrowth(context, part('name'), body),
  },
  {
    method: 'GET',
    path: '/topics/{name}/oldest',
    summary: 'Get the timestamp of the oldest record',
    gives: 'OldestRecord',
    handle: async ({ part }, context) => ({ timestampMs: await oldestRecordMs(context, part('name')) }),
  },
  {
    method: 'GET',
    path: '/topics/{name}/deletions',
    summary: 'Preview the deletion of the records that are older than a timestamp. Changes nothing',
    query: { before: 'The timestamp, in milliseconds since the Unix epoch' },
    gives: 'DeletionPlan',
    handle: async ({ part, query }, context) =>
      await previewDeletion(context, part('name'), wholeOf(query.get('before') ?? '', 'The time')),
  },
  {
    method: 'POST',
    path: '/topics/{name}/deletions',
    summary: 'Delete the oldest records of partitions, according to a preview',
    takes: 'Deletion',
    handle: async ({ part, body }, { client }) => await carryOutDeletion(client, part('name'), body),
  },
  ...settingRoutes('topic', '/topics/{name}'),
  ...settingRoutes('broker', '/brokers/{id}'),
]

function settingRoutes(type: 'topic' | 'broker', path: string): Route[] {
  const resourceOf = (part: (name: string) => string): ConfigResource =>
    type === 'topic' ? { type, name: part('name') } : { type, name: String(wholeOf(part('id'), 'The broker')) }
  return [
    {
      method: 'GET',
      path: `${path}/settings`,
      summary: `List the settings of a ${type}, with their source and documentation`,
      gives: 'Setting[]',
      handle: async ({ part }, { client }) => {
        const [found] = await describeConfigs(client, [resourceOf(part)], { explained: true })
        orThrow(found)
        return found!.entries.map(settingOf)
      },
    },
    {
      method: 'POST',
      path: `${path}/settings/plan`,
      summary: `Preview what new settings of a ${type} would delete. Changes nothing`,
      takes: 'SettingChanges',
      gives: 'SettingsLoss',
      changes: false,
      handle: async ({ part, body }, context) => await previewLoss(context, resourceOf(part), changesOf(body)),
    },
    {
      method: 'PATCH',
      path: `${path}/settings`,
      summary: `Change settings of a ${type}; null restores the default. Other settings are unchanged`,
      takes: 'SettingChanges',
      handle: async ({ part, body }, { client, locked }) => {
        if (type === 'broker') requireBrokerSettings(Object.keys(objectOf(body)), locked)
        const changes = Object.entries(changesOf(body)).map(([name, value]) => {
          return { name, operation: value === null ? ('delete' as const) : ('set' as const), value }
        })
        orThrow((await incrementalAlterConfigs(client, [{ resource: resourceOf(part), changes }]))[0])
      },
    },
  ]
}

function changesOf(body: unknown): SettingChanges {
  const [wrong] = Object.entries(objectOf(body)).find(([, value]) => value !== null && typeof value !== 'string') ?? []
  if (wrong !== undefined) throw new HttpError(400, `"${wrong}" must be a string or null`)
  return body as SettingChanges
}

function summaryOf({ name, isInternal, partitions }: TopicDescription): TopicSummary {
  return {
    name,
    internal: isInternal,
    partitions: partitions.length,
    replicationFactor: replicationFactorOf(partitions),
    leaderless: partitions.filter(({ leader }) => leader < 0).length,
    underReplicated: partitions.filter(isUnderReplicated).length,
  }
}

async function describe(context: ApiContext, name: string): Promise<Topic> {
  const { client, memory } = context
  const mayAsk = () => memory.permissions.allowsOnCluster(client, 'describe')
  const [topic] = await withReassignments(client, await describeTopics(client, [name]), { mayAsk })
  orThrow(topic)
  const [stats, stored] = await Promise.all([partitionStats(context, topic!), storedParts(context, topic!)])
  const partitionList = topic!.partitions.map(({ partition: index, leader, replicas, isr: inSync }) => {
    const { start = null, end = null, bytes = null } = stats.get(index) ?? {}
    const part = stored.get(index)
    const fields = { index, leader: leader < 0 ? null : leader, replicas, inSync }
    return { ...fields, start, end, bytes, ...(part !== undefined && { stored: part }) }
  })
  return { ...summaryOf(topic!), id: topic!.topicId, partitionList }
}

function settingsOf(settings: unknown): Record<string, string> {
  const entries = Object.entries(objectOf(settings)).map(([name, value]): [string, string] => {
    if (typeof value !== 'string') throw new HttpError(400, `"${name}" must be a string`)
    return [name, value]
  })
  return Object.fromEntries(entries)
}

const SOURCES: Readonly<Record<ConfigEntry['source'], string>> = {
  unknown: 'unknown',
  topic: 'topic',
  'dynamic-broker': 'broker',
  'dynamic-default-broker': 'cluster',
  'static-broker': 'file',
  default: 'default',
  'broker-logger': 'broker',
  'client-metrics': 'cluster',
  group: 'group',
}

function settingOf(entry: ConfigEntry): Setting {
  return {
    name: entry.name,
    value: entry.isSensitive ? null : entry.value,
    isDefault: entry.source === 'default',
    source: SOURCES[entry.source],
    defaultValue: entry.isSensitive ? null : entry.defaultValue,
    readOnly: entry.isReadOnly,
    secret: entry.isSensitive,
    explanation: entry.documentation,
  }
}
