/**
 * Opens the object store of an `ottla bucket` command, and finds the topics and partitions that the command's options
 * select.
 */
import { systemRandom } from '@ottla/base'
import { systemTimers } from '@ottla/base/time'
import {
  type BucketAccess,
  listClusters,
  listTopics,
  ObjectStoreProblem,
  type OffsetRange,
  type RecoveredPartition,
  readPartitions,
  type StoredTopic,
} from '@ottla/bucket'
import { openConfiguredObjects } from '@ottla/config/object-store'
import { UsageError } from '../arguments/arguments.ts'
import type { CommandContext } from '../context.ts'
import { NotFoundError } from '../exit-codes.ts'

export interface SelectionOptions {
  readonly cluster?: string
  readonly topic?: readonly string[]
  readonly json?: boolean
}

export interface SelectedPartition {
  readonly clusterId: string
  readonly topicId: string
  /** The topic name, or null if it is not recorded in the object store. */
  readonly topic: string | null
  readonly partition: number
}

export async function openBucket(
  { clock, signal }: CommandContext,
  text: string,
): Promise<BucketAccess & AsyncDisposable> {
  const store = await openConfiguredObjects(text).catch((error: unknown) => {
    throw error instanceof ObjectStoreProblem ? new UsageError(`Invalid object store: ${error.message}`) : error
  })
  const ports = { clock, signal, random: systemRandom, timers: systemTimers }
  return { store, ...ports, [Symbol.asyncDispose]: async () => await store[Symbol.asyncDispose]() }
}

/** Rejects with NotFoundError if no topic matches, so that a mistyped prefix is not reported as an intact store. */
export async function selectTopics(access: BucketAccess, options: SelectionOptions): Promise<StoredTopic[]> {
  const { cluster, topic: wanted } = options
  const topics: StoredTopic[] = []
  for (const clusterId of cluster === undefined ? await listClusters(access) : [cluster]) {
    topics.push(...(await listTopics(access, clusterId)))
  }
  if (topics.length === 0) {
    const whose = cluster === undefined ? '' : ` of cluster ${cluster}`
    throw new NotFoundError(`The object store has no topics${whose}. Check the bucket and its prefix`)
  }
  const named = wanted?.flatMap((text) => {
    const found = topics.filter(
      ({ topicId, state, descriptor }) => topicId === text || (state === 'active' && descriptor!.name === text),
    )
    if (found.length > 0) return found
    throw new NotFoundError(
      `The object store has no active topic "${text}". "ottla bucket list" shows the ids of inactive topics`,
    )
  })
  return named === undefined ? topics : [...new Set(named)]
}

/**
 * Yields the partitions that have objects. A topic that is being deleted is incomplete, so it is included only if the
 * user names it.
 */
export async function* partitionsOf(
  access: BucketAccess,
  { topics, options }: { readonly topics: readonly StoredTopic[]; readonly options: SelectionOptions },
): AsyncGenerator<SelectedPartition> {
  for (const { clusterId, topicId, descriptor, state } of topics) {
    if (options.topic === undefined && isGone({ state })) continue
    for (const partition of await readPartitions(access, { clusterId, topicId, descriptor })) {
      yield { clusterId, topicId, topic: descriptor?.name ?? null, partition }
    }
  }
}

/** Only the operator can tell whether these partitions have uploaded nothing, or have lost their whole folder. */
export function partitionsWithoutObjects(count: number, stored: readonly number[]): number[] {
  return [...new Set(Array(count).keys()).difference(new Set(stored))]
}

export function withoutObjectsText(partitions: readonly number[]): string {
  const noun = partitions.length === 1 ? 'partition' : 'partitions'
  return `no objects for ${noun} ${partitions.join(', ')} (never uploaded, or lost)`
}

export function isGone({ state }: Pick<StoredTopic, 'state'>): boolean {
  return state === 'removed' || state === 'replaced'
}

export function partitionText({ topic, topicId, partition }: Omit<SelectedPartition, 'clusterId'>): string {
  return `${topic ?? topicId}-${partition}`
}

export function offsetsText({
  startOffset,
  endOffset,
}: { readonly [Key in keyof OffsetRange]: number | null }): string {
  if (startOffset === null) return 'unknown offsets'
  return endOffset === null ? `offsets from ${startOffset}` : `offsets ${startOffset} to ${endOffset - 1}`
}

/** Describes the data that is missing from the partition, or returns null if none is missing. */
export function lossText({ lost, corrupt, folder }: RecoveredPartition): string | null {
  const parts = [
    ...lost.map((range) => `${offsetsText(range)} are missing from the object store`),
    ...corrupt.map((name) => `${folder.prefix}${name} is corrupt`),
  ]
  return parts.length === 0 ? null : parts.join('; ')
}
