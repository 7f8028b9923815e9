/**
 * The contract between the console's pages and its server: the JSON of each path below `/api/v1`. The pages, the server and the
 * OpenAPI description use these types. Those that `ottla top` shares are in views.ts.
 * Names of topics and groups in paths are percent-encoded.
 *
 * Offsets are numbers: they stay exact up to 2^53. Values of settings and records are texts, so that no digit is lost.
 */
import type { BrokerSummary, Problem, Rates, StoredPart } from '@ottla/insight/views'

export type * from '@ottla/insight/views'

/** The body of every answer with a status of 400 or more. */
export interface ApiError {
  /** What is wrong and what to do, for people. */
  readonly message: string
  /** Kafka's name of the error, as TOPIC_AUTHORIZATION_FAILED, if a broker gave one. */
  readonly code?: string
}

/** `GET /cluster` */
export interface ClusterOverview {
  readonly clusterId: string
  readonly version: string
  readonly bootstrap: string
  /** How the caller is known to access control. Null on a cluster without logins. */
  readonly user: string | null
  /** True: the server refuses everything that changes something. */
  readonly readOnly: boolean
  readonly controllerId: number | null
  readonly brokers: readonly BrokerSummary[]
  readonly topics: number
  readonly partitions: number
  /** Null if a broker does not answer. */
  readonly groups: number | null
  /** The worst first. Empty: all is well. */
  readonly problems: readonly Problem[]
  readonly rates: Rates
}

/** A topic that a link copies from another cluster. */
export interface MirrorSummary {
  readonly link: string
  readonly topic: string
  readonly partitions: number
  readonly state: 'starting' | 'copying' | 'waiting' | 'failed' | 'ending' | 'ended'
  /** Records of the source that are missing here. Null until the source has answered. */
  readonly behind: number | null
  /** Why the copy has stopped. */
  readonly error: string | null
}

/** `GET /topics?internal=true`: all names and what metadata says. Cheap with 10,000 topics. */
export interface TopicSummary {
  readonly name: string
  readonly internal: boolean
  readonly partitions: number
  readonly replicationFactor: number
  /** Partitions without a leader, or with fewer replicas in sync than replicas. */
  readonly leaderless: number
  readonly underReplicated: number
}

/** `POST /topics` */
export interface NewTopic {
  readonly name: string
  /** Absent: the broker's default. */
  readonly partitions?: number
  readonly replicationFactor?: number
  readonly settings?: Readonly<Record<string, string>>
}

/** `GET /topics/NAME`; `DELETE /topics/NAME` deletes it; `POST /topics/NAME/partitions` adds partitions. */
export interface Topic extends TopicSummary {
  readonly id: string
  readonly partitionList: readonly Partition[]
}

/**
 * `GET /topics/NAME/deletions?before=MS`: which records are older, and would be deleted. `POST /topics/NAME/deletions` with `plan` deletes
 * them.
 */
export type DeletionPlan = readonly {
  readonly partition: number
  /** The first offset, and the end. */
  readonly start: number
  readonly end: number
  /** Records below this offset are deleted. */
  readonly before: number
}[]

export interface Deletion {
  readonly plan: DeletionPlan
}

/** `GET /topics/NAME/oldest`. Null if the topic is empty, and if the caller may not read it. */
export interface OldestRecord {
  readonly timestampMs: number | null
}

export interface Partition {
  readonly index: number
  readonly leader: number | null
  readonly replicas: readonly number[]
  readonly inSync: readonly number[]
  readonly start: number | null
  readonly end: number | null
  readonly bytes: number | null
  /** Of a tiered topic: what the object store has. */
  readonly stored?: StoredPart
}

/** `POST /topics/NAME/partitions`: how many there will be. */
export interface PartitionTotal {
  readonly total: number
}

/** `PATCH /topics/NAME/settings`, `PATCH /brokers/ID/settings`. Null restores the default. Settings without a name stay. */
export type SettingChanges = Readonly<Record<string, string | null>>

/** `GET /topics/NAME/settings`, `GET /brokers/ID/settings` */
export interface Setting {
  readonly name: string
  /** Null for a password, which is never shown. */
  readonly value: string | null
  readonly isDefault: boolean
  /** Where the value comes from: topic, broker, cluster, file, default. */
  readonly source: string
  readonly defaultValue: string | null
  readonly readOnly: boolean
  readonly secret: boolean
  /** Kafka's explanation of the setting, in our words. */
  readonly explanation: string | null
}

/** `POST /topics/NAME/records/search`: goes on with a search. An address has no room for the cursor of a topic with thousands of partitions. */
export interface SearchCursor {
  readonly cursor: string
}

/** `POST /topics/NAME/records`, answered with a `RecordPlace`. */
export interface NewRecord {
  readonly partition?: number
  readonly key: Bytes
  readonly value: Bytes
  readonly headers?: readonly { readonly name: string; readonly value: Bytes }[]
}

export interface RecordPlace {
  readonly partition: number
  readonly offset: number
}

/** Null is a missing key, or a tombstone. */
export type Bytes = null | { readonly text: string } | { readonly base64: string }

/** `GET /groups/NAME/jobs`: the records of a share group by state. */
export interface JobCounts {
  /** Unfinished, and neither active nor known to be delayed. */
  readonly waiting: number
  /** With a member: running, or in the backoff after a failed attempt. */
  readonly active: number
  /** Null while no member is connected. */
  readonly delayed: number | null
  /** Null if the group has no topic for dead letters. */
  readonly dead: number | null
  readonly deadTopic: string | null
}

/** `POST /groups/NAME/jobs/retry` moves dead letters back to their topics. */
export interface RetriedJobs {
  readonly retried: number
  /** Letters that stay dead, because they have no value or name no topic of the group. */
  readonly kept: number
}

/** `POST /groups/NAME/offsets/plan` answers with the plan and changes nothing. */
export interface OffsetMove {
  readonly topic?: string
  readonly partition?: number
  readonly to: { readonly at: 'start' | 'end' } | { readonly timeMs: number } | { readonly offset: number }
}

export type OffsetPlan = readonly {
  readonly topic: string
  readonly partition: number
  readonly old: number | null
  readonly new: number
  /** No record is as new as the wanted time, or the offset does not exist yet. So `new` is the end of the partition. */
  readonly isBeyond?: boolean
}[]

/**
 * `POST /groups/NAME/offsets`. A plan is carried out to the letter, and is refused with 409 if the group has committed since. A move is
 * planned and carried out at once.
 */
export type OffsetChange = OffsetMove | { readonly plan: OffsetPlan }

/** `GET /acls`, `GET /users`, `GET /quotas` */
export interface AclEntry {
  readonly principal: string
  readonly host: string
  readonly allow: boolean
  readonly operation: string
  readonly resourceType: string
  readonly resourceName: string
  readonly prefixed: boolean
}

export interface UserEntry {
  readonly name: string
  readonly mechanisms: readonly string[]
}

export interface QuotaEntry {
  /** As `user alice, client id report` or `every user`. */
  readonly entity: string
  /** The same in parts: the names by `user`, `client-id` and `ip`. Null: every other one. */
  readonly names: Readonly<Record<string, string | null>>
  readonly limits: Readonly<Record<string, number>>
}
