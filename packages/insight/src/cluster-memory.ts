/**
 * What is cached for one user between two requests: results that several pages ask for at the same time, and the
 * last counts, from which rates are computed. Nothing is read while nobody asks.
 */
import { type Clock, systemClock } from '@ottla/base/time'
import { type Client, listOffsets } from '@ottla/client'
import type { LogDirectory, TopicDescription } from '@ottla/client/admin'
import { ANSWER_MS_MAX } from './cluster/log-directories.ts'
import { CommitHistory } from './groups/commit-history.ts'
import { FIGURES_MAX, figures, isJudged, withoutFigures } from './groups/describe-groups.ts'
import type { GroupAccess } from './groups/group-lag.ts'
import { PastEnds } from './groups/past-ends.ts'
import { RecordTimes } from './groups/record-times.ts'
import { ReadableTopics } from './records/readable-topics.ts'
import type { GroupSummary, GroupsBehind, Rates } from './views.ts'

const FRESH_MS = 1_000
const SHARE_OF_TIME = 10
/** However long it took: people wait for a broker to come back, and want to see it. */
const SHARED_MS_MAX = 30_000
/** Above it, the ends of all partitions cost too much for a figure on the first page. */
const COUNTED_PARTITIONS_MAX = 2_000

const FURTHEST_SHOWN = 5
const FURTHEST_ASKED = 20
const UNKNOWN = { members: null, lag: null, lagSeconds: null, verdict: null }

/** A mean over this time keeps rows from changing places all the time. */
const RATE_WINDOW_MS = 10_000
/** A name that is counted no more is forgotten. */
const RATE_FORGOTTEN_MS = 60_000

/** What a view is read with. Each user has a memory of their own, because another user may not be authorized to see its content. */
export interface Access {
  readonly client: Client
  readonly memory: ClusterMemory
}

interface Counted {
  readonly topics: readonly TopicDescription[]
  /** Empty if the caller has no right to see the state of the brokers. Then it sees no traffic either. */
  readonly directories: readonly LogDirectory[]
  /** The bytes that the brokers have received and sent, which Kafka's protocol does not report. Null unless all brokers were counted. */
  readonly traffic: { readonly brokers: number; readonly inBytes: number; readonly outBytes: number } | null
}

interface LedPartition {
  readonly topic: string
  readonly partition: number
  readonly leader: number
}

export class ClusterMemory {
  readonly commits = new CommitHistory()
  readonly groups = new KnownGroups()
  readonly readable = new ReadableTopics()
  readonly recordTimes = new RecordTimes(this.readable)
  readonly pastEnds = new PastEnds()
  readonly #shared = new Map<string, { readonly value: Promise<unknown>; untilMs: number }>()
  /** When a broker did not answer the last time. */
  #doubtMs = Number.NEGATIVE_INFINITY
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly growth: GrowthRates

  constructor(clock: Pick<Clock, 'monotonicMs'> = systemClock) {
    this.#clock = clock
    this.growth = new GrowthRates(clock)
  }

  /**
   * What all pages that are open ask for again and again is computed once for all of them. It counts for a second, or for ten times
   * as long as it took: so a cluster with thousands of topics does not spend its time on being watched. A failure counts for those
   * who wait for it, and no longer.
   */
  async shared<T>(name: string, compute: () => Promise<T>): Promise<T> {
    const startMs = this.#clock.monotonicMs()
    const known = this.#shared.get(name)
    if (known !== undefined && startMs < known.untilMs) return (await known.value) as T
    // Callers name topics, also some that are not there.
    for (const [old, { untilMs }] of this.#shared) if (untilMs <= startMs) this.#shared.delete(old)
    const value = compute()
    const entry = { value, untilMs: Number.POSITIVE_INFINITY }
    this.#shared.set(name, entry)
    try {
      await value
    } catch (error) {
      if (this.#shared.get(name) === entry) this.#shared.delete(name)
      throw error
    }
    const nowMs = this.#clock.monotonicMs()
    const keptMs = this.#doubtMs >= startMs ? 0 : SHARE_OF_TIME * (nowMs - startMs)
    entry.untilMs = nowMs + Math.min(SHARED_MS_MAX, Math.max(FRESH_MS, keptMs))
    return await value
  }

  /** A broker does not answer. What was computed may say the opposite, and took long only because of that broker. */
  doubt(): void {
    this.#doubtMs = this.#clock.monotonicMs()
    const untilMs = this.#doubtMs + FRESH_MS
    for (const entry of this.#shared.values())
      if (Number.isFinite(entry.untilMs)) entry.untilMs = Math.min(entry.untilMs, untilMs)
  }

  /** After a change: the caller wants to see it. */
  forget(): void {
    this.#shared.clear()
  }

  async rates(client: Client, { topics, directories, traffic }: Counted): Promise<Rates> {
    const led = topics.flatMap(({ name, partitions }) =>
      partitions
        .filter(({ leader }) => leader >= 0)
        .map(({ partition, leader }) => ({ topic: name, partition, leader })),
    )
    const isSeen = directories.length > 0
    const counted = led.length > COUNTED_PARTITIONS_MAX ? null : await endsOf(client, led).catch(() => null)
    return {
      // Without a count, the growth of the logs is near it.
      bytesIn: !isSeen
        ? null
        : traffic === null
          ? this.growth.of('growth', bytesOf(led, directories), directories.length)
          : this.growth.of('bytes in', traffic.inBytes, traffic.brokers),
      bytesOut: traffic === null || !isSeen ? null : this.growth.of('bytes out', traffic.outBytes, traffic.brokers),
      recordsIn: counted === null ? null : this.growth.of('records', counted, led.length),
    }
  }
}

function bytesOf(led: readonly LedPartition[], directories: readonly LogDirectory[]): number {
  const leaders = new Set(led.map(({ topic, partition, leader }) => `${leader} ${partition} ${topic}`))
  return directories
    .flatMap(({ nodeId, replicas }) => replicas.map((one) => ({ ...one, nodeId })))
    .filter(({ nodeId, topic, partition }) => leaders.has(`${nodeId} ${partition} ${topic}`))
    .reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
}

async function endsOf(client: Client, led: readonly { topic: string; partition: number }[]): Promise<number> {
  const ends = await listOffsets(
    client,
    led.map(({ topic, partition }) => ({ topic, partition, at: 'end' as const })),
    { timeoutMs: ANSWER_MS_MAX },
  )
  return ends.reduce((sum, { offset }) => sum + offset, 0)
}

/**
 * Knows the figures of thousands of groups by asking for some at a time: for those that somebody looks at or that are behind, and then
 * for the ones that nobody has asked for the longest time. So a look costs the same with any number of groups.
 */
class KnownGroups {
  /** The ones that were asked for last are at the end. */
  #groups = new Map<string, GroupSummary>()

  /** Those that were not asked for yet have names and states only. */
  get all(): readonly GroupSummary[] {
    return [...this.#groups.values()]
  }

  /** Looks which groups there are. Their figures stay. */
  async list(client: Client, options: { signal?: AbortSignal } = {}): Promise<void> {
    const listed = new Map((await withoutFigures(client, options)).map((group) => [group.name, group]))
    const isNew = ({ name }: GroupSummary): boolean => !this.#groups.has(name)
    const known = this.all.flatMap((group) => {
      const now = listed.get(group.name)
      return now === undefined ? [] : [{ ...group, state: now.state }]
    })
    this.#groups = new Map([...[...listed.values()].filter(isNew), ...known].map((group) => [group.name, group]))
  }

  /** Asks for the figures of so many groups, of these at first. */
  async ask(access: GroupAccess, { first, count }: { first: readonly string[]; count: number }): Promise<void> {
    const wanted = first.filter((name) => this.#groups.has(name))
    const names = [...new Set([...wanted, ...this.#groups.keys()])].slice(0, count)
    const found = new Map((await figures(access, names)).map((group) => [group.name, group]))
    for (const name of names) {
      const last = this.#groups.get(name)
      // It was deleted meanwhile.
      if (last === undefined) continue
      this.#groups.delete(name)
      // What was known of a group that does not answer is old.
      this.#groups.set(name, found.get(name) ?? { ...last, ...UNKNOWN })
    }
  }

  /** Which groups do not keep up. */
  async look(access: GroupAccess): Promise<GroupsBehind> {
    await this.list(access.client)
    const late = this.#byLag().filter(({ lag }) => (lag ?? 0) > 0)
    await this.ask(access, { first: late.slice(0, FURTHEST_ASKED).map(({ name }) => name), count: FIGURES_MAX })
    const counted = this.#byLag().filter(isJudged)
    return {
      total: this.#groups.size,
      counted: counted.length,
      behind: counted.filter(({ verdict }) => verdict !== null && verdict !== 'fine').length,
      furthest: counted.slice(0, FURTHEST_SHOWN),
    }
  }

  #byLag(): GroupSummary[] {
    return this.all.toSorted((a, b) => (b.lag ?? 0) - (a.lag ?? 0))
  }
}

interface Sample {
  readonly atMs: number
  readonly added: number
}

interface LastCount {
  readonly count: number
  readonly parts: number
  /** The oldest first. */
  readonly samples: readonly Sample[]
}

/** Computes how much is added in a second, from counts that are taken again and again. */
export class GrowthRates {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #counted = new Map<string, LastCount>()

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  /**
   * In a second. Null at the first count of a name, and when the count is the sum of fewer or more parts than before: a partition whose
   * leader is back brings all its records at once. Deleted records make a count smaller, and are not counted.
   */
  of(name: string, count: number, parts: number): number | null {
    const atMs = this.#clock.monotonicMs()
    this.#forget(atMs)
    const before = this.#counted.get(name)
    const known = before?.parts === parts ? before : undefined
    const last = known?.samples.at(-1)
    const added = known === undefined || last === undefined ? 0 : last.added + Math.max(0, count - known.count)
    const all = [...(known?.samples ?? []), { atMs, added }]
    const samples = all.slice(
      Math.max(
        0,
        all.findLastIndex((one) => atMs - one.atMs >= RATE_WINDOW_MS),
      ),
    )
    // The names are in the order of their last counts.
    this.#counted.delete(name)
    this.#counted.set(name, { count, parts, samples })
    const [first] = samples
    return first === undefined || first.atMs === atMs ? null : ((added - first.added) / (atMs - first.atMs)) * 1000
  }

  #forget(nowMs: number): void {
    for (const [name, { samples }] of this.#counted) {
      if (nowMs - samples.at(-1)!.atMs < RATE_FORGOTTEN_MS) return
      this.#counted.delete(name)
    }
  }
}
