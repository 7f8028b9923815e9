/**
 * Owns what a broker remembers of a reader's fetches (KIP-227), so that a request names only the partitions that have changed, and the
 * response only those with news. Pure. Each request is made with `next`, and ends with `answered`, `refused` or `lost`.
 *
 * A broker may drop a session at any time, or keep none. Then the next request names all partitions again. So does one after a lost
 * answer, because nobody knows whether the broker has counted that request. It ends the old session, too.
 */
import type { ErrorName } from '@ottla/protocol'

/** What a request says about a partition. */
export interface SessionRow {
  readonly topic: string
  readonly topicId: string
  readonly partition: number
  readonly currentLeaderEpoch: number
  readonly fetchOffset: number
  readonly lastFetchedEpoch: number
  readonly partitionMaxBytes: number
}

export interface SessionRequest {
  /** It names all partitions, and so does the response. */
  readonly isFull: boolean
  readonly sessionId: number
  readonly sessionEpoch: number
  /** The partitions that the request names. */
  readonly named: readonly SessionRow[]
  readonly forgotten: readonly SessionRow[]
}

/** A request with this epoch begins a session, and ends the one that it names. */
const FIRST_EPOCH = 0
/** A request with this epoch begins none, and ends the one that it names. */
const NO_EPOCH = -1
const EPOCH_MAX = 0x7fff_ffff

export class FetchSession {
  #id = 0
  /** A program that reads a range needs only a few requests, so the first one asks for no session. */
  #epoch = NO_EPOCH
  #usesIds = true
  /** What the last request has said about each partition, by topic and partition. */
  #known: ReadonlyMap<string, SessionRow> = new Map()

  /** The request for these partitions. Others are forgotten. `usesIds`: whether it names topics by their ids. */
  next(rows: readonly SessionRow[], { usesIds }: { usesIds: boolean }): SessionRequest {
    // A session names all topics in the same way.
    if (this.#epoch > FIRST_EPOCH && usesIds !== this.#usesIds) this.lost()
    this.#usesIds = usesIds
    const isFull = this.#epoch <= FIRST_EPOCH
    const before = isFull ? new Map<string, SessionRow>() : this.#known
    const known = new Map(rows.map((row) => [`${row.topic} ${row.partition}`, row]))
    this.#known = known
    return {
      isFull,
      sessionId: this.#id,
      sessionEpoch: this.#epoch,
      named: Array.from(known).flatMap(([key, row]) => (isSame(before.get(key), row) ? [] : [row])),
      forgotten: Array.from(before).flatMap(([key, row]) => (isStillAsked(known.get(key), row, usesIds) ? [] : [row])),
    }
  }

  /** The broker has answered with this session, and so many partitions. With an id of 0 it keeps no session. */
  answered(sessionId: number, partitionCount: number): void {
    const isComplete = this.#epoch > FIRST_EPOCH || partitionCount === this.#known.size
    this.#id = sessionId
    // A broker that does not know all partitions, as one that throttles this client, would never send the records of the others.
    if (sessionId === 0 || !isComplete) this.lost()
    else this.#epoch = this.#epoch === EPOCH_MAX ? 1 : Math.max(this.#epoch, FIRST_EPOCH) + 1
  }

  /** The broker has refused the request. */
  refused(error: ErrorName): void {
    if (error === 'FETCH_SESSION_ID_NOT_FOUND') this.#id = 0
    this.lost()
  }

  /** Nobody knows whether the broker has counted the last request. */
  lost(): void {
    this.#epoch = FIRST_EPOCH
  }

  /** What the last request says: the broker keeps no session. Null if it has none. */
  end(): Pick<SessionRequest, 'sessionId' | 'sessionEpoch'> | null {
    const sessionId = this.#id
    this.#id = 0
    this.#epoch = NO_EPOCH
    return sessionId === 0 ? null : { sessionId, sessionEpoch: NO_EPOCH }
  }
}

/** By name, a topic that was created again under the name of a deleted one would be forgotten with it. */
function isStillAsked(next: SessionRow | undefined, before: SessionRow, usesIds: boolean): boolean {
  return next !== undefined && (!usesIds || next.topicId === before.topicId)
}

function isSame(known: SessionRow | undefined, row: SessionRow): boolean {
  return (
    known !== undefined &&
    known.topicId === row.topicId &&
    known.fetchOffset === row.fetchOffset &&
    known.currentLeaderEpoch === row.currentLeaderEpoch &&
    known.lastFetchedEpoch === row.lastFetchedEpoch &&
    known.partitionMaxBytes === row.partitionMaxBytes
  )
}
