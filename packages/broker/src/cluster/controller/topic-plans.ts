/**
 * Pure functions that plan creating topics and adding partitions, with the same errors and order of checks as Kafka.
 * `handlers/` runs the checks that need only the request (duplicate names, authorization).
 */

import {
  ATTACHMENT,
  type Attachment,
  type BrokerConfig,
  isTieringWanted,
  parseAttachment,
  topicConfigProblem,
  VALUE_LENGTH_MAX,
} from '@ottla/config'
import {
  type ChangeSet,
  changeSetBytes,
  changeSetOperations,
  collidingName,
  collisionKey,
  createdRevisionOf,
  dynamicConfig,
  encodeName,
  encodePartitions,
  encodeTopic,
  isEligible,
  type MetadataImage,
  nameKey,
  type PartitionImage,
  type PartitionsDocument,
  partitionsKey,
  partitionsPerDocument,
  type TopicImage,
  topicKey,
  topicNameProblem,
  type Uuid,
} from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import type { CreatedTopic, CreatePartitions, CreateTopic } from '../commands/controller-client.ts'
import { charge, type QuotaUsage } from '../commands/mutation-quota.ts'
import { withAuditRules } from './audit-topic.ts'
import { defaultReplicas, replicationDefaults } from './default-replicas.ts'
import { checkInternalGrowth, checkInternalPolicy, withInternalPolicy } from './internal-topics.ts'
import { badAssignment, checkManualAssignment } from './manual-assignment.ts'
import { createdPartition, replicationFactorOf } from './partition-change.ts'
import { electionRules } from './partition-writes.ts'
import { type PlacementRequest, placeableBrokers, placeReplicas } from './placement.ts'
import { attempt, type Plan, SET_BYTES_MAX, SET_OPERATIONS_MAX, splitChangeSet } from './plan.ts'
import { namesDefault, requestedDefaults, storedDefaults } from './topic-defaults.ts'
import { removalOf } from './topic-deletion-plans.ts'

/** The maximum number of partitions that one request may create, as in Kafka. */
const NEW_PARTITIONS_MAX = 10_000
/**
 * The random start index for replica placement spans this many placement rounds, so that every leader-follower
 * combination can occur. If the small topics of one leader all had the same first follower, that follower would take
 * the whole load when the leader fails.
 */
const PLACEMENT_ROUNDS = 1000
/** The maximum total length of a topic's configuration values, so that its document always fits into a commit. */
const CONFIGS_LENGTH_MAX = 16 * VALUE_LENGTH_MAX

/** The inputs that a planner needs in addition to the metadata image. */
export interface PlanningContext {
  readonly config: BrokerConfig
  readonly newTopicId: () => Uuid
  /** Whether the file system treats the directories of `Orders` and `orders` as the same. */
  readonly ignoresCase?: boolean
  /** Returns a random integer in the range [0, `below`). */
  readonly random: (below: number) => number
  /** The quota that is charged for the partitions. As in Kafka, validate-only requests are charged too. */
  readonly bill?: QuotaUsage
}

type Outcome<Success> = Plan<Success> | ProtocolError

export function planCreateTopics(
  image: MetadataImage,
  commands: readonly CreateTopic[],
  context: PlanningContext,
): Outcome<CreatedTopic>[] {
  const tooMany = partitionLimitError(commands.map((command) => wantedPartitions(command, context.config)))
  if (tooMany !== null) return commands.map(() => tooMany)
  /** The topic names in this request, by collision key. */
  const taken = new Map<string, string>()
  return commands.map((command) => {
    const plan = attempt(() => planCreateTopic(image, command, { ...context, taken }))
    // Record the name, because the topics of one request must not collide with each other either.
    if (!(plan instanceof ProtocolError)) taken.set(collisionKey(command.name), command.name)
    return plan
  })
}

/** Limits the total number of new partitions in one request. */
function partitionLimitError(counts: readonly number[]): ProtocolError | null {
  const wanted = counts.reduce((sum, count) => sum + count, 0)
  if (wanted <= NEW_PARTITIONS_MAX) return null
  const message = `Excessively large number of partitions per request: ${wanted}, at most ${NEW_PARTITIONS_MAX}`
  return new ProtocolError('POLICY_VIOLATION', message)
}

function wantedPartitions(command: CreateTopic, config: BrokerConfig): number {
  if (command.assignments.length > 0) return command.assignments.length
  return command.partitionCount === -1 ? config.numPartitions : Math.max(0, command.partitionCount)
}

function planCreateTopic(
  image: MetadataImage,
  given: CreateTopic,
  context: PlanningContext & { taken: ReadonlyMap<string, string> },
): Plan<CreatedTopic> {
  checkNewName(image, given.name, context)
  const command = withAuditRules(image, given)
  const requested = requestedDefaults(
    command.configs.map(({ name, value }) => ({ key: name, operation: 'set', value })),
    { isMirror: command.configs.some(({ name }) => name === 'mirror.link') },
  )
  const settings = command.configs.filter(({ name }) => name !== ATTACHMENT && !namesDefault(name, requested))
  const configs = newConfigs({ ...command, configs: settings }, context.config)
  const attachment = attachmentOf(image, command, configs)
  checkLinkExists(image, configs)
  const isManual = command.assignments.length > 0
  const assignments = isManual ? manual(image, command) : automatic(image, command, context)
  const replicationFactor = assignments[0]!.length
  const ofReplicas = replicationDefaults(context.config, replicationFactor)
  const defaults = storedDefaults(configs, new Map([...ofReplicas, ...requested]))
  const { topicId: id, leaderEpoch } = attachment ?? { topicId: context.newTopicId(), leaderEpoch: 0 }
  const rules = electionRules(image, context.config)({ id, configs, defaults })
  const partitions = assignments.map((replicas, index) => ({
    ...createdPartition(index, replicas, rules),
    leaderEpoch,
  }))
  charge(context.bill, partitions.length)
  return {
    sets: creation({ id, name: command.name, configs, defaults, partitions }),
    success: { id, partitionCount: partitions.length, replicationFactor, configs, ...(defaults && { defaults }) },
  }
}

/** Returns the existing object store data that the new topic is attached to, or null for an ordinary topic. */
function attachmentOf(image: MetadataImage, command: CreateTopic, own: ReadonlyMap<string, string>): Attachment | null {
  const setting = command.configs.find(({ name }) => name === ATTACHMENT)
  if (setting === undefined) return null
  const attachment = parseAttachment(setting.value ?? '')
  if (attachment === null || !isTieringWanted(own)) {
    throw new ProtocolError('INVALID_CONFIG', `${ATTACHMENT} is reserved for "ottla bucket attach"`)
  }
  if (!image.topicsById.has(attachment.topicId)) return attachment
  throw new ProtocolError('TOPIC_ALREADY_EXISTS', `A topic with the id ${attachment.topicId} already exists.`)
}

function checkNewName(
  image: MetadataImage,
  name: string,
  { taken, ignoresCase = false }: { taken: ReadonlyMap<string, string>; ignoresCase?: boolean },
): void {
  const problem = topicNameProblem(name)
  if (problem !== null) throw new ProtocolError('INVALID_TOPIC_EXCEPTION', problem)
  if (image.topicsByName.has(name)) throw new ProtocolError('TOPIC_ALREADY_EXISTS', `Topic '${name}' already exists.`)
  const other = taken.get(collisionKey(name)) ?? collidingName(name, image.topicsByName)
  if (other !== undefined)
    throw new ProtocolError('INVALID_TOPIC_EXCEPTION', `Topic '${name}' collides with existing topic: ${other}`)
  if (!ignoresCase) return
  const same = [...taken.values(), ...image.topicsByName.keys()].find((known) => isSameFile(known, name))
  if (same === undefined) return
  const reason = 'the file system of this broker is case-insensitive'
  throw new ProtocolError('INVALID_TOPIC_EXCEPTION', `Topic '${name}' collides with existing topic ${same}: ${reason}`)
}

function isSameFile(name: string, other: string): boolean {
  return name.toLowerCase() === other.toLowerCase()
}

function newConfigs(command: CreateTopic, config: BrokerConfig): ReadonlyMap<string, string> {
  const missing = command.configs.filter(({ value }) => value === null).map(({ name }) => name)
  if (missing.length > 0) {
    throw new ProtocolError('INVALID_CONFIG', `Null value not supported for topic configs: ${missing.join(',')}`)
  }
  const named = new Map(command.configs.map(({ name, value }) => [name, value!.trim()]))
  const configs = withInternalPolicy(command.name, named)
  checkTopicConfigs(configs, config)
  checkInternalPolicy(command.name, { before: null, after: configs }, config)
  return configs
}

/**
 * Rejects a mirror topic whose link has been deleted in the meantime, because nothing would ever replicate or promote
 * that topic.
 */
function checkLinkExists(image: MetadataImage, configs: ReadonlyMap<string, string>): void {
  const link = configs.get('mirror.link')
  if (link === undefined || dynamicConfig(image, 'link', link).values.size > 0) return
  throw new ProtocolError('INVALID_CONFIG', `Cannot create a mirror: cluster link "${link}" does not exist`)
}

/** Throws INVALID_CONFIG unless these are valid topic-level overrides. */
export function checkTopicConfigs(configs: ReadonlyMap<string, string>, config: BrokerConfig): void {
  const problem = topicConfigProblem(configs, config)
  if (problem !== null) throw new ProtocolError('INVALID_CONFIG', problem)
  const length = [...configs.values()].reduce((sum, value) => sum + value.length, 0)
  if (length <= CONFIGS_LENGTH_MAX) return
  throw new ProtocolError(
    'INVALID_CONFIG',
    `The topic's configuration values total ${length} characters; the limit is ${CONFIGS_LENGTH_MAX}`,
  )
}

function manual(image: MetadataImage, command: CreateTopic): readonly (readonly number[])[] {
  if (command.replicationFactor !== -1) {
    throw new ProtocolError(
      'INVALID_REQUEST',
      'A manual partition assignment was specified, but replication factor was not set to -1.',
    )
  }
  if (command.partitionCount !== -1) {
    throw new ProtocolError(
      'INVALID_REQUEST',
      'A manual partition assignment was specified, but numPartitions was not set to -1.',
    )
  }
  const byIndex = new Map<number, readonly number[]>()
  for (const { index, replicas } of command.assignments) {
    if (byIndex.has(index)) throw badAssignment(`Found multiple manual partition assignments for partition ${index}`)
    byIndex.set(index, replicas)
    checkReplicas(image, replicas, { sizeLike: command.assignments[0]!.replicas.length })
  }
  return Array.from({ length: byIndex.size }, (_, index) => {
    const replicas = byIndex.get(index)
    if (replicas === undefined) throw badAssignment('partitions should be a consecutive 0-based integer sequence')
    return replicas
  })
}

function checkReplicas(image: MetadataImage, replicas: readonly number[], { sizeLike }: { sizeLike: number }): void {
  checkManualAssignment(image, replicas, { added: replicas })
  if (replicas.length !== sizeLike) {
    throw badAssignment(
      `The manual partition assignment includes a partition with ${replicas.length} replica(s), but this is not consistent with others, which have ${sizeLike}.`,
    )
  }
  if (!replicas.some((id) => isEligible(image, id))) {
    throw badAssignment(
      'All brokers specified in the manual partition assignment are fenced or in controlled shutdown.',
    )
  }
}

function automatic(image: MetadataImage, command: CreateTopic, context: PlanningContext): number[][] {
  const { replicationFactor: rf, partitionCount } = command
  if (rf === 0 || rf < -1) {
    throw new ProtocolError(
      'INVALID_REPLICATION_FACTOR',
      'Replication factor must be larger than 0, or -1 to use the default value.',
    )
  }
  if (partitionCount === 0 || partitionCount < -1) {
    throw new ProtocolError('INVALID_PARTITIONS', 'Number of partitions was set to an invalid non-positive value.')
  }
  const replicationFactor = rf === -1 ? defaultReplicas(image, context.config) : rf
  const count = partitionCount === -1 ? context.config.numPartitions : partitionCount
  return place(image, { count, replicationFactor }, context)
}

function place(image: MetadataImage, request: Omit<PlacementRequest, 'start'>, context: PlanningContext): number[][] {
  const brokers = placeableBrokers(image)
  if (brokers.length === 0 && image.brokers.size > 0) {
    throw new ProtocolError('INVALID_REPLICATION_FACTOR', 'All log directories of all brokers are cordoned.')
  }
  if (brokers.every((broker) => broker.fenced)) {
    throw new ProtocolError('INVALID_REPLICATION_FACTOR', 'All brokers are currently fenced.')
  }
  if (request.replicationFactor > brokers.length) {
    throw new ProtocolError(
      'INVALID_REPLICATION_FACTOR',
      `The target replication factor of ${request.replicationFactor} cannot be reached because only ${brokers.length} broker(s) ${brokers.length < image.brokers.size ? 'accept new partitions' : 'are registered'}.`,
    )
  }
  return placeReplicas(brokers, { ...request, start: context.random(brokers.length * PLACEMENT_ROUNDS) })
}

function creation(topic: Pick<TopicImage, 'id' | 'name' | 'configs' | 'defaults' | 'partitions'>): ChangeSet[] {
  const { id, name, configs, defaults, partitions } = topic
  const head: ChangeSet = {
    ifRevision: [
      { key: nameKey(name), revision: 0 },
      { key: topicKey(id), revision: 0 },
    ],
    puts: [
      { key: topicKey(id), value: encodeTopic({ name, configs, defaults, partitionCount: partitions.length }) },
      { key: nameKey(name), value: encodeName(id) },
    ],
    deletes: [],
  }
  return withTopicDocumentLast(head, documentSet(id, partitions, { firstIndex: 0, known: [] }))
}

/**
 * Uses one commit if everything fits. Otherwise the topic document, which makes the partitions visible, is written
 * last.
 */
function withTopicDocumentLast(head: ChangeSet, documents: ChangeSet): ChangeSet[] {
  const whole: ChangeSet = {
    ifRevision: [...documents.ifRevision, ...head.ifRevision],
    puts: [...documents.puts, ...head.puts],
    deletes: [],
  }
  const fits = changeSetOperations(whole) <= SET_OPERATIONS_MAX && changeSetBytes(whole) <= SET_BYTES_MAX
  return fits ? [whole] : [...splitChangeSet(documents), head]
}

/**
 * The write is conditional on the revision of each partitions document, because a commit with an unknown outcome may be
 * applied late, when the document is already in use.
 */
function documentSet(
  id: Uuid,
  partitions: readonly PartitionImage[],
  { firstIndex, known }: { firstIndex: number; known: readonly PartitionsDocument[] },
): ChangeSet {
  const replicasMax = Math.max(...partitions.map((partition) => partition.replicas.length))
  const size = partitionsPerDocument(replicasMax)
  const revisions = new Map(known.map(({ first, revision }) => [first, revision]))
  const ifRevision = []
  const puts = []
  for (let i = 0; i < partitions.length; i += size) {
    const key = partitionsKey(id, firstIndex + i)
    ifRevision.push({ key, revision: revisions.get(firstIndex + i) ?? 0 })
    puts.push({ key, value: encodePartitions(partitions.slice(i, i + size)) })
  }
  return { ifRevision, puts, deletes: [] }
}

export function planCreatePartitions(
  image: MetadataImage,
  commands: readonly CreatePartitions[],
  context: PlanningContext,
): Outcome<null>[] {
  const present = (name: string): number => image.topicsByName.get(name)?.partitions.length ?? 0
  const tooMany = partitionLimitError(commands.map(({ name, count }) => Math.max(0, count - present(name))))
  return commands.map((command) => tooMany ?? planMorePartitions(image, command, context))
}

function planMorePartitions(image: MetadataImage, command: CreatePartitions, context: PlanningContext): Outcome<null> {
  return attempt(() => {
    const topic = image.topicsByName.get(command.name)
    if (topic === undefined) throw new ProtocolError('UNKNOWN_TOPIC_OR_PARTITION')
    const firstIndex = topic.partitions.length
    const count = command.count - firstIndex
    checkGrowth(topic, command)
    charge(context.bill, count)
    const replicationFactor = replicationFactorOf(topic.partitions[0]!)
    const existing = topic.partitions.map(({ replicas }) => replicas)
    const assignments = command.assignments ?? place(image, { existing, count, replicationFactor }, context)
    for (const replicas of command.assignments ?? []) checkReplicas(image, replicas, { sizeLike: replicationFactor })
    const rules = electionRules(image, context.config)(topic)
    const added = assignments.map((replicas, i) => createdPartition(firstIndex + i, replicas, rules))
    return { sets: growth(image, topic, added), success: null }
  })
}

function checkGrowth(topic: TopicImage, { count, assignments }: CreatePartitions): void {
  const current = topic.partitions.length
  if (count === current) throw new ProtocolError('INVALID_PARTITIONS', `Topic already has ${current} partition(s).`)
  if (count < current) {
    throw new ProtocolError(
      'INVALID_PARTITIONS',
      `The topic ${topic.name} currently has ${current} partition(s); ${count} would not be an increase.`,
    )
  }
  checkInternalGrowth(topic)
  if (assignments === null || assignments.length === count - current) return
  throw badAssignment(
    `Attempted to add ${count - current} additional partition(s), but only ${assignments.length} assignment(s) were specified.`,
  )
}

/** Rewrites the last partitions document with as many of the new partitions as fit. New documents hold the rest. */
function growth(image: MetadataImage, topic: TopicImage, added: readonly PartitionImage[]): ChangeSet[] {
  const { id, name, configs, partitions } = topic
  const known = image.partitionsDocuments.get(id) ?? []
  const last = known.findLast(({ first }) => first < partitions.length)!
  const rewritten = [...partitions.slice(last.first), ...added]
  const documents = documentSet(id, rewritten, { firstIndex: last.first, known })
  const written = new Set(documents.puts.map(({ key }) => key))
  const head: ChangeSet = {
    ifRevision: [{ key: topicKey(id), revision: topic.revision }],
    puts: [
      {
        key: topicKey(id),
        value: encodeTopic({
          name,
          configs,
          partitionCount: partitions.length + added.length,
          createdRevision: createdRevisionOf(topic),
          tierId: topic.tierId,
          defaults: topic.defaults,
        }),
      },
    ],
    deletes: [],
  }
  // First remove the documents of an earlier, unfinished CreatePartitions, which would otherwise become part of the
  // expanded topic.
  const left = known.filter(({ first }) => first > last.first && !written.has(partitionsKey(id, first)))
  return [...splitChangeSet(removalOf(id, left)), ...withTopicDocumentLast(head, documents)]
}
