/**
 * The embedded consumer protocol: the serialized subscriptions and assignments that classic members exchange. It
 * identifies topics by name, not by id. Topics that do not exist are omitted.
 */

import type { MetadataImage, Uuid } from '@ottla/metadata'
import {
  ConsumerProtocolAssignment,
  ConsumerProtocolSubscription,
  DecodeError,
  decodeVersioned,
  encodeVersioned,
} from '@ottla/protocol'
import { addTo, type TopicPartitions, toList } from '../assignors/topic-partitions.ts'

export interface ClassicSubscription {
  readonly topics: readonly string[]
  readonly rackId: string | null
  readonly owned: TopicPartitions
}

/** Returns null if the bytes are not a valid subscription. */
export function readSubscription(metadata: Buffer, image: MetadataImage): ClassicSubscription | null {
  return readable(() => {
    const read = decodeVersioned(ConsumerProtocolSubscription, metadata, { newer: 'clamped' })
    return { topics: read.topics, rackId: read.rackId, owned: byId(read.ownedPartitions, image) }
  })
}

export interface ClassicAssignment {
  readonly assigned: TopicPartitions
  /** Whether a custom client-side assignor has added user data, which the coordinator cannot interpret. */
  readonly hasUserData: boolean
}

/** Returns null if the bytes are not a valid assignment. An empty buffer is an empty assignment. */
export function readAssignment(assignment: Buffer, image: MetadataImage): ClassicAssignment | null {
  if (assignment.length === 0) return { assigned: new Map(), hasUserData: false }
  return readable(() => {
    const read = decodeVersioned(ConsumerProtocolAssignment, assignment, { newer: 'clamped' })
    return { assigned: byId(read.assignedPartitions, image), hasUserData: (read.userData?.length ?? 0) > 0 }
  })
}

/** Serializes the assignment in the version that the member used for its subscription. */
export function writeAssignment(assigned: TopicPartitions, metadata: Buffer, image: MetadataImage): Buffer {
  const assignedPartitions = toList(assigned).flatMap(({ topicId, partitions }) => {
    const topic = image.topicsById.get(topicId)?.name
    return topic === undefined ? [] : [{ topic, partitions }]
  })
  const [first, last] = ConsumerProtocolAssignment.versions
  const version = Math.max(first, Math.min(last, metadata.length < 2 ? first : metadata.readInt16BE(0)))
  return encodeVersioned(ConsumerProtocolAssignment, version, { assignedPartitions })
}

type ByName = readonly { readonly topic: string; readonly partitions: readonly number[] }[]

function byId(list: ByName, image: MetadataImage): TopicPartitions {
  const all = new Map<Uuid, Set<number>>()
  for (const { topic, partitions } of list) {
    const id = image.topicsByName.get(topic)?.id
    if (id !== undefined) for (const partition of partitions) addTo(all, id, partition)
  }
  return all
}

function readable<T>(read: () => T): T | null {
  try {
    return read()
  } catch (error) {
    if (error instanceof DecodeError) return null
    throw error
  }
}
