/** Resolves the table names of a statement to topics, and provides a snapshot of each. A snapshot is reused while its topic is unchanged. */
import { join } from 'node:path'
import type { Client } from '@ottla/client'
import { describeTopics } from '@ottla/client/admin'
import { withoutUpperBounds } from './query/condition.ts'
import type { Narrowing } from './query/narrowing.ts'
import type { Path } from './query/syntax-tree.ts'
import type { RegistrySource } from './rows/schema-decoders.ts'
import { extentOf, fullPlan, narrowedPlan, type OffsetRange, type ScanProgress } from './scan.ts'
import { type Notice, TopicSnapshot, VIEWS, type View } from './topic-snapshot.ts'

export interface TopicReference {
  readonly path: Path
  readonly topic: string
  readonly view: View
  /** The database schema in which the view must be created so that the table reference resolves to it. */
  readonly schema: string
  readonly name: string
}

/** The state of a topic at the start of a statement. */
export interface TopicState {
  readonly id: string
  readonly extent: readonly OffsetRange[]
}

/** A snapshot and the table references that use it. The references name the same topic, and are all raw or all decoded. */
export interface Binding {
  readonly references: readonly TopicReference[]
  readonly snapshot: TopicSnapshot
  readonly isPartial: boolean
}

export interface TopicTablesOptions {
  readonly client: Client
  readonly registry: RegistrySource
  readonly directory: string
  readonly onProgress: (progress: ScanProgress) => void
}

/** Resolves a table name to a topic, or returns null. An exact match takes precedence over a case-insensitive match. */
export function resolveTopic(path: Path, topics: readonly string[]): TopicReference | null {
  if (path.length > 2) return null
  const name = path.at(-1)!
  const schema = path.length === 1 ? 'topics' : path[0]!
  const view = VIEWS.find((one) => one === schema.toLowerCase())
  const find = (wanted: string): string | undefined => {
    const matches = topics.filter((topic) => topic.toLowerCase() === wanted.toLowerCase())
    if (matches.includes(wanted)) return wanted
    if (matches.length > 1) throw new Error(`"${wanted}" is ambiguous: write one of ${matches.join(', ')}`)
    return matches[0]
  }
  const topic = view === undefined ? undefined : find(name)
  if (topic !== undefined) return { path, topic, view: view!, schema, name }
  const dotted = path.length === 2 ? find(path.join('.')) : undefined
  return dotted === undefined ? null : { path, topic: dotted, view: 'topics', schema, name }
}

/** Returns a notice if a name such as `raw.orders` resolved to a view of the topic `orders`, although a topic named `raw.orders` exists. */
export function hiddenTopicNotices({ path, topic }: TopicReference, topics: readonly string[]): Notice[] {
  const written = path.join('.')
  const hidden = topics.find((other) => other.toLowerCase() === written.toLowerCase())
  if (hidden === undefined || hidden.toLowerCase() === topic.toLowerCase()) return []
  const text = `${written} reads the topic "${topic}". To read the topic "${hidden}", write its name in double quotes`
  return [{ text, isLoss: false }]
}

export class TopicTables {
  readonly #options: TopicTablesOptions
  /** The last snapshot of each topic, raw or decoded, and a description of its contents. */
  readonly #snapshots = new Map<string, { readonly content: string; readonly snapshot: TopicSnapshot }>()
  #fileCount = 0

  constructor(options: TopicTablesOptions) {
    this.#options = options
  }

  async stateOf(topic: string, { signal }: { signal: AbortSignal }): Promise<TopicState> {
    const { client } = this.#options
    const { error, partitions, topicId } = (await describeTopics(client, [topic], { signal }))[0]!
    if (error !== null) throw error
    const numbers = partitions.map(({ partition }) => partition)
    return { id: topicId, extent: await extentOf({ client, topic, signal }, numbers) }
  }

  /** Takes a snapshot of each topic that a statement references. If `narrowing` is set, there is only one reference. */
  async bind(
    references: readonly TopicReference[],
    options: { states: ReadonlyMap<string, TopicState>; narrowing: Narrowing | null; signal: AbortSignal },
  ): Promise<Binding[]> {
    const bindings: Binding[] = []
    for (const group of Map.groupBy(references, snapshotKey).values()) {
      const state = options.states.get(group[0]!.topic)!
      bindings.push({ references: group, ...(await this.#snapshotFor(group[0]!, { ...options, state })) })
    }
    return bindings
  }

  async #snapshotFor(
    reference: TopicReference,
    { state, narrowing, signal }: { state: TopicState; narrowing: Narrowing | null; signal: AbortSignal },
  ): Promise<{ snapshot: TopicSnapshot; isPartial: boolean }> {
    const { topic, view } = reference
    const source = { client: this.#options.client, topic, signal }
    const key = snapshotKey(reference)
    const cached = this.#snapshots.get(key)
    const full = fullPlan(state.extent)
    const fullContent = JSON.stringify([state.id, full])
    // Do not reuse the snapshot of an empty topic, because its columns come from a schema that may have changed.
    if (cached?.content === fullContent && full.ranges.length > 0) return { ...cached, isPartial: false }
    const plan =
      narrowing === null ? full : await narrowedPlan(source, { extent: state.extent, ...needsOf(view, narrowing) })
    const content = JSON.stringify([state.id, plan])
    cached?.snapshot[Symbol.dispose]()
    this.#snapshots.delete(key)
    const path = join(this.#options.directory, `${this.#fileCount++}.jsonl`)
    const snapshot = await TopicSnapshot.take(source, { ...this.#options, plan, path, isRaw: view === 'raw' })
    this.#snapshots.set(key, { content, snapshot })
    const isPartial = content !== fullContent
    // Only the `topics` and `latest` views have columns that depend on the scanned records.
    const expected = view === 'topics' || view === 'latest' ? (narrowing?.columns ?? []) : []
    if (!isPartial || expected.every((name) => snapshot.hasColumn(name))) return { snapshot, isPartial }
    return await this.#snapshotFor(reference, { state, narrowing: null, signal })
  }
}

function snapshotKey({ topic, view }: TopicReference): string {
  return view === 'raw' ? `raw/${topic}` : topic
}

/** LIMIT is not pushed down for the `latest` and `rejected` views, because the scan does not count their rows. */
function needsOf(view: View, { condition, rowsMax }: Narrowing): Omit<Narrowing, 'columns'> {
  return {
    condition: view === 'latest' ? withoutUpperBounds(condition) : condition,
    rowsMax: view === 'topics' || view === 'raw' ? rowsMax : Infinity,
  }
}
