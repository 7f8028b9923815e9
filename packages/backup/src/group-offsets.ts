/** Fits the groups' offsets, which a run reads first, to the records that it has copied afterwards. */
import {
  encodeFinished,
  finishedOf,
  type GroupBackup,
  type GroupOffset,
  type PartitionBackup,
  type TopicBackup,
} from './manifest.ts'

/**
 * Keeps the offsets of the backup's topics, and moves each into its partition's range. A consumer whose offset is out
 * of range would apply `auto.offset.reset`, which skips all records by default.
 */
export function withinTopics(
  groups: readonly GroupBackup[],
  topics: readonly TopicBackup[],
  isReplaced: (topic: TopicBackup) => boolean,
): GroupBackup[] {
  const byName = new Map(topics.map((topic) => [topic.name, topic]))
  const moved = groups.map((group) => ({
    ...group,
    offsets: group.offsets.flatMap((row) => {
      const topic = byName.get(row.topic)
      const stored = topic?.partitions[row.partition]
      if (stored === undefined) return []
      return [isReplaced(topic!) ? rewound(row, stored) : within(row, stored)]
    }),
  }))
  return moved.filter(({ offsets, settings }) => offsets.length > 0 || Object.keys(settings).length > 0)
}

function within(row: GroupOffset, stored: PartitionBackup): GroupOffset {
  const { startOffset, endOffset, damage } = stored
  const finished = finishedOf(row)
  const reached = (finished?.at(-1)?.last ?? row.offset - 1) + 1
  // Progress beyond the end belongs to records that the cluster has lost, so it says nothing about the others.
  if (reached > endOffset && damage === undefined) return rewound(row, stored)
  const offset = Math.min(Math.max(row.offset, startOffset), endOffset)
  if (offset === row.offset && reached <= endOffset) return row
  const left = finished
    ?.map(({ first, last }) => ({ first: Math.max(first, offset), last: Math.min(last, endOffset - 1) }))
    .filter(({ first, last }) => first <= last)
  return { ...positionOf(row), offset, ...(left && { finished: encodeFinished(left) }) }
}

function rewound(row: GroupOffset, { startOffset }: PartitionBackup): GroupOffset {
  return { ...positionOf(row), offset: startOffset }
}

function positionOf({ topic, partition, metadata }: GroupOffset) {
  return { topic, partition, metadata }
}
