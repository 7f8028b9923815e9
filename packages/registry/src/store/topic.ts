/**
 * Administers `_schemas`: finds or creates it, checks that it retains its records, and detects another registry that
 * uses it.
 */
import type { Logger } from '@ottla/base/logging'
import { type Client, isRetriable } from '@ottla/client'
import {
  adminRequest,
  createTopics,
  describeCluster,
  describeConfigs,
  describeGroups,
  incrementalAlterConfigs,
} from '@ottla/client/admin'
import { UnsupportedVersionError } from '@ottla/client/errors'
import { errorCode } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { orThrow } from '@ottla/service'
import { RegistryError } from '../errors.ts'

export const SCHEMAS_TOPIC = '_schemas'
/** The group in which Confluent's registry and Karapace elect their writer by default. */
const OTHER_REGISTRY_GROUP = 'schema-registry'
const REPLICAS_MAX = 3
const ADMIN = { timeoutMs: 10_000 }
/** The timeout of each step of `schemasTopicExists`. */
const PROBE = { timeoutMs: 2_000 }
/** The errors of CreateTopics that the controller returns only if the topic does not exist. */
const AFTER_EXISTENCE_CHECK = [
  'INVALID_CONFIG',
  'INVALID_REPLICATION_FACTOR',
  'INVALID_TOPIC_EXCEPTION',
  'POLICY_VIOLATION',
]
const RESOURCE = { type: 'topic', name: SCHEMAS_TOPIC } as const
/**
 * Topic configs that only Ottla's brokers support. They become defaults of the topic, because MirrorMaker would copy
 * overrides.
 */
const SAFEGUARDS = new Map([
  ['deletion.protection', 'true'],
  ['write.caching', 'false'],
])

/**
 * One broker's metadata can be stale, so it cannot show that the topic is missing. The controller can. If the
 * controller is unavailable or throttles the request, all brokers together can, because the leader that has
 * acknowledged a change knows the topic.
 */
export async function schemasTopicExists(client: Client): Promise<boolean> {
  try {
    return await existsOnController(client)
  } catch (error) {
    if (!isRetriable(error)) throw error
    return await existsOnAnyBroker(client)
  }
}

/** A dry run of CreateTopics reaches the controller on any Kafka. */
async function existsOnController(client: Client): Promise<boolean> {
  const topic = { name: SCHEMAS_TOPIC, partitions: 1, replicationFactor: 1 }
  const [outcome] = await createTopics(client, [topic], { validateOnly: true, ...PROBE })
  const { error } = outcome!
  if (error === null || AFTER_EXISTENCE_CHECK.includes(error.error)) return false
  if (error.error === 'TOPIC_ALREADY_EXISTS') return true
  // Authorization is checked before existence, so this error does not show whether the topic exists.
  if (error.error === 'TOPIC_AUTHORIZATION_FAILED') {
    const advice =
      "Create it with one partition and cleanup.policy=compact, or grant the registry's principal the Create ACL on the topic"
    throw new RegistryError('STORE_ERROR', `Cannot find the topic ${SCHEMAS_TOPIC}. ${advice}`)
  }
  throw error
}

/** Rejects unless every broker responds. */
async function existsOnAnyBroker(client: Client): Promise<boolean> {
  const { brokers } = await describeCluster(client, PROBE)
  const request = { topics: [{ name: SCHEMAS_TOPIC }], allowAutoTopicCreation: false }
  const responses = await Promise.all(
    brokers.map(({ nodeId }) => adminRequest(client, { api: Metadata, request, reads: true, nodeId }, PROBE)),
  )
  return responses.some(({ topics }) => topics[0]!.errorCode !== errorCode('UNKNOWN_TOPIC_OR_PARTITION'))
}

/** Resolves with false if the topic exists already. */
export async function createSchemasTopic(client: Client, logger: Logger): Promise<boolean> {
  // Stopped brokers are included. Otherwise, creating the topic during an outage would leave it with one replica
  // permanently.
  const { brokers } = await describeCluster(client, { ...ADMIN, includeFenced: true }).catch((error: unknown) => {
    if (!(error instanceof UnsupportedVersionError)) throw error
    return describeCluster(client, ADMIN)
  })
  const replicationFactor = Math.min(REPLICAS_MAX, brokers.length)
  const configs = {
    'cleanup.policy': 'compact',
    'min.insync.replicas': replicationFactor === REPLICAS_MAX ? '2' : '1',
    'unclean.leader.election.enable': 'false',
  }
  const [outcome] = await createTopics(
    client,
    [{ name: SCHEMAS_TOPIC, partitions: 1, replicationFactor, configs }],
    ADMIN,
  )
  const isCreated = outcome?.error?.error !== 'TOPIC_ALREADY_EXISTS'
  if (isCreated) {
    orThrow(outcome)
    logger.info(`Created the topic ${SCHEMAS_TOPIC}`, { event: 'registry.topic-created', replicationFactor })
  }
  await client.metadata.find(SCHEMAS_TOPIC, { ...ADMIN, autoCreate: false })
  return isCreated
}

/**
 * Rejects if retention could delete schemas, or if the topic is a mirror: changing a mirror's configs would stop the
 * config sync from its source topic.
 */
export async function protectSchemasTopic(client: Client): Promise<void> {
  const names = ['cleanup.policy', 'mirror.link', ...SAFEGUARDS.keys()]
  const [described] = await describeConfigs(client, [RESOURCE], { ...ADMIN, names })
  orThrow(described)
  const { entries } = described!
  const [link, policy] = ['mirror.link', 'cleanup.policy'].map((key) => entries.find(({ name }) => name === key)?.value)
  if (link) {
    const reason = `the link '${link}' mirrors the topic ${SCHEMAS_TOPIC}. Send changes to the source cluster's registry, or promote the topic`
    throw new RegistryError('OPERATION_NOT_PERMITTED', `This registry is read-only, because ${reason}`)
  }
  if (policy?.trim() !== 'compact') {
    const problem = `has cleanup.policy=${policy}, so retention could delete schemas. Set cleanup.policy=compact`
    throw new RegistryError('STORE_ERROR', `The topic ${SCHEMAS_TOPIC} ${problem}`)
  }
  const inherited = entries.filter(({ name, source }) => SAFEGUARDS.has(name) && source !== 'topic')
  if (inherited.every(({ name, value }) => value === SAFEGUARDS.get(name))) return
  const changes = inherited.map(
    ({ name }) => ({ name: `default.${name}`, operation: 'set', value: SAFEGUARDS.get(name)! }) as const,
  )
  const [outcome] = await incrementalAlterConfigs(client, [{ resource: RESOURCE, changes }], ADMIN)
  orThrow(outcome)
}

/** Rejects if another registry's group has members, which indicates that the other registry is running. */
export async function checkNoOtherRegistry(client: Client): Promise<void> {
  const [group] = await describeGroups(client, [OTHER_REGISTRY_GROUP], ADMIN)
  if (group?.error?.error !== 'GROUP_ID_NOT_FOUND') orThrow(group)
  if (group!.members.length === 0) return
  throw new RegistryError(
    'OPERATION_NOT_PERMITTED',
    `Another schema registry is running: the group '${OTHER_REGISTRY_GROUP}' has members. Stop that registry first. If it does not use the topic ` +
      `${SCHEMAS_TOPIC}, send POST /takeover?force=true`,
  )
}
