/**
 * The views of a cluster, as plain data. The console's API returns them as JSON, so a change here changes that API; the comments are
 * its OpenAPI descriptions, and name its routes. This file has only types, so that pages in a browser can import it.
 */

/** A broker, with its partitions and disks. */
export interface BrokerSummary {
  readonly id: number
  readonly address: string
  readonly rack: string | null
  readonly leaders: number
  readonly replicas: number
  readonly logBytes: number | null
  readonly disks: readonly { readonly path: string; readonly freeBytes: number; readonly totalBytes: number }[]
  readonly problem: string | null
}

export interface Problem {
  readonly severity: 'error' | 'warning'
  /** What is wrong, in one sentence. */
  readonly message: string
  /** What to do about it. */
  readonly advice: string
  /** The page that shows it, as `/topics/orders?tab=partitions`. */
  readonly page: string | null
  /** With `values` it says the same as the texts, for a page in another language. */
  readonly code: ProblemCode
  readonly values: ProblemValues
}

export type ProblemCode =
  | 'brokers-missing'
  | 'brokers-silent'
  | 'no-leader'
  | 'topics-without-leader'
  | 'directory-failed'
  | 'disk-low'
  | 'replicas-behind'
  | 'topics-behind'
  | 'task-failing'

export interface ProblemValues {
  /** Ids of brokers, separated by commas. */
  readonly broker?: string
  readonly topic?: string
  readonly path?: string
  /** Of the disk that is free. */
  readonly percent?: number
  readonly partitions?: number
  readonly topics?: number
  /** A background task of a broker, and its error. */
  readonly task?: string
  readonly reason?: string
}

/** In a second, over the last seconds. Null while not yet measured. */
export interface Rates {
  readonly bytesIn: number | null
  readonly bytesOut: number | null
  readonly recordsIn: number | null
}

/** `GET /topic-figures?name=A&name=B` (at most 100): the costly columns, for the rows that can be seen. */
export interface TopicFigures {
  readonly name: string
  readonly bytes: number | null
  /** End offsets minus start offsets. `exact` is false for a compacted or transactional topic: "at most N records". */
  readonly records: number | null
  readonly exact: boolean
  readonly newestMs: number | null
  readonly recordsIn: number | null
  readonly retentionMs: string | null
  readonly cleanupPolicy: string | null
}

/** `GET /topics/NAME/groups`: those that have committed offsets for the topic. Costly with thousands of groups. */
export interface TopicGroup {
  readonly name: string
  readonly lag: number | null
}

export interface StoredPart {
  /** Null while the leader does not know it yet. */
  readonly bytes: number | null
  /** In closed segments that are not copied yet. */
  readonly waitingBytes: number
  /** Why the last attempt to copy or delete has failed. */
  readonly error: string | null
}

/**
 * `GET /topics/NAME/records`: one JSON value in each line. First come records, in between progress, at last one end. A client that
 * closes the connection ends the search.
 *
 * - `from`: `newest` (default), `oldest`, `time:MS`, `offset:N`
 * - `partition`: a number, may be repeated; all if absent
 * - `search`: text that must be in the key, the value or a header; `key`, `value`, `header`: text in that part only
 * - `field`: PATH=VALUE, a field of a JSON value, as `customer.id=17`; may be repeated
 * - `exactKey`: the whole key. The partition where Java's clients put it is read first. If it is there, the cursor of the end goes on in
 *   the others. Else they are read at once
 * - `column`: the path of a JSON field that each record shall have, also if its value is cut; may be repeated
 * - `limit`: the most records to show (default 50, at most 1,000)
 * - `cursor`: from the `end` line of an earlier answer: go on there
 * - `live=true`: do not end, but with an error; show what arrives from now on
 */
export type RecordLine = RecordRow | SearchProgress | SearchEnd

export interface RecordRow {
  readonly type: 'record'
  readonly partition: number
  readonly offset: number
  readonly timestampMs: number
  readonly key: Content
  readonly value: Content
  readonly headers: readonly { readonly name: string; readonly value: Content }[]
  /** How many headers are left out behind these. Lists have a hundred at most. Absent: none. */
  readonly moreHeaders?: number
  /**
   * Absent for a record that counts. `aborted`: it was taken back with its transaction; `open`: its transaction had not ended when the
   * record was read. Consumers with read_committed do not get it.
   */
  readonly transaction?: 'aborted' | 'open'
  /** If the value is cut: the texts of the fields that were asked for with `column`; null if the value does not have the field. */
  readonly columns?: Readonly<Record<string, string | null>>
}

/** Bytes as people read them. `GET /topics/NAME/records/PARTITION/OFFSET` has all of them, lists only their beginning. */
export interface Content {
  /** `null` is a missing value (a tombstone); an empty value is a text of length 0. */
  readonly as: 'null' | 'json' | 'text' | 'hex' | 'avro' | 'protobuf' | 'message-pack'
  /** JSON exactly as it was written, digit for digit. */
  readonly text: string
  readonly bytes: number
  /** True: the text has only the beginning. The record itself is whole. */
  readonly cut: boolean
  /** Of four or eight bytes that are no text: the number that they are, if they are one. */
  readonly number?: string
  readonly schemaId?: number
  /** The bytes in base64, if the text is not theirs, as with Avro. Missing if the text is cut, and if values may be hidden. */
  readonly original?: string
  /** Values in it are hidden, so the record cannot be sent again as it is shown. */
  readonly masked?: boolean
  /** Why it is shown as hex, if another form was expected, or not at all. */
  readonly reason?: string
  readonly reasonCode?: ReasonCode
}

export type ReasonCode =
  | 'no-registry'
  | 'registry-slow'
  | 'registry-away'
  | 'registry-refuses'
  | 'schema-unknown'
  | 'schema-unreadable'
  | 'other-schema'
  | 'masked'

export interface SearchProgress {
  readonly type: 'progress'
  readonly read: number
  readonly found: number
  readonly bytes: number
  /** Of the records between start and end, from 0 to 1. */
  readonly share: number
  /** Goes on behind the last record that was shown, if the search is stopped now. */
  readonly cursor?: string | null
  /** Live view only: records that were left out because there were too many. */
  readonly skipped?: number
}

export interface SearchEnd {
  readonly type: 'end'
  /**
   * `complete`: all was read; `limit`: enough found; `key`: the partition of the key was read, the others were not; `time`: a bound
   * of the server; `error`: see message.
   */
  readonly reason: 'complete' | 'limit' | 'key' | 'time' | 'error'
  readonly message?: string
  readonly read: number
  readonly found: number
  /** Goes on behind the last record that was shown. Null if nothing is left. */
  readonly cursor: string | null
}

/** `GET /groups`. With more than 100 groups their figures are null; `GET /group-figures?name=A&name=B` has them for at most 100. */
export interface GroupSummary {
  readonly name: string
  readonly state: string
  readonly protocol: 'classic' | 'consumer' | 'share' | 'streams' | 'other'
  readonly members: number | null
  readonly lag: number | null
  readonly lagSeconds: number | null
  /** Null if it is not known: a user may not read the commits, the group has committed nothing, or it is a share group. */
  readonly verdict: Verdict | null
  /** With the verdict `catching-up`: when it has read everything, if the lag shrinks on as it does. Absent if it is too early to say. */
  readonly caughtUpSeconds?: number
}

/**
 * `GET /groups-behind`: cheap, also with thousands of groups. Each call asks for the figures of some of them, so `counted` grows from
 * call to call, until it is `total`.
 */
export interface GroupsBehind {
  readonly total: number
  /** Groups that have answered, and whose lag can be judged. */
  readonly counted: number
  /** Of these, the ones that do not keep up. */
  readonly behind: number
  /** The ones with the highest lag. */
  readonly furthest: readonly GroupSummary[]
}

/**
 * `fine`: it keeps up; `catching-up`: it is behind, and its lag shrinks; `behind`: it reads, but falls back; `stuck`: its offsets stand
 * still; `stopped`: records wait, and nobody commits any more; `ahead`: its offset is beyond the end of the partition.
 */
export type Verdict = 'fine' | 'catching-up' | 'behind' | 'stuck' | 'stopped' | 'ahead'

/** `GET /groups/NAME`; `DELETE /groups/NAME` deletes it. */
export interface Group extends GroupSummary {
  readonly memberList: readonly GroupMember[]
  readonly offsets: readonly GroupOffset[]
}

export interface GroupMember {
  readonly id: string
  readonly clientId: string
  readonly host: string
  /** How many partitions it has. Several members of a share group may have the same. */
  readonly partitions: number
}

export interface GroupOffset {
  readonly topic: string
  readonly partition: number
  readonly committed: number | null
  readonly end: number | null
  readonly lag: number | null
  readonly memberId: string | null
  readonly verdict: Verdict | null
  /** Only with share groups. Null if no member reads the partition, or its leader does not answer. */
  readonly inFlight?: RecordsInFlight | null
}

/** Records of a share group: those that a member has, that came back and wait for one, that are not due yet, and that were archived. */
export interface RecordsInFlight {
  readonly locked: number
  readonly waiting: number
  readonly delayed: number
  /** Rejected or delivered too often, since members of the group read from this leader. */
  readonly archived: number
  /** Deprecated: use `archived`. */
  readonly givenUp: number
}

/**
 * `GET /groups/NAME/lag?minutes=60`: the lag of each partition, minute by minute, at last now. An hour at most. With thousands of partitions
 * the steps are larger.
 */
export interface LagHistory {
  readonly timesMs: readonly number[]
  readonly partitions: readonly {
    readonly topic: string
    readonly partition: number
    readonly lag: readonly (number | null)[]
  }[]
}
