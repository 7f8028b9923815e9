/**
 * For tests of controller plans: the metadata image of a small cluster with one topic, and the image after a plan is
 * committed.
 */

import { isDeepStrictEqual } from 'node:util'
import {
  applyRevision,
  type BrokerRegistration,
  type ChangeSet,
  emptyImage,
  type MetadataImage,
  type PartitionImage,
  partitionOf,
  type Uuid,
} from '@ottla/metadata'
import { type LivenessOptions, planLiveness } from '../cluster/controller/liveness-plans.ts'
import { withoutPauses } from '../cluster/controller/partition-writes.ts'
import { plaintext } from './controller-fixture.ts'

export const TOPIC_ID: Uuid = 'AAAAAAAAAAAAAAAAAAAAAQ'

export interface Cluster {
  readonly brokers?: readonly number[]
  readonly fenced?: readonly number[]
  /** The brokers that have a session. Default: those that are not fenced. */
  readonly sessions?: readonly number[]
  /** The brokers that are in controlled shutdown. */
  readonly stopping?: readonly number[]
  /** The brokers with a disk that is full or hangs. */
  readonly cannotWrite?: readonly number[]
  /** The brokers that each broker cannot reach, by its id. */
  readonly unreachable?: { readonly [id: number]: readonly number[] }
  /** The indexes of the partitions that their leaders have yielded. */
  readonly yielded?: readonly number[]
  /** Fields of the registrations, by broker id. */
  readonly registrations?: { readonly [id: number]: Partial<BrokerRegistration> }
  /** A letter for the host of each broker, in the order of `brokers`. Default: each has its own. */
  readonly hosts?: string
  /** The settings of the topic. */
  readonly configs?: { readonly [key: string]: string }
  /** The finalized feature levels. The ELR is enabled unless it is listed. */
  readonly levels?: { readonly [feature: string]: number }
}

/**
 * Returns an image with the topic `t`. By default, its partitions are on brokers 1, 2 and 3, and broker 1 is the
 * leader. The epoch of broker n is 10 + n.
 */
export function clusterImage(partitions: readonly Partial<PartitionImage>[], options: Cluster = {}): MetadataImage {
  const { brokers = [1, 2, 3], fenced = [], configs = {}, stopping = [], registrations = {}, levels = {} } = options
  const { sessions = brokers.filter((id) => !fenced.includes(id)) } = options
  const full = partitions.map((fields, index) => ({
    index,
    replicas: [1, 2, 3],
    isr: [1, 2, 3],
    leader: 1,
    leaderEpoch: 4,
    partitionEpoch: 7,
    ...fields,
  }))
  const topic = { id: TOPIC_ID, name: 't', internal: false, configs: new Map(Object.entries(configs)), revision: 1 }
  const registered = brokers.map((id, index) => {
    const listeners = plaintext(id).listeners.map((one) => ({ ...one, host: options.hosts?.[index] ?? one.host }))
    const rest = { fenced: fenced.includes(id), lostData: false, epoch: 10 + id, revision: 10 + id }
    return [id, { ...plaintext(id), listeners, ...rest, ...registrations[id] }] as const
  })
  const sessionOf = (id: number) => ({
    incarnation: plaintext(id).incarnation,
    stopping: stopping.includes(id),
    ...(options.cannotWrite?.includes(id) && { cannotWrite: true }),
    ...(options.unreachable?.[id] && { unreachable: options.unreachable[id] }),
    ...(options.yielded && { yielded: new Map([[TOPIC_ID, new Set(options.yielded)]]) }),
    revision: 20,
  })
  const withPartitions = { ...topic, partitions: full }
  return {
    ...emptyImage,
    revision: 20,
    brokers: new Map(registered),
    sessions: new Map(sessions.map((id) => [id, sessionOf(id)])),
    topicsById: new Map([[TOPIC_ID, withPartitions]]),
    topicsByName: new Map([['t', withPartitions]]),
    features: { levels: new Map(Object.entries({ 'eligible.leader.replicas.version': 1, ...levels })), epoch: 1 },
    partitionsDocuments: new Map([[TOPIC_ID, [{ first: 0, revision: 20, partitions: full }]]]),
  }
}

/** Returns the image after all change sets have been committed. */
export function written(image: MetadataImage, sets: readonly ChangeSet[]): MetadataImage {
  let next = image
  for (const { puts, deletes } of sets) {
    const revision = next.revision + 1
    const changes = [
      ...puts.map((put) => ({ ...put, revision })),
      ...deletes.map((key) => ({ key, value: null, revision })),
    ]
    next = applyRevision(next, revision, changes)
  }
  return next
}

export function partitionIn(image: MetadataImage, index = 0): PartitionImage {
  return partitionOf(image, TOPIC_ID, index)!
}

/** Returns the fields that differ between two states of a partition. A field that is gone has the value undefined. */
export function changedFields(before: PartitionImage, after: PartitionImage): ChangedFields {
  const names = Object.keys({ ...before, ...after }) as (keyof PartitionImage)[]
  const changed = names.filter((name) => !isDeepStrictEqual(before[name], after[name]) || !(name in before))
  return Object.fromEntries(changed.map((name) => [name, after[name]]))
}

export type ChangedFields = { readonly [Name in keyof PartitionImage]?: PartitionImage[Name] | undefined }

export function livenessPlan(image: MetadataImage, options: LivenessOptions): ChangeSet[] {
  return withoutPauses(planLiveness(image, options))
}
