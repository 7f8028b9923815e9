/** Describes the progress of mirror topics. Each broker reports the partitions that it leads. */

import type { ResponseOf } from '@ottla/protocol'
import { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'
import { DescribeMirrors } from '@ottla/protocol/apis/10000-describe-mirrors.ts'
import { abortOf } from '../abort.ts'
import type { Client } from '../client.ts'
import { type AdminOptions, adminRequest, errorOf } from './call.ts'

const TOPIC_RESOURCE = 2

export type MirrorState = 'starting' | 'copying' | 'waiting' | 'failed' | 'ending' | 'ended'

const WORST_FIRST: readonly MirrorState[] = ['failed', 'waiting', 'starting', 'copying', 'ending', 'ended']

/** Returns the worst state among the partitions of a topic. */
export function worstState(mirrors: readonly MirrorDescription[]): MirrorState {
  return WORST_FIRST.find((state) => mirrors.some((mirror) => mirror.state === state)) ?? 'starting'
}

/** The total lag of the mirrors in offsets, or null if it is unknown. A failed mirror does not learn of new records. */
export function totalLag(mirrors: readonly MirrorDescription[]): number | null {
  if (mirrors.some(({ sourceOffset, state }) => sourceOffset < 0 || state === 'failed')) return null
  return mirrors.reduce((sum, { sourceOffset, endOffset }) => sum + Math.max(0, sourceOffset - endOffset), 0)
}

export interface MirrorDescription {
  readonly link: string
  readonly topic: string
  readonly partition: number
  readonly state: MirrorState
  /** All records below this offset are committed in this cluster. It is −1 if no broker reports the partition. */
  readonly endOffset: number
  /** The end offset of the partition when the source cluster last responded, or −1 until it has responded. */
  readonly sourceOffset: number
  /** How long the mirror has lagged behind the source or has been failing, in ms, or −1 if unknown. */
  readonly behindMs: number
  readonly error: string | null
}

/** Describes the mirror partitions, sorted by topic and partition. Omits partitions without a leader. */
export async function describeMirrors(
  client: Client,
  { link = null, ...options }: AdminOptions & { readonly link?: string | null } = {},
): Promise<MirrorDescription[]> {
  await client.metadata.refresh(abortOf(options))
  const nodeIds = [...client.connections.brokers.keys()]
  const responses = await Promise.all(
    nodeIds.map(
      async (nodeId) =>
        await adminRequest(client, { api: DescribeMirrors, request: { link }, reads: true, nodeId }, options),
    ),
  )
  for (const { errorCode } of responses) {
    const error = errorOf('describe the mirrors', errorCode)
    if (error !== null) throw error
  }
  return responses.flatMap(({ mirrors }) => mirrors.map(toDescription)).sort(byPartition)
}

interface TopicLeaders {
  readonly name: string
  readonly partitions: readonly { readonly partition: number; readonly leader: number }[]
}

/**
 * Adds the partitions that `describeMirrors` has omitted, with unknown offsets. A topic without any leader is
 * recognized by its `mirror.link` setting, so it stays omitted for a caller without DescribeConfigs on it.
 */
export async function withUnreportedMirrors(
  client: Client,
  { reported, topics }: { readonly reported: readonly MirrorDescription[]; readonly topics: readonly TopicLeaders[] },
  { link: wanted = null, ...options }: AdminOptions & { readonly link?: string | null } = {},
): Promise<MirrorDescription[]> {
  const byTopic = Map.groupBy(reported, ({ topic }) => topic)
  const offline = topics
    .filter(({ name, partitions }) => !byTopic.has(name) && partitions.some(({ leader }) => leader < 0))
    .map(({ name }) => name)
  const links = await linksOf(client, offline, options)
  const unreported = topics.flatMap(({ name: topic, partitions }) => {
    const link = byTopic.get(topic)?.[0]?.link ?? links.get(topic) ?? ''
    if (link === '' || (wanted !== null && link !== wanted)) return []
    const known = new Set(byTopic.get(topic)?.map(({ partition }) => partition))
    return partitions
      .filter(({ partition }) => !known.has(partition))
      .map(({ partition, leader }): MirrorDescription => {
        const state = leader < 0 ? 'waiting' : 'starting'
        const error = leader < 0 ? `${topic}-${partition} has no leader` : null
        return { link, topic, partition, state, endOffset: -1, sourceOffset: -1, behindMs: -1, error }
      })
  })
  return [...reported, ...unreported].sort(byPartition)
}

/** Uses one request, because a stopped broker can leave thousands of topics without a leader. */
async function linksOf(
  client: Client,
  topics: readonly string[],
  options: AdminOptions,
): Promise<Map<string, string | null>> {
  if (topics.length === 0) return new Map()
  const resources = topics.map((resourceName) => {
    return { resourceType: TOPIC_RESOURCE, resourceName, configurationKeys: ['mirror.link'] }
  })
  const { results } = await adminRequest(client, { api: DescribeConfigs, request: { resources }, reads: true }, options)
  return new Map(results.map(({ resourceName, configs }) => [resourceName, configs[0]?.value ?? null]))
}

function byPartition(a: MirrorDescription, b: MirrorDescription): number {
  return a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1
}

function toDescription(row: ResponseOf<typeof DescribeMirrors>['mirrors'][number]): MirrorDescription {
  return { ...row, state: row.state as MirrorState }
}
