/** What `ottla top` can show: its places, and what is read from the cluster for each. */
import type { TopicDescription } from '@ottla/client/admin'
import type { BrokerSummary, Group, GroupSummary, Problem, RecordRow } from '@ottla/insight/views'

/** In the order of the console. */
export const LISTS = ['overview', 'topics', 'groups', 'brokers'] as const
export type List = (typeof LISTS)[number]

export type Place =
  | { readonly page: List }
  | { readonly page: 'topic' | 'group'; readonly name: string }
  /** A record was read with its topic. */
  | { readonly page: 'record'; readonly topic: string; readonly record: RecordRow }

interface Spot {
  readonly page: string
  readonly name?: string
}

/** The same for a place and for what was read there. */
export function placeKey({ page, name = '' }: Spot): string {
  return `${page} ${name}`
}

export function isSamePlace(a: Place, b: Place): boolean {
  return placeKey(a) === placeKey(b)
}

/** Null: not known, or not yet. */
export interface TopicFigures {
  readonly name: string
  readonly partitions: number
  /** Of the leaders' replicas. */
  readonly bytes: number | null
  /** In a second. */
  readonly bytesIn: number | null
  readonly recordsIn: number | null
}

export interface ClusterFigures {
  readonly controllerId: number | null
  readonly brokers: readonly BrokerSummary[]
  readonly problems: readonly Problem[]
  /** Those with the most new bytes first. Not read for the page of the brokers. */
  readonly topics: readonly TopicFigures[]
}

export type Reading =
  | (ClusterFigures & { readonly page: 'overview'; readonly groups: readonly GroupSummary[] | null })
  | (ClusterFigures & { readonly page: 'topics' | 'brokers' })
  | { readonly page: 'groups'; readonly groups: readonly GroupSummary[] }
  | {
      readonly page: 'topic'
      readonly name: string
      readonly figures: TopicFigures
      readonly partitions: TopicDescription['partitions']
      /** Null if this user may not read them. */
      readonly records: readonly RecordRow[] | null
    }
  | { readonly page: 'group'; readonly name: string; readonly group: Group }

/** The rows on the screen. Costly figures are read for these only. */
export interface Shown {
  readonly topics: readonly string[]
  readonly groups: readonly string[]
  /** How many records have room. */
  readonly records: number
}

/** What the reader of the cluster gives to the screen. Tests replace it. */
export interface ClusterReader {
  /** Rejects if the cluster does not answer, or if the topic or group does not exist. */
  read(place: Place, shown: Shown | 'all'): Promise<Reading>
}
