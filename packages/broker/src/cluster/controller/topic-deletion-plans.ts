/** Pure functions that plan the deletion of topics, and of the partitions documents that belong to no topic. */
import {
  type ChangeSet,
  changeSetOperations,
  encodeMarker,
  type MetadataImage,
  nameKey,
  type PartitionsDocument,
  partitionsKey,
  type TopicImage,
  tombstoneKey,
  topicKey,
  type Uuid,
} from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import { charge, type QuotaUsage } from '../commands/mutation-quota.ts'
import { auditDeletionError } from './audit-topic.ts'
import { isProtected, protectionError, withInternalProtection } from './deletion-protection.ts'
import { attempt, type Plan, SET_OPERATIONS_MAX, splitChangeSet } from './plan.ts'

/**
 * A broker that was down removes its copies of this many deleted topics. Those of earlier deletions stay, as strays.
 */
export const TOMBSTONES_MAX = 10_000
/** The oldest tombstones are removed in batches of this size, so that few deletions have to sort them. */
const TOMBSTONES_SLACK = 100

/**
 * The removal is conditional on the documents' revisions, because a document that is orphaned now may belong to a topic
 * by the time the commit is applied.
 */
export function removalOf(id: Uuid, documents: readonly PartitionsDocument[]): ChangeSet {
  const ifRevision = documents.map(({ first, revision }) => ({ key: partitionsKey(id, first), revision }))
  return { ifRevision, puts: [], deletes: ifRevision.map(({ key }) => key) }
}

export function planDeleteTopics(
  image: MetadataImage,
  ids: readonly Uuid[],
  bill?: QuotaUsage,
): (Plan<null> | ProtocolError)[] {
  const plans = ids.map((id) => planDeleteTopic(image, id, bill))
  const first = plans.find((plan): plan is Plan<null> => !(plan instanceof ProtocolError))
  return plans.map((plan) => (plan === first ? { ...first, sets: [...tombstoneRemoval(image), ...first.sets] } : plan))
}

function tombstoneRemoval({ tombstones }: MetadataImage): ChangeSet[] {
  if (tombstones.size < TOMBSTONES_MAX + TOMBSTONES_SLACK) return []
  const oldest = [...tombstones].sort(([, a], [, b]) => a.revision - b.revision).slice(0, -TOMBSTONES_MAX)
  return splitChangeSet({ ifRevision: [], puts: [], deletes: oldest.map(([id]) => tombstoneKey(id)) })
}

export function planDeleteTopic(image: MetadataImage, id: Uuid, bill?: QuotaUsage): Plan<null> | ProtocolError {
  const topic = image.topicsById.get(id)
  if (topic === undefined) return new ProtocolError('UNKNOWN_TOPIC_ID', 'This server does not host this topic ID.')
  if (isProtected({ ...topic, defaults: withInternalProtection(topic) }))
    return protectionError(`delete "${topic.name}"`)
  const ofAudit = auditDeletionError(image, topic)
  if (ofAudit !== null) return ofAudit
  return attempt(() => {
    charge(bill, topic.partitions.length)
    return { sets: deletion(image, topic), success: null }
  })
}

function deletion(image: MetadataImage, { id, name, revision }: TopicImage): ChangeSet[] {
  // These deletions need no revision check, because a topic id is never reused.
  const documents = (image.partitionsDocuments.get(id) ?? []).map(({ first }) => partitionsKey(id, first))
  const head = {
    ifRevision: [{ key: topicKey(id), revision }],
    puts: [{ key: tombstoneKey(id), value: encodeMarker() }],
    deletes: [topicKey(id), nameKey(name)],
  }
  const whole = { ...head, deletes: [...head.deletes, ...documents] }
  if (changeSetOperations(whole) <= SET_OPERATIONS_MAX) return [whole]
  return [head, ...splitChangeSet({ ifRevision: [], puts: [], deletes: documents })]
}

/**
 * Removes partitions documents whose topic was deleted, or that lie beyond the topic's last partition. Such documents
 * are left over if a controller fails in the middle of an operation.
 */
export function planRemoveGarbage(image: MetadataImage): ChangeSet[] {
  const gone = Array.from(image.partitionsDocuments, ([id, documents]) => {
    const count = image.topicsById.get(id)?.partitions.length ?? 0
    return removalOf(
      id,
      documents.filter(({ first }) => first >= count),
    )
  })
  const ifRevision = gone.flatMap((set) => set.ifRevision)
  return splitChangeSet({ ifRevision, puts: [], deletes: gone.flatMap((set) => set.deletes) })
}
