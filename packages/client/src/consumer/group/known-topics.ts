/**
 * Decides which partitions a group with `from: 'end'` has been waiting for, so that it reads them from their beginning.
 * The others start at their end. Pure. ../README.md has the invariant.
 */
import type { GroupState } from './offset-requests.ts'

export interface SubscribedTopic {
  readonly name: string
  /** Whether the group has stored an offset or a start in the topic. */
  readonly isStarted: boolean
}

export interface KnownTopicsInput {
  readonly state: GroupState
  /** The existing topics of the subscription. */
  readonly topics: readonly SubscribedTopic[]
  /** The patterns by which some of them were found. */
  readonly patterns: readonly RegExp[]
}

/** Returns for each topic how many of its first partitions start at their end. */
export function oldPartitionCounts({ state, topics, patterns }: KnownTopicsInput): Map<string, number> {
  const counts = new Map(state.subscriptions?.map(({ name, oldPartitionCount }) => [name, oldPartitionCount]))
  const declared = declaredIn(state)
  // Without declarations, as on Kafka, a pattern is known to the group if the group has started in one of its topics.
  const known =
    declared.size > 0
      ? [...declared].flatMap(patternIn)
      : patterns.filter((pattern) => topics.some(({ name, isStarted }) => isStarted && matches([pattern], name)))
  const withRows = new Set(state.offsets.map(({ topic }) => topic))
  const countOf = ({ name, isStarted }: SubscribedTopic): number => {
    if (isStarted) return 0
    // The group's offsets in the topic were deleted, or reset to the end.
    if (counts.get(name) === -1 || withRows.has(name)) return Number.POSITIVE_INFINITY
    // Another client has subscribed to the topic, and may never have had a record to commit there.
    if (declared.size === 0 && counts.has(name)) return counts.get(name)!
    if (matches(patterns, name) && matches(known, name)) return 0
    return counts.get(name) ?? Number.POSITIVE_INFINITY
  }
  return new Map(topics.map((topic) => [topic.name, countOf(topic)]))
}

/** Whether the group has declared a topic in which it has no offset, so that its next start reads all of it. */
export function awaits(state: GroupState, name: string): boolean {
  const patterns = [...declaredIn(state)].flatMap(patternIn)
  const counts = oldPartitionCounts({ state, topics: [{ name, isStarted: false }], patterns })
  return counts.get(name) === 0 && (declaredIn(state).has(name) || matches(patterns, name))
}

/** Returns what the coordinator has yet to store of this subscription. A pattern stands for the topics that it matches. */
export function undeclared(state: GroupState, names: readonly string[], patterns: readonly RegExp[]): string[] {
  if (state.subscriptions === null) return []
  const declared = declaredIn(state)
  return [...patterns.map(String), ...names.filter((name) => !matches(patterns, name))].filter(
    (name) => !declared.has(name),
  )
}

/** `search` ignores the position that a global expression keeps between calls of `test`. */
export function matches(patterns: readonly RegExp[], topic: string): boolean {
  return patterns.some((pattern) => topic.search(pattern) >= 0)
}

function declaredIn({ subscriptions }: GroupState): Set<string> {
  return new Set(subscriptions?.filter(({ isDeclared }) => isDeclared).map(({ name }) => name))
}

function patternIn(name: string): RegExp[] {
  const [, source, flags] = /^\/(.*)\/(\w*)$/s.exec(name) ?? []
  try {
    return source === undefined ? [] : [new RegExp(source, flags)]
  } catch {
    // A member on a later JavaScript runtime has declared it.
    return []
  }
}
