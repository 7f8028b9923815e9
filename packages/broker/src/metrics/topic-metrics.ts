/**
 * The metrics of topics and groups. The offset and lag metrics use kafka_exporter's names, so that its dashboards and
 * alerts work.
 *
 * The health monitor of `ottla start` supplies a group's lag in seconds, and its lag on the partitions of which this
 * broker has no in-sync replica. Without a judgement, as in an embedded broker, the seconds are estimated from the end
 * offsets at earlier scrapes. The partitions that a total lacks are counted. While there is one, a lag of 0 seconds is
 * omitted, because a member may be stuck there.
 *
 * There may be tens of thousands of series, so the text is generated in short chunks, and client requests are served
 * between the chunks.
 */
import { EndOffsets, escaped } from '@ottla/base/metrics'
import type { Clock } from '@ottla/base/time'
import type { MetadataImage } from '@ottla/metadata'
import type { GroupCoordinator } from '../coordinator/group/group-coordinator.ts'
import type { Partition } from '../partition/partition.ts'
import type { Partitions } from '../partition/partitions.ts'
import { type MetricName, metricHead } from './definitions.ts'
import type { JudgedLag } from './judged-health.ts'

export interface TopicMetricsOptions {
  readonly partitions: Partitions
  readonly groups: GroupCoordinator
  readonly image: () => Pick<MetadataImage, 'topicsByName'>
  readonly clock: Clock
  /** Whether there is a series for each partition. */
  readonly byPartition: () => boolean
}

/** The partitions hosted on this broker, grouped by topic name. */
type Held = ReadonlyMap<string, readonly Partition[]>

/** The committed offsets and the lag of a group on one topic. */
interface TopicLag {
  /** The formatted labels: `consumergroup="…",topic="…"`. */
  readonly labels: string
  readonly offsets: readonly (readonly [index: number, committed: number, lag: number | null])[]
  /** The total lag, or null if that of no partition is known. */
  readonly sum: number | null
  readonly waitingSeconds: number
  /** The numbers of partitions whose lag is unknown, by reason. */
  readonly unknown: { readonly uncommitted: number; readonly remote: number }
}

interface TopicPartitions {
  readonly held: readonly Partition[]
  /** The number of the topic's partitions if members subscribe to it, and 0 otherwise. */
  readonly consumedCount: number
  readonly remoteLag: (index: number) => number | null
}

interface GroupLag {
  /** The formatted label: `consumergroup="…"`. */
  readonly labels: string
  readonly members: number
  readonly topics: readonly TopicLag[]
  readonly judged: JudgedLag | undefined
}

export class TopicMetrics {
  readonly #options: TopicMetricsOptions
  readonly #ends = new WeakMap<Partition, EndOffsets>()

  constructor(options: TopicMetricsOptions) {
    this.#options = options
  }

  /** Yields the metrics text in small chunks, so that generating it does not block the event loop. */
  *parts(judged: ReadonlyMap<string, JudgedLag> = new Map()): Generator<string, void, void> {
    const held = Map.groupBy(this.#options.partitions.all(), ({ topicName }) => topicName)
    yield ''
    yield* this.#topics(held)
    yield* this.#groups(held, judged)
  }

  *#topics(held: Held): Generator<string, void, void> {
    yield metricHead('ottla_topic_bytes_total')
    for (const [topic, partitions] of held) {
      const [bytesIn, bytesOut] = [
        sum(partitions, ({ traffic }) => traffic.inBytes),
        sum(partitions, ({ traffic }) => traffic.outBytes),
      ]
      const line = (direction: string, value: number): string =>
        `ottla_topic_bytes_total{topic="${topic}",direction="${direction}"} ${value}\n`
      yield line('in', bytesIn) + line('out', bytesOut)
    }
    if (!this.#options.byPartition()) return
    const name = 'kafka_topic_partition_current_offset'
    yield metricHead(name)
    for (const [topic, partitions] of held) {
      const led = partitions.filter(({ isLeader }) => isLeader)
      yield led.map((one) => `${name}{topic="${topic}",partition="${one.index}"} ${one.highWatermark}\n`).join('')
    }
  }

  *#groups(held: Held, judgements: ReadonlyMap<string, JudgedLag>): Generator<string, void, void> {
    const groups: GroupLag[] = []
    for (const { groupId, members, subscribed, offsets } of this.#options.groups.progress()) {
      const labels = `consumergroup="${escaped(groupId)}"`
      const judged = judgements.get(groupId)
      const { topicsByName } = this.#options.image()
      const consumed = new Set([...subscribed].filter((topic) => topicsByName.has(topic)))
      const topics = Array.from(new Set([...offsets.keys(), ...consumed]), (topic) => {
        const consumedCount = consumed.has(topic) ? topicsByName.get(topic)!.partitions.length : 0
        const remoteLag = (index: number) => judged?.lags[`${index} ${topic}`] ?? null
        const partitions = { held: held.get(topic) ?? [], consumedCount, remoteLag }
        return this.#topicLag(`${labels},topic="${topic}"`, offsets.get(topic) ?? new Map(), partitions)
      })
      groups.push({ labels, members, topics, judged })
      yield ''
    }
    yield* series('kafka_consumergroup_members', groups, ({ labels, members }) => [[labels, members]])
    yield* series('kafka_consumergroup_lag_sum', groups, ({ topics }) =>
      topics.flatMap(({ labels, sum: lag }) => (lag === null ? [] : [[labels, lag]])),
    )
    yield* series('ottla_group_lag_seconds', groups, (group) => {
      // A group without lag needs no judgement, so the first scrape has its age too.
      const isEstimated =
        group.judged === undefined || (group.judged.lagSeconds === null && group.topics.every((one) => one.sum === 0))
      const seconds = isEstimated ? estimatedSeconds(group) : group.judged!.lagSeconds
      return seconds === null ? [] : [[group.labels, seconds]]
    })
    yield* series('ottla_group_unknown_lag_partitions', groups, ({ topics }) =>
      topics.flatMap(({ labels, unknown }) =>
        Object.entries(unknown).flatMap(([reason, count]) =>
          count === 0 ? [] : [[`${labels},reason="${reason}"`, count]],
        ),
      ),
    )
    if (!this.#options.byPartition()) return
    const topics = groups.flatMap((group) => group.topics)
    yield* series('kafka_consumergroup_current_offset', topics, ({ labels, offsets }) =>
      offsets.map(([index, committed]) => [`${labels},partition="${index}"`, committed]),
    )
    yield* series('kafka_consumergroup_lag', topics, ({ labels, offsets }) =>
      offsets.flatMap(([index, , lag]) => (lag === null ? [] : [[`${labels},partition="${index}"`, lag]])),
    )
  }

  #topicLag(
    labels: string,
    committed: ReadonlyMap<number, { readonly offset: number }>,
    { held, consumedCount, remoteLag }: TopicPartitions,
  ): TopicLag {
    const nowMs = this.#options.clock.wallMs()
    const byIndex = new Map(held.filter(({ isInIsr }) => isInIsr).map((partition) => [partition.index, partition]))
    let waitingSeconds = 0
    const offsets = Array.from(committed, ([index, { offset }]): TopicLag['offsets'][number] => {
      const partition = byIndex.get(index)
      if (partition === undefined) return [index, offset, remoteLag(index)]
      const { highWatermark, logStartOffset } = partition
      const ends = this.#ends.get(partition) ?? new EndOffsets()
      this.#ends.set(partition, ends)
      ends.observe(highWatermark, nowMs)
      const lag = Math.max(0, highWatermark - Math.max(offset, logStartOffset))
      const { afterMs, beforeMs } = ends.appendedBetween(offset)
      if (lag > 0)
        waitingSeconds = Math.max(waitingSeconds, (nowMs - (Number.isFinite(afterMs) ? afterMs : beforeMs)) / 1000)
      return [index, offset, lag]
    })
    const total = offsets.reduce<number | null>((all, [, , lag]) => (lag === null ? all : (all ?? 0) + lag), null)
    const unknown = { uncommitted: 0, remote: offsets.filter(([, , lag]) => lag === null).length }
    for (let index = 0; index < consumedCount; index++) {
      if (committed.has(index)) continue
      const partition = byIndex.get(index)
      if (partition === undefined) unknown.remote += Number(remoteLag(index) === null)
      else if (partition.highWatermark > partition.logStartOffset) unknown.uncommitted++
    }
    return { labels, offsets, sum: total, waitingSeconds, unknown }
  }
}

function estimatedSeconds({ topics }: GroupLag): number | null {
  const known = topics.filter((topic) => topic.sum !== null)
  const seconds = Math.max(...known.map(({ waitingSeconds }) => waitingSeconds))
  const isGuess = seconds === 0 && topics.some(({ unknown }) => unknown.uncommitted + unknown.remote > 0)
  return known.length === 0 || isGuess ? null : seconds
}

/** Yields all samples of one metric together, because the Prometheus text format requires them to be contiguous. */
function* series<T>(
  name: MetricName,
  rows: readonly T[],
  samplesOf: (row: T) => readonly (readonly [labels: string, value: number])[],
): Generator<string, void, void> {
  yield metricHead(name)
  for (const row of rows)
    yield samplesOf(row)
      .map(([labels, value]) => `${name}{${labels}} ${value}\n`)
      .join('')
}

function sum(partitions: readonly Partition[], measure: (partition: Partition) => number): number {
  return partitions.reduce((total, partition) => total + measure(partition), 0)
}
