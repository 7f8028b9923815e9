/**
 * The history of the metadata, which lets a broker detect that the store has gone back in time. Store revisions cannot
 * show that, because a restored store reuses them or skips ahead.
 *
 *   key               document
 *   history/terms     { v, terms: [[id, timeline, first]], revisionOffset,    the latest controller terms, oldest first
 *                       markedSince? }
 *   history/counter   { v, counter }                                          incremented by each commit of a controller
 *   history/hold      { v, id, reason, isOverwritten? }                       exists while the cluster is on hold
 *
 * A controller adds its term, with a random id, in its first commit. Two stores that continue from the same snapshot
 * therefore have different terms, even if their counters are equal.
 */
import { assert } from '@ottla/base'
import type { Uuid } from '@ottla/protocol'
import type { Change, ChangeSet } from '../store/metadata-store.ts'
import { arrayOf, decode, encode, numberOf, stringOf } from './document-fields.ts'

export const HISTORY_PREFIX = 'history/'
const TERMS_KEY = `${HISTORY_PREFIX}terms`
export const COUNTER_KEY = `${HISTORY_PREFIX}counter`
export const HOLD_KEY = `${HISTORY_PREFIX}hold`

/** The number of terms that the history retains. */
export const TERMS_MAX = 1000
/** The operations and the bytes that `advanceHistory` adds to a commit. */
export const HISTORY_OPERATIONS_MAX = 2
export const HISTORY_BYTES_MAX = 64 * TERMS_MAX

export interface Term {
  readonly id: Uuid
  /** Starts at 0, and increases with each recovery. */
  readonly timeline: number
  /** The counter after the term's first commit. */
  readonly first: number
}

export interface Hold {
  /** Distinguishes this hold from earlier ones. */
  readonly id: Uuid
  readonly reason: string
  /** Whether a recovery has begun to replace the store's documents with those of a broker's copy. */
  readonly isOverwritten: boolean
}

export interface History {
  /** Empty until a controller's first commit. Clusters below level 5 of `ottla.metadata` had none. */
  readonly terms: readonly Term[]
  /** Brokers add this to each revision of the store (`store/shifted-store.ts`). */
  readonly revisionOffset: number
  /**
   * The revision since which every controller has marked its unclean elections, or null. A controller of 0.6.0 or
   * earlier marks none, and drops this field with its first commit.
   */
  readonly markedSince: number | null
  readonly counter: number
  /** The revision of the counter's document, or 0 if there is none. */
  readonly revision: number
  readonly hold: Hold | null
}

/** Identifies one state of the metadata. */
export interface Position {
  readonly timeline: number
  readonly term: Uuid
  readonly counter: number
}

export const NO_HISTORY: History = {
  terms: [],
  revisionOffset: 0,
  markedSince: null,
  counter: 0,
  revision: 0,
  hold: null,
}

/** Returns the history after the changes. Ignores changes of other documents. Throws DocumentError. */
export function applyToHistory(history: History, changes: readonly Change[]): History {
  return changes.reduce(applyChange, history)
}

function applyChange(history: History, { key, value, revision }: Change): History {
  switch (key) {
    case TERMS_KEY:
      return {
        ...history,
        ...(value === null ? { terms: [], revisionOffset: 0, markedSince: null } : decodeTerms(value)),
      }
    case COUNTER_KEY:
      if (value === null) return { ...history, counter: 0, revision: 0 }
      return { ...history, counter: numberOf(decode(key, value)['counter']), revision }
    case HOLD_KEY:
      return { ...history, hold: value === null ? null : decodeHold(value) }
    default:
      return history
  }
}

/** Returns the latest position, or null if the history is empty. */
export function positionOf({ terms, counter }: History): Position | null {
  const last = terms.at(-1)
  return last === undefined ? null : { timeline: last.timeline, term: last.id, counter }
}

export function timelineOf({ terms }: History): number {
  return terms.at(-1)?.timeline ?? 0
}

/** Whether the metadata passed through this position. Every history contains the position null. */
export function containsPosition({ terms, counter }: History, position: Position | null): boolean {
  if (position === null) return true
  const index = terms.findIndex(({ id }) => id === position.term)
  if (index >= 0) return position.counter < (terms[index + 1]?.first ?? counter + 1)
  // The position may be older than every retained term.
  return terms.length === TERMS_MAX && position.counter < terms[0]!.first && position.timeline <= terms[0]!.timeline
}

/**
 * Whether a broker at this position proves that the store has gone back in time. A position of an earlier timeline does
 * not, because the recovery that ended that timeline has given it up.
 */
export function isAheadOf(position: Position | null, history: History): boolean {
  return position !== null && position.timeline >= timelineOf(history) && !containsPosition(history, position)
}

/**
 * Returns the writes that record one more commit of a term. They conflict unless the store is at the history's latest
 * position.
 */
export function advanceHistory(history: History, term: Pick<Term, 'id' | 'timeline'>): ChangeSet {
  assert(term.timeline >= timelineOf(history), 'The timeline must not decrease')
  const counter = history.counter + 1
  const puts = [{ key: COUNTER_KEY, value: encode({ counter }) }]
  if (history.terms.at(-1)?.id !== term.id) {
    const terms = [...history.terms, { ...term, first: counter }].slice(-TERMS_MAX)
    const rows = terms.map(({ id, timeline, first }) => [id, timeline, first])
    const { revisionOffset, markedSince } = history
    puts.push({ key: TERMS_KEY, value: encode({ terms: rows, revisionOffset, markedSince: markedSince ?? undefined }) })
  }
  return { ifRevision: [{ key: COUNTER_KEY, revision: history.revision }], puts, deletes: [] }
}

export function encodeHold({ id, reason, isOverwritten }: Hold): string {
  return encode({ id, reason, ...(isOverwritten && { isOverwritten }) })
}

function decodeHold(text: string): Hold {
  const { id, reason, isOverwritten } = decode(HOLD_KEY, text)
  return { id: stringOf(id), reason: stringOf(reason), isOverwritten: isOverwritten === true }
}

function decodeTerms(text: string): Pick<History, 'terms' | 'revisionOffset' | 'markedSince'> {
  const fields = decode(TERMS_KEY, text)
  const terms = arrayOf(fields['terms']).map((row) => {
    const [id, timeline, first] = arrayOf(row)
    return { id: stringOf(id), timeline: numberOf(timeline), first: numberOf(first) }
  })
  const markedSince = fields['markedSince'] === undefined ? null : numberOf(fields['markedSince'])
  return { terms, revisionOffset: numberOf(fields['revisionOffset']), markedSince }
}
