/** The routes for the cluster and its brokers. */
import { VERSION } from '@ottla/base'
import {
  describeMirrors,
  listGroups,
  type MirrorDescription,
  totalLag,
  withUnreportedMirrors,
  worstState,
} from '@ottla/client/admin'
import { CLUSTER, onTopic } from '@ottla/insight/access'
import {
  type Access,
  allTopics,
  lastHour,
  mayOmitCoordinators,
  RESPONSE_MS_MAX,
  readCluster,
} from '@ottla/insight/cluster'
import type { ClusterOverview, MirrorSummary } from '../../api.ts'
import type { ApiContext, Route } from './route.ts'

export const CLUSTER_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/cluster',
    summary: 'Describe the cluster, its brokers and its current problems',
    gives: 'ClusterOverview',
    handle: async (_, context): Promise<ClusterOverview> => {
      const shared = await context.memory.shared('overview', () => overview(context))
      // Otherwise the password is for a proxy.
      const takesPassword = context.security().mechanism !== null || context.isCallerShared
      return {
        ...shared,
        ...(takesPassword && /^Basic /i.test(context.headers['authorization'] ?? '') && { hasPassword: true }),
      }
    },
  },
  {
    method: 'GET',
    path: '/last-hour',
    summary: 'Get the traffic of the last hour, and the lag of the groups that lag most',
    gives: 'LastHour',
    handle: async (_, { client, memory }) =>
      await memory.shared('last-hour', async () => {
        const behind = await memory.shared('groups-behind', () => memory.groups.laggingGroups({ client, memory }))
        const groups = behind.furthest.filter(({ lag, protocol }) => lag !== null && protocol !== 'share')
        return await lastHour(
          { client, memory },
          groups.map(({ name }) => name),
        )
      }),
  },
  {
    method: 'GET',
    path: '/mirrors',
    summary: 'List the topics that cluster links mirror',
    gives: 'MirrorSummary[]',
    handle: async (_, { client, memory }) =>
      await memory.shared('mirrors', async () => await mirrors({ client, memory })),
  },
]

async function mirrors({ client, memory }: Access): Promise<MirrorSummary[]> {
  const bound = { timeoutMs: RESPONSE_MS_MAX }
  const reported = await describeMirrors(client, bound)
  const topics = await allTopics({ client, memory })
  return mirrorSummaries(await withUnreportedMirrors(client, { reported, topics }, bound))
}

export function mirrorSummaries(all: readonly MirrorDescription[]): MirrorSummary[] {
  const topics = Map.groupBy(all, ({ link, topic }) => `${link} ${topic}`)
  return Array.from(topics.values(), (parts) => {
    const { link, topic } = parts[0]!
    return {
      link,
      topic,
      partitions: parts.length,
      state: worstState(parts),
      behind: totalLag(parts),
      error: parts.find(({ error }) => error !== null)?.error ?? null,
    }
  })
}

async function hiddenParts({ client, memory }: Access): Promise<string[]> {
  const needs = {
    brokers: { ...CLUSTER, operation: 'describe' },
    settings: { ...CLUSTER, operation: 'describeConfigs' },
    commits: onTopic('read', '__consumer_offsets'),
    audit: onTopic('read', '__audit_log'),
  } as const
  const parts = Object.keys(needs) as (keyof typeof needs)[]
  const shown = await memory.permissions.filter(client, parts, (part) => needs[part])
  // A user who may read the brokers' settings can find an audit topic with another name.
  return parts.filter((part) => !shown.includes(part === 'audit' && shown.includes('settings') ? 'settings' : part))
}

async function overview({
  client,
  memory,
  user,
  signedInAs,
  readOnly,
  locked,
  security,
  traffic: countTraffic,
}: ApiContext): Promise<ClusterOverview> {
  const hidden = await hiddenParts({ client, memory })
  const [state, groups, mayOmitGroups, traffic] = await Promise.all([
    readCluster({ client, memory }),
    listGroups(client, { timeoutMs: RESPONSE_MS_MAX }).catch(() => null),
    mayOmitCoordinators({ client, memory }, 'groups'),
    countTraffic(),
  ])
  const { clusterId, controllerId, brokers, hosts, topics, directories, problems, isPartial } = state
  const byBroker = [...Map.groupBy(directories, ({ nodeId }) => nodeId)]
  const cordoned = byBroker.filter(([, own]) => own.every(({ isCordoned }) => isCordoned)).map(([id]) => id)
  return {
    clusterId,
    version: VERSION,
    bootstrap: brokers.map(({ address }) => address).join(','),
    user,
    signedInAs,
    readOnly,
    ...(locked.length > 0 && { locked }),
    ...(hidden.length > 0 && { hidden }),
    security: security(),
    controllerId,
    brokers,
    ...(cordoned.length > 0 && { cordoned }),
    hosts,
    topics: topics.filter(({ isInternal }) => !isInternal).length,
    applicationTopics: topics.filter(({ name, isInternal }) => !isInternal && name !== '_schemas').length,
    partitions: topics.reduce((sum, { partitions }) => sum + partitions.length, 0),
    groups: groups?.length ?? null,
    ...(mayOmitGroups && { mayOmitGroups }),
    problems,
    ...(isPartial && { partial: true }),
    rates: await memory.rates(client, {
      topics,
      directories,
      traffic: traffic?.brokers === brokers.length ? traffic : null,
    }),
  }
}
