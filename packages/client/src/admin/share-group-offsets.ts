/**
 * Lists, alters and deletes the start offsets of share groups. group-offsets.ts falls back to this module when it finds
 * no consumer group offsets.
 */

import { errorName, ProtocolError } from '@ottla/protocol'
import { DescribeShareGroupOffsets } from '@ottla/protocol/apis/90-describe-share-group-offsets.ts'
import { AlterShareGroupOffsets } from '@ottla/protocol/apis/91-alter-share-group-offsets.ts'
import { DeleteShareGroupOffsets } from '@ottla/protocol/apis/92-delete-share-group-offsets.ts'
import type { Client } from '../client.ts'
import { byTopic, type GroupPartition, partitionKey } from '../consumer/group/membership.ts'
import type { CommittedOffset, NewOffset } from '../consumer/group/offset-requests.ts'
import type { Coordinator } from '../coordinator.ts'
import { UnsupportedVersionError } from '../errors.ts'
import { type AdminOptions, errorOf, groupBounds } from './call.ts'
import { describeConfigs } from './configs.ts'

interface Outcome extends GroupPartition {
  readonly error: ProtocolError | null
}

interface ShareOffset extends CommittedOffset {
  /** The number of records that are not completed, or −1 if unknown. */
  readonly lag: number
  /** With `withFinished`: the completed records after the start offset, as an encoded OffsetSet. Only Ottla reports it. */
  readonly finished?: Buffer
}

/** Returns null if there is no share group with this id, or if the broker does not support share groups. */
export async function listShareOffsets(
  coordinator: Coordinator,
  { withFinished = false, ...options }: AdminOptions & { readonly withFinished?: boolean },
): Promise<ShareOffset[] | null> {
  const groupId = coordinator.key
  try {
    const { groups } = await coordinator.request({
      api: DescribeShareGroupOffsets,
      request: { groups: [{ groupId, topics: null }], withFinished },
      codes: ({ groups }) => groups.map(({ errorCode }) => errorCode),
      ...groupBounds(options),
    })
    const { errorCode, errorMessage, topics } = groups[0]!
    if (errorName(errorCode) === 'GROUP_ID_NOT_FOUND') return null
    const failure = errorOf(`read offsets of share group "${groupId}"`, errorCode, errorMessage)
    if (failure !== null) throw failure
    return topics.flatMap(({ topicName: topic, partitions }) =>
      partitions
        .filter(({ startOffset }) => startOffset >= 0)
        .map(({ partitionIndex: partition, startOffset: offset, leaderEpoch, lag, finished }) => {
          return { topic, partition, offset, leaderEpoch, metadata: '', lag, ...(finished && { finished }) }
        }),
    )
  } catch (error) {
    if (error instanceof UnsupportedVersionError) return null
    throw error
  }
}

/**
 * Returns whether the group has share settings, which are the only way to recognize a share group that has never had a
 * member. Returns false if the client may not describe the group's settings.
 */
export async function hasShareSettings(
  client: Client,
  coordinator: Coordinator,
  options: AdminOptions,
): Promise<boolean> {
  try {
    // Brokers without share groups may not support group settings either.
    if ((await listShareOffsets(coordinator, options)) === null) return false
    const [described] = await describeConfigs(client, [{ type: 'group', name: coordinator.key }], options)
    return described!.entries.some(({ name, source }) => source === 'group' && name.startsWith('share.'))
  } catch (error) {
    if (error instanceof ProtocolError || error instanceof UnsupportedVersionError) return false
    throw error
  }
}

export async function alterShareOffsets(
  coordinator: Coordinator,
  offsets: readonly NewOffset[],
  options: AdminOptions,
): Promise<Outcome[]> {
  const groupId = coordinator.key
  const topics = [...Map.groupBy(offsets, ({ topic }) => topic)].map(([topicName, rows]) => ({
    topicName,
    partitions: rows.map(({ partition: partitionIndex, offset: startOffset }) => ({ partitionIndex, startOffset })),
  }))
  const { errorCode, errorMessage, responses } = await coordinator.request({
    api: AlterShareGroupOffsets,
    request: { groupId, topics },
    codes: ({ errorCode }) => [errorCode],
    ...groupBounds(options),
  })
  const failure = errorOf(`set offsets of share group "${groupId}"`, errorCode, errorMessage)
  if (failure !== null) throw failure
  return responses.flatMap(({ topicName: topic, partitions }) =>
    partitions.map(({ partitionIndex: partition, errorCode, errorMessage }) => {
      const what = `set the offset of "${topic}-${partition}" in share group "${groupId}"`
      return { topic, partition, error: errorOf(what, errorCode, errorMessage) }
    }),
  )
}

/** Share group offsets can only be deleted for whole topics. A topic is skipped unless all its partitions are given. */
export async function deleteShareOffsets(
  coordinator: Coordinator,
  { partitions, known }: { partitions: readonly GroupPartition[]; known: readonly GroupPartition[] },
  options: AdminOptions,
): Promise<Outcome[]> {
  const groupId = coordinator.key
  const named = new Set(partitions.map(partitionKey))
  const parted = new Set(known.filter((row) => !named.has(partitionKey(row))).map(({ topic }) => topic))
  const whole = byTopic(partitions).filter(({ topic }) => !parted.has(topic))
  const errors = new Map<string, ProtocolError | null>()
  if (whole.length > 0) {
    const { errorCode, errorMessage, responses } = await coordinator.request({
      api: DeleteShareGroupOffsets,
      request: { groupId, topics: whole.map(({ topic: topicName }) => ({ topicName })) },
      codes: ({ errorCode }) => [errorCode],
      ...groupBounds(options),
    })
    const failure = errorOf(`delete offsets of share group "${groupId}"`, errorCode, errorMessage)
    if (failure !== null) throw failure
    for (const { topicName, errorCode, errorMessage } of responses) {
      const what = `delete the offsets of "${topicName}" in share group "${groupId}"`
      errors.set(topicName, errorOf(what, errorCode, errorMessage))
    }
  }
  return partitions.map(({ topic, partition }) => {
    const text = `Cannot delete the offset of "${topic}-${partition}": share group "${groupId}" supports deleting offsets only for whole topics. Specify all partitions`
    const error = parted.has(topic) ? new ProtocolError('INVALID_REQUEST', text) : (errors.get(topic) ?? null)
    return { topic, partition, error }
  })
}
