/** Defines the pages of `ottla top`, and the data that is fetched from the cluster for each page. */
import type { TopicDescription } from '@ottla/client/admin'
import type {
  BrokerSummary,
  Group,
  GroupProblem,
  GroupSummary,
  HostSummary,
  Problem,
  RecordRow,
} from '@ottla/insight/views'

/** The list pages, in the same order as in the console. */
export const LISTS = ['overview', 'topics', 'groups', 'brokers'] as const
export type List = (typeof LISTS)[number]

export type PageLocation =
  | { readonly page: List }
  | { readonly page: 'topic' | 'group'; readonly name: string }
  /** A record page needs no request, because the record was fetched for its topic page. */
  | { readonly page: 'record'; readonly topic: string; readonly record: RecordRow }

interface PageRef {
  readonly page: string
  readonly name?: string
}

/** Returns the key that associates a page with its fetched data. */
export function pageKey({ page, name = '' }: PageRef): string {
  return `${page} ${name}`
}

export function isSamePage(a: PageLocation, b: PageLocation): boolean {
  return pageKey(a) === pageKey(b)
}

/** The statistics of a topic. A null value is unknown or has not been fetched yet. */
export interface TopicStats {
  readonly name: string
  readonly partitions: number
  /** The size of the leader replicas. */
  readonly bytes: number | null
  /** The incoming bytes per second. */
  readonly bytesIn: number | null
  readonly recordsIn: number | null
}

export interface ClusterStats {
  readonly controllerId: number | null
  readonly brokers: readonly BrokerSummary[]
  /** Empty unless a host has several brokers. */
  readonly hosts: readonly HostSummary[]
  readonly problems: readonly Problem[]
  /** Whether the user may not see all disks, background tasks or topics. */
  readonly isPartial?: boolean
  /** The topics, fastest-growing first. They are not fetched for the brokers page. */
  readonly topics: readonly TopicStats[]
}

export interface Overview extends ClusterStats {
  readonly page: 'overview'
  readonly groups: readonly GroupSummary[] | null
  /** Absent if there are none. */
  readonly groupProblems?: readonly GroupProblem[]
  /** Set if groups may be missing, because their coordinator may be unavailable. */
  readonly mayOmitGroups?: true
}

export type Reading =
  | Overview
  | (ClusterStats & { readonly page: 'topics' | 'brokers' })
  | {
      readonly page: 'groups'
      readonly groups: readonly GroupSummary[]
      readonly isPartial?: boolean
      readonly mayOmitGroups?: true
    }
  | {
      readonly page: 'topic'
      readonly name: string
      readonly stats: TopicStats
      readonly partitions: TopicDescription['partitions']
      /** The newest records, or null if the user is not authorized to read the topic. */
      readonly records: readonly RecordRow[] | null
    }
  | { readonly page: 'group'; readonly name: string; readonly group: Group; readonly isPartial?: boolean }

/** The visible rows. Expensive statistics are read only for these. */
export interface Shown {
  readonly topics: readonly string[]
  readonly groups: readonly string[]
  /** How many records fit on the screen. */
  readonly records: number
}

/** The interface between the cluster reader and the screen. Tests replace it. */
export interface ClusterReader {
  /** Rejects if the cluster does not respond, or if the topic or group does not exist. */
  read(location: PageLocation, shown: Shown | 'all'): Promise<Reading>
}
