/**
 * Fetches the data that `ottla top` shows. One request to each broker returns the sizes of all topics, so that they can
 * be sorted by traffic. Record counts and group lag are fetched for the visible rows, and for some off-screen rows in
 * rotation.
 */
import { type Clock, pause } from '@ottla/base/time'
import type { Client } from '@ottla/client'
import { describeLogDirs, describeTopics, listExistingOffsets, type TopicDescription } from '@ottla/client/admin'
import {
  ClusterMemory,
  type ClusterState,
  mayOmitCoordinators,
  mayOmitTopics,
  RESPONSE_MS_MAX,
  readCluster,
  withReassignments,
} from '@ottla/insight/cluster'
import { describe, groupProblems } from '@ottla/insight/groups'
import { NewestRecords } from '@ottla/insight/records'
import type { GroupSummary } from '@ottla/insight/views'
import { EXIT_DENIED, exitCodeOf } from '../exit-codes.ts'
import type { ClusterReader, ClusterStats, PageLocation, Reading, Shown, TopicStats } from './readings.ts'

/**
 * The number of groups that each refresh queries in addition to the visible ones, because a group that is off-screen
 * may start to lag.
 */
const GROUPS_AHEAD = 20
/** Record counts are always fetched for this many of the busiest topics, even if they are off-screen. */
const TOPICS_AHEAD = 20
const GROUPS_MS_MAX = 1_000
/** The overview counts the records of all topics only if the cluster has at most this many partitions. */
const COUNTED_PARTITIONS_MAX = 1_000
const RANKS = { ahead: 5, stopped: 4, stuck: 3, behind: 2, 'catching-up': 1, fine: 0 } as const

export class BrokersReader implements ClusterReader {
  readonly #client: Client
  readonly #signal: AbortSignal
  readonly #memory: ClusterMemory
  #groupsRead: Promise<void> | null = null
  #records: { readonly topic: string; readonly newest: NewestRecords } | null = null

  constructor(client: Client, { clock, signal }: { clock: Clock; signal: AbortSignal }) {
    this.#client = client
    this.#signal = signal
    this.#memory = new ClusterMemory(clock)
  }

  async read(location: PageLocation, shown: Shown | 'all'): Promise<Reading> {
    switch (location.page) {
      case 'overview': {
        const reading = this.#readGroups(shown).then(
          () => true,
          () => false,
        )
        const [cluster, omission] = await Promise.all([this.#cluster(shown), this.#omissionOfGroups()])
        const isRead = await reading
        const groups = isRead ? this.#sortedGroups() : null
        const ofGroups = groupProblems(groups ?? [], this.#client.ports.clock.wallMs())
        return {
          page: 'overview',
          ...cluster,
          groups,
          ...omission,
          ...(ofGroups.length > 0 && { groupProblems: ofGroups }),
        }
      }
      case 'groups': {
        const [isPartial, omission] = await Promise.all([
          this.#isPartial(),
          this.#omissionOfGroups(),
          this.#readGroups(shown),
        ])
        return { page: 'groups', groups: this.#sortedGroups(), isPartial, ...omission }
      }
      case 'topic':
        return await this.#topic(location.name, shown)
      case 'group': {
        const access = { client: this.#client, memory: this.#memory }
        const [group, isPartial] = await Promise.all([describe(access, location.name), this.#isPartial()])
        return { page: 'group', name: location.name, group, isPartial }
      }
      case 'record':
        throw new Error('A record page must use the data of its topic page')
      default:
        return { page: location.page, ...(await this.#cluster(location.page === 'topics' ? shown : null)) }
    }
  }

  async #isPartial(): Promise<boolean> {
    return await this.#memory.shared('partial', () => mayOmitTopics({ client: this.#client, memory: this.#memory }))
  }

  async #omissionOfGroups(): Promise<{ mayOmitGroups?: true }> {
    const access = { client: this.#client, memory: this.#memory }
    return (await mayOmitCoordinators(access, 'groups')) ? { mayOmitGroups: true } : {}
  }

  /** Fetches the cluster statistics. `shown` is null if no topic statistics are needed. */
  async #cluster(shown: Shown | 'all' | null): Promise<ClusterStats> {
    const state = await readCluster({ client: this.#client, memory: this.#memory })
    const { controllerId, brokers, hosts, problems, isPartial } = state
    if (shown === null) return { controllerId, brokers, hosts, problems, isPartial, topics: [] }
    const topics = state.topics.filter(({ isInternal }) => !isInternal)
    const sizes = sizesOf(state)
    const partitions = topics.reduce((sum, topic) => sum + topic.partitions.length, 0)
    const isAll = shown === 'all' || partitions <= COUNTED_PARTITIONS_MAX
    const rows = topics.map((topic) => this.#sizeOf(topic, sizes)).toSorted(byTraffic)
    const busiest = rows.slice(0, TOPICS_AHEAD).map(({ name }) => name)
    const names = new Set(shown === 'all' ? [] : [...shown.topics, ...busiest])
    const ends = await this.#ends(isAll ? topics : topics.filter(({ name }) => names.has(name)))
    const stats = rows.map((row) => this.#withRecords(row, ends))
    return { controllerId, brokers, hosts, problems, isPartial, topics: stats.toSorted(byTraffic) }
  }

  #sizeOf({ name, partitions }: TopicDescription, sizes: ReadonlyMap<string, Sum> | null): TopicStats {
    const counted = sizes?.get(name)
    const size = counted?.parts === partitions.length ? counted : null
    const bytes = size?.total ?? null
    const bytesIn = size === null ? null : this.#memory.growth.of(`bytes ${name}`, size.total, size.parts)
    return { name, partitions: partitions.length, bytes, bytesIn, recordsIn: null }
  }

  #withRecords(stats: TopicStats, ends: ReadonlyMap<string, Sum>): TopicStats {
    const end = ends.get(stats.name)
    if (end?.parts !== stats.partitions) return stats
    return { ...stats, recordsIn: this.#memory.growth.of(`records ${stats.name}`, end.total, end.parts) }
  }

  /** Returns the sum of the end offsets of each topic. Omits topics that cannot be counted. */
  async #ends(topics: readonly TopicDescription[]): Promise<ReadonlyMap<string, Sum>> {
    const { metadata } = this.#client
    await metadata.findAll(
      topics.map(({ name }) => name),
      { signal: this.#signal },
    )
    const queries = topics.flatMap(({ name: topic, partitions }) =>
      partitions
        .filter(({ partition }) => metadata.leader(topic, partition) !== undefined)
        .map(({ partition }) => ({ topic, partition, at: 'end' as const })),
    )
    const options = { timeoutMs: RESPONSE_MS_MAX, signal: this.#signal }
    const found = await listExistingOffsets(this.#client, queries, options).catch(() => [])
    return sums(found.flatMap((end) => (end === null ? [] : [[end.topic, end.offset] as const])))
  }

  async #topic(name: string, shown: Shown | 'all'): Promise<Reading> {
    const described = await describeTopics(this.#client, [name], { signal: this.#signal })
    const mayAsk = () => this.#memory.permissions.allowsOnCluster(this.#client, 'describe')
    const [topic] = await withReassignments(this.#client, described, { signal: this.#signal, mayAsk })
    if (topic === undefined || topic.error !== null) throw topic?.error ?? new Error(`Topic "${name}" does not exist`)
    if (this.#records?.topic !== name) this.#records = { topic: name, newest: new NewestRecords(this.#client, name) }
    const led = topic.partitions.filter(({ leader }) => leader >= 0).map(({ partition }) => partition)
    const limit = shown === 'all' ? 1 : Math.max(1, shown.records)
    const wanted = { topics: [{ topic: name, partitions: led }], timeoutMs: RESPONSE_MS_MAX, signal: this.#signal }
    const [directories, ends, records] = await Promise.all([
      describeLogDirs(this.#client, wanted).catch(() => []),
      this.#ends([topic]),
      this.#records.newest.read({ partitions: led, limit, signal: this.#signal }).catch(nullIfDenied),
    ])
    const stats = this.#withRecords(this.#sizeOf(topic, sizesOf({ topics: [topic], directories })), ends)
    return { page: 'topic', name, stats: stats, partitions: topic.partitions, records }
  }

  async #readGroups(shown: Shown | 'all'): Promise<void> {
    const access = { client: this.#client, memory: this.#memory }
    const { groups } = this.#memory
    await groups.list(this.#client, { signal: this.#signal })
    if (shown === 'all') return await groups.refresh(access, { first: [], count: Number.POSITIVE_INFINITY })
    // The first query for a group may be slow, because it reads the commits of the last hour. Meanwhile the list is
    // shown without lag.
    this.#groupsRead ??= groups
      .refresh(access, { first: shown.groups, count: shown.groups.length + GROUPS_AHEAD })
      .catch(() => {})
      .finally(() => {
        this.#groupsRead = null
      })
    const waiting = new AbortController()
    const enough = pause(GROUPS_MS_MAX, { timers: this.#client.ports.timers, signal: waiting.signal })
    await Promise.race([this.#groupsRead, enough])
    waiting.abort()
  }

  /** Returns the groups, least healthy first. */
  #sortedGroups(): GroupSummary[] {
    const rank = ({ verdict }: GroupSummary): number => (verdict === null ? -1 : RANKS[verdict])
    return this.#memory.groups.all.toSorted(
      (a, b) => rank(b) - rank(a) || (b.lag ?? -1) - (a.lag ?? -1) || (a.name < b.name ? -1 : 1),
    )
  }
}

function nullIfDenied(error: unknown): null {
  if (exitCodeOf(error) === EXIT_DENIED) return null
  throw error
}

function byTraffic(a: TopicStats, b: TopicStats): number {
  const [byBytes, byRecords] = [(b.bytesIn ?? 0) - (a.bytesIn ?? 0), (b.recordsIn ?? 0) - (a.recordsIn ?? 0)]
  return byBytes || byRecords || (b.bytes ?? 0) - (a.bytes ?? 0) || (a.name < b.name ? -1 : 1)
}

/** The sum of the offsets of a topic's partitions. */
interface Sum {
  readonly total: number
  /** How many partitions were counted. */
  readonly parts: number
}

function sums(values: readonly (readonly [topic: string, value: number])[]): ReadonlyMap<string, Sum> {
  const byTopic = new Map<string, Sum>()
  for (const [topic, value] of values) {
    const { total, parts } = byTopic.get(topic) ?? { total: 0, parts: 0 }
    byTopic.set(topic, { total: total + value, parts: parts + 1 })
  }
  return byTopic
}

/** Returns the sizes of the leader replicas, or null if the user is not authorized to describe the log directories. */
function sizesOf({
  topics,
  directories,
}: Pick<ClusterState, 'topics' | 'directories'>): ReadonlyMap<string, Sum> | null {
  if (directories.length === 0) return null
  const leaders = new Map(topics.map(({ name, partitions }) => [name, partitions.map(({ leader }) => leader)]))
  return sums(
    directories.flatMap(({ nodeId, replicas }) =>
      replicas
        .filter(({ topic, partition, isFuture }) => !isFuture && leaders.get(topic)?.[partition] === nodeId)
        .map(({ topic, sizeBytes }) => [topic, sizeBytes] as const),
    ),
  )
}
