/** Adds the offset 0 of a group's new partitions to what OffsetFetch reports. See first-subscriptions.ts. */
import type { Uuid } from '@ottla/metadata'
import type { FetchedTopics, FetchMode, GroupOffsets } from './offsets-of-groups.ts'

interface ImpliedFetch {
  readonly offsets: GroupOffsets
  readonly groupId: string
  /** The partitions that are new to the group, by topic. */
  readonly added: ReadonlyMap<string, readonly number[]>
  readonly topicIdOf: (name: string) => Uuid
  readonly mode: FetchMode
  /** Whether all offsets were requested, so that `stored` has no row for a partition without one. */
  readonly isAll: boolean
}

export function withImpliedOffsets(stored: FetchedTopics, fetch: ImpliedFetch): FetchedTopics {
  const { offsets, groupId, added, topicIdOf } = fetch
  return (fetch.isAll ? withAllRows(stored, fetch) : stored).map((topic) => {
    const name = topic.name!
    const indexes = new Set(added.get(name))
    // A negative offset that the group has stored is a reset by kafkajs, or the start of Ottla's consumer.
    const isImplied = (index: number): boolean =>
      indexes.has(index) && (offsets.current(groupId, { name, topicId: topicIdOf(name) }, index)?.offset ?? 0) >= 0
    const partitions = topic.partitions.map((row) =>
      row.committedOffset === -1 && !row.errorCode && isImplied(row.partitionIndex)
        ? { ...row, committedOffset: 0, metadata: '' }
        : row,
    )
    return { ...topic, partitions }
  })
}

function withAllRows(stored: FetchedTopics, { offsets, groupId, added, topicIdOf, mode }: ImpliedFetch): FetchedTopics {
  const rows = new Map(stored.map(({ name, partitions }) => [name!, partitions]))
  for (const [name, indexes] of added) {
    const present = rows.get(name) ?? []
    const known = new Set(present.map(({ partitionIndex }) => partitionIndex))
    const partitionIndexes = indexes.filter((index) => !known.has(index))
    const [lacking] = offsets.fetch(groupId, [{ name, topicId: topicIdOf(name), partitionIndexes }], mode)
    rows.set(name, [...present, ...lacking!.partitions])
  }
  return Array.from(rows, ([name, partitions]) => ({ name, partitions }))
}
