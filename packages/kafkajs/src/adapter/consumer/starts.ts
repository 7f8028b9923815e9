/**
 * Finds where a consumer without `fromBeginning` reads a partition that has no committed offset. The client's GroupStart
 * decides that. This file adds the offsets −1 and −2, with which kafkajs's admin client resets a partition.
 */
import { type Coordinator, listOffsets, retryRequest } from '@ottla/client'
import { type CommittedOffset, fetchAllOnce, GroupStart, type NewOffset, partitionKey } from '@ottla/client/consumer'
import { BEGINNING, END } from '../constants.ts'

type Options = ConstructorParameters<typeof GroupStart>[1]

/** How long the request for the group's offsets is retried, in ms. */
const RETRY_MS_MAX = 10_000

export class Starts {
  readonly #coordinator: Coordinator
  readonly #options: Options
  readonly #start: GroupStart
  /** The partitions that had been reset to their end when the member started, by `partitionKey`. */
  readonly #resetToEnd = new Set<string>()

  constructor(coordinator: Coordinator, options: Options) {
    this.#coordinator = coordinator
    this.#options = options
    this.#start = new GroupStart(coordinator, options)
  }

  /** Call this before the member joins. Stores the end offsets of the topics that are new to the group. */
  async add(
    { topics, matchedBy }: { topics: readonly string[]; matchedBy: readonly RegExp[] },
    signal: AbortSignal,
  ): Promise<void> {
    if (topics.length === 0 && matchedBy.length === 0) return
    const fetchAll = () => fetchAllOnce(this.#coordinator, { partitions: null, identity: null, signal })
    const rows = await retryRequest(this.#coordinator.client, fetchAll, { timeoutMs: RETRY_MS_MAX, signal })
    for (const row of rows)
      if (row.offset === END && !this.#start.isStored(row)) this.#resetToEnd.add(partitionKey(row))
    // A topic that was reset to its beginning is not new, although it has no valid offset.
    const rewound = new Set(rows.filter(({ offset }) => offset === BEGINNING).map(({ topic }) => topic))
    const others = topics.filter((topic) => !rewound.has(topic))
    await this.#start.add({ topics: others, matchedBy }, { signal })
  }

  /** Returns the first offset of each partition, and the commits that must precede the first delivery. */
  async find(
    rows: readonly CommittedOffset[],
    limits: { readonly timeoutMs: number; readonly signal: AbortSignal },
  ): Promise<{ found: NewOffset[]; unstored: NewOffset[] }> {
    const lookUp = (queries: Parameters<typeof listOffsets>[1]) =>
      listOffsets(this.#coordinator.client, queries, { isolation: this.#options.isolation, ...limits })
    const targets = rows.map((row) => ({ topic: row.topic, partition: row.partition, at: this.#targetOf(row) }))
    const queries = targets.flatMap(({ at, ...where }) => (typeof at === 'number' ? [] : [{ ...where, at }]))
    // If no record is as new as a start time, the partition starts at the end that it had before the search.
    const ends = await lookUp(queries.flatMap((query) => (typeof query.at === 'object' ? { ...query, at: 'end' } : [])))
    const listed = (await lookUp(queries)).filter(({ offset }) => offset >= 0)
    const offsets = new Map([...ends, ...listed].map((one) => [partitionKey(one), one.offset]))
    const found = targets.map(({ at, ...where }) => {
      return { ...where, offset: typeof at === 'number' ? at : offsets.get(partitionKey(where))! }
    })
    const unstored = found.filter((_, index) => !this.#start.isStored(rows[index]!))
    return { found, unstored: unstored.map((one) => this.#start.commitOf(one, one.offset)) }
  }

  #targetOf(row: CommittedOffset): ReturnType<GroupStart['of']> | 'end' {
    const start = this.#start.of(row)
    return start === 'beginning' && this.#resetToEnd.has(partitionKey(row)) ? 'end' : start
  }
}
