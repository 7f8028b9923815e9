/**
 * Sets up a queue's resources: a topic and a share group named after it, and a dead-letter topic. Creates any missing
 * resources, and preserves every setting that an operator has configured.
 */
import { DAY_MS } from '@ottla/base/time'
import { ProtocolError } from '@ottla/protocol'
import { DescribeTaskFailures } from '@ottla/protocol/apis/10010-describe-task-failures.ts'
import { ADMIN_TIMEOUT_MS, type AdminOptions } from '../admin/call.ts'
import { type ConfigEntry, type ConfigResource, describeConfigs, incrementalAlterConfigs } from '../admin/configs.ts'
import { listShareOffsets } from '../admin/share-group-offsets.ts'
import { createTopics, type NewTopic } from '../admin/topics.ts'
import type { Client } from '../client.ts'
import { ShareConsumer } from '../consumer/share-consumer.ts'
import { Coordinator } from '../coordinator.ts'
import { UnsupportedVersionError } from '../errors.ts'
import { retryRequest } from '../retry.ts'
import type { QueueConnection } from './queue-host.ts'

export interface GroupSettings {
  /** The name of the dead-letter topic, or null if the group has no dead-letter topic. */
  readonly deadTopic: string | null
  /** Whether the dead letters that the broker writes include the content of the original records. */
  readonly copiesRecords: boolean
  readonly deliveriesMax: number
}

export interface QueueSettings {
  readonly deadTopic: string
  readonly deliveriesMax: number
  /** The time after which an unfinished job expires, or Infinity. */
  readonly retentionMs: number
}

/** A worker takes jobs of a higher priority first. */
export type Priority = 'high' | 'normal' | 'low'

/** From the highest to the lowest. */
export const PRIORITIES: readonly Priority[] = ['high', 'normal', 'low']
/**
 * The settings of a small topic that keeps the last value of each key. A reader reads all that compaction has not
 * reached yet.
 */
export const COMPACTED = { 'cleanup.policy': 'compact', 'segment.ms': '3600000' }

type Settings = Readonly<Record<string, string>>

const DEAD_TOPIC = 'errors.deadletterqueue.topic.name'
const COPIES_RECORDS = 'errors.deadletterqueue.copy.record.enable'
const DELIVERIES_MAX = 'share.delivery.count.limit'
const ACCEPTS_DEAD_LETTERS = { 'errors.deadletterqueue.group.enable': 'true' }
const DELIVERY = { 'share.auto.offset.reset': 'earliest', 'share.isolation.level': 'read_committed' }
/** The timeout for one leader's response. When it expires, the leaders are looked up again. */
const LEADER_MS_MAX = 2_000
/** How long to wait for a topic that another client has just created. */
const NEW_TOPIC_MS_MAX = 2_000
/**
 * The retention of finished jobs. It is longer than Kafka's default of a week, because Apache Kafka deletes unfinished
 * jobs too.
 */
const RETENTION = { 'retention.ms': String(30 * DAY_MS) }
/** With this setting, an Ottla broker deletes only the records that the group has finished. */
const RETAINING_GROUP = 'retention.share.group'

/**
 * Creates and configures the queue's topics and share group. Idempotent. Rejects with ProtocolError, for example if an
 * ACL is missing.
 */
export async function setUpQueue(
  client: Client,
  { queue: name, ...topic }: Pick<NewTopic, 'name' | 'partitions'> & { readonly queue: string },
): Promise<QueueSettings> {
  const settings = await groupSettings(client, name)
  const deadTopic = settings.deadTopic ?? `dlq.${name}`
  await ensureTopic(client, {
    name: deadTopic,
    partitions: 1,
    configs: { ...ACCEPTS_DEAD_LETTERS, 'retention.ms': '-1' },
  })
  await setDefaults(client, { type: 'topic', name: deadTopic }, ACCEPTS_DEAD_LETTERS)
  await setDefaults(client, { type: 'group', name }, { ...DELIVERY, [DEAD_TOPIC]: deadTopic, [COPIES_RECORDS]: 'true' })
  // The topic is created last, so that a broker whose metadata has the topic also has the group's offset reset setting.
  return { deadTopic, deliveriesMax: settings.deliveriesMax, retentionMs: await ensureJobTopic(client, name, topic) }
}

/** Sets up a topic whose unfinished jobs do not expire, if possible. Returns `QueueSettings.retentionMs`. */
async function ensureJobTopic(
  client: Client,
  queue: string,
  topic: Pick<NewTopic, 'name' | 'partitions'>,
): Promise<number> {
  const retaining = { [RETAINING_GROUP]: queue }
  const entries = await ensureTopic(client, { ...topic, configs: { ...RETENTION, ...retaining } }).catch(
    (error: unknown) => {
      if (!isUnknownSetting(error)) throw error
      return ensureTopic(client, { ...topic, configs: RETENTION })
    },
  )
  if (settingIn(entries, RETAINING_GROUP) === queue) return Number.POSITIVE_INFINITY
  const own = (name: string) => entries.find((entry) => entry.name === name && entry.source === 'topic')?.value
  const isSetByHand =
    own(RETAINING_GROUP) !== undefined ||
    ![undefined, RETENTION['retention.ms']].includes(own('retention.ms') ?? undefined)
  if (isSetByHand || settingIn(entries, RETAINING_GROUP) === null) return retentionIn(entries)
  try {
    await set(client, { type: 'topic', name: topic.name }, retaining)
    return Number.POSITIVE_INFINITY
  } catch (error) {
    if (!(error instanceof ProtocolError) || error.retriable) throw error
    const task = `set ${RETAINING_GROUP}=${queue} on the topic "${topic.name}", so its unfinished jobs expire`
    // During a rolling upgrade, the controller may not know the setting yet.
    if (!isUnknownSetting(error)) client.events.emit({ type: 'queue-failed', queue, task, error })
    return retentionIn(entries)
  }
}

/** Returns the time after which an unfinished job of normal priority expires, or Infinity. Changes nothing. */
export async function jobRetentionMs(client: Client, queue: string): Promise<number> {
  const entries = await entriesOf(client, { type: 'topic', name: queue })
  return settingIn(entries, RETAINING_GROUP) === queue ? Number.POSITIVE_INFINITY : retentionIn(entries)
}

/** Returns the topic that holds a queue's jobs of this priority. */
export function topicOf(queue: string, priority: Priority): string {
  return priority === 'normal' ? queue : `${queue}.priority-${priority}`
}

/** Makes sure that one of the topics exists in which a queue keeps its own state. Each has one partition. */
export function ensureOwnTopic(
  connection: QueueConnection,
  topic: Pick<NewTopic, 'name' | 'configs'>,
): Promise<{ retentionMs: number }> {
  return connection.ensure(topic.name, async () => {
    return { retentionMs: retentionIn(await ensureTopic(connection.client, { ...topic, partitions: 1 })) }
  })
}

/**
 * Checks that the queue's topic exists after a step of `setUpQueue` was denied. If the topic does not exist, rejects
 * with the authorization error and the list of required ACLs.
 */
export async function requireTopic(client: Client, name: string, denial: ProtocolError): Promise<void> {
  try {
    await client.metadata.find(name, { timeoutMs: NEW_TOPIC_MS_MAX, autoCreate: false })
  } catch (error) {
    // Other errors are left to the producer, which retries or reports them.
    if (!isUnknownTopic(error)) return
    const acls =
      'Create and DescribeConfigs on its topic and its dead-letter topic, and DescribeConfigs and AlterConfigs on its group'
    throw new ProtocolError(
      denial.error,
      `Not authorized to create the queue "${name}" (required ACLs: ${acls}): ${denial.message}`,
    )
  }
}

/**
 * Resolves when a worker may join. If the topic is older than the group's settings, a partition leader may not have
 * applied the settings yet. That leader would start the group at the end of the partition, and skip the existing jobs.
 */
export async function awaitLeaders(client: Client, name: string): Promise<void> {
  const offsets = await listShareOffsets(new Coordinator(client, name), {})
  // If the group has offsets, an earlier worker has already waited, so an unavailable broker need not delay this
  // worker.
  if (offsets !== null && offsets.length > 0) return
  const { metadata } = client
  const group = { type: 'group', name } as const
  const check = async (): Promise<void> => {
    await metadata.refresh()
    const { partitions } = await metadata.find(name, { timeoutMs: 0, autoCreate: false })
    // Only the current leaders are checked, because a future leader applies the settings before it is elected.
    for (const nodeId of new Set(partitions.map(({ leaderId }) => leaderId).filter((id) => id >= 0))) {
      const entries = await entriesOf(client, group, { nodeId, timeoutMs: LEADER_MS_MAX })
      if (Object.keys(DELIVERY).every((setting) => isSet(entries, { resource: group, name: setting }))) continue
      const reason = `broker ${nodeId} has not yet applied the queue's group settings`
      throw new ProtocolError('REQUEST_TIMED_OUT', `Cannot start the queue "${name}": ${reason}`)
    }
  }
  await retryRequest(client, check, { timeoutMs: ADMIN_TIMEOUT_MS })
}

/**
 * Sets up the queue and joins its group, for a caller that fetches the jobs itself. Resolves when the group has start
 * offsets.
 */
export async function joinQueue(client: Client, name: string): Promise<ShareConsumer> {
  await setUpQueue(client, { queue: name, name })
  await awaitLeaders(client, name)
  const member = ShareConsumer.joinAsWorker(client, { group: name, topics: [name] })
  await member.started()
  return member
}

export async function groupSettings(client: Client, name: string, options: AdminOptions = {}): Promise<GroupSettings> {
  const entries = await entriesOf(client, { type: 'group', name }, options)
  return {
    deadTopic: settingIn(entries, DEAD_TOPIC) || null,
    copiesRecords: settingIn(entries, COPIES_RECORDS) === 'true',
    deliveriesMax: Number(settingIn(entries, DELIVERIES_MAX)),
  }
}

/**
 * Raises the delivery count limit. Returns false if the count exceeds `group.share.max.delivery.count.limit`, or an ACL
 * is missing.
 */
export async function allowDeliveries(client: Client, name: string, count: number): Promise<boolean> {
  try {
    await set(client, { type: 'group', name }, { [DELIVERIES_MAX]: String(count) })
    return true
  } catch (error) {
    if (error instanceof ProtocolError && !error.retriable) return false
    throw error
  }
}

/**
 * Whether the brokers take a job back without counting its delivery. Ottla's do since 0.2.0, which also added the API
 * below.
 */
export async function canHandBack(client: Client): Promise<boolean> {
  const connection = await retryRequest(client, () => client.connections.any(), { timeoutMs: ADMIN_TIMEOUT_MS })
  try {
    return connection.versionOf(DescribeTaskFailures) >= 0
  } catch (error) {
    if (error instanceof UnsupportedVersionError) return false
    throw error
  }
}

/** Returns the topic's settings. A new topic may take a moment to appear in a broker's metadata. */
export async function ensureTopic(client: Client, topic: NewTopic): Promise<readonly ConfigEntry[]> {
  const resource = { type: 'topic', name: topic.name } as const
  try {
    return await entriesOf(client, resource)
  } catch (error) {
    if (!isUnknownTopic(error)) throw error
  }
  const { error } = (await createTopics(client, [topic]))[0]!
  if (error !== null && error.error !== 'TOPIC_ALREADY_EXISTS') throw error
  return await knownEntriesOf(client, resource)
}

async function setDefaults(client: Client, resource: ConfigResource, defaults: Settings): Promise<void> {
  const entries = await knownEntriesOf(client, resource)
  const missing = Object.entries(defaults).filter(([name]) => !isSet(entries, { resource, name }))
  if (missing.length > 0) await set(client, resource, Object.fromEntries(missing))
}

async function set(client: Client, resource: ConfigResource, settings: Settings): Promise<void> {
  const changes = Object.entries(settings).map(([name, value]) => ({ name, operation: 'set', value }) as const)
  const { error } = (await incrementalAlterConfigs(client, [{ resource, changes }]))[0]!
  if (error !== null) throw error
}

async function knownEntriesOf(client: Client, resource: ConfigResource): Promise<readonly ConfigEntry[]> {
  const retries = { timeoutMs: ADMIN_TIMEOUT_MS, canRetry: isUnknownTopic }
  return await retryRequest(client, () => entriesOf(client, resource), retries)
}

async function entriesOf(
  client: Client,
  resource: ConfigResource,
  options: AdminOptions & { readonly nodeId?: number } = {},
): Promise<readonly ConfigEntry[]> {
  const { error, entries } = (await describeConfigs(client, [resource], options))[0]!
  if (error !== null) throw error
  return entries
}

function isSet(
  entries: readonly ConfigEntry[],
  { resource, name }: { resource: ConfigResource; name: string },
): boolean {
  return entries.some((entry) => entry.name === name && entry.source === resource.type && entry.value !== '')
}

function settingIn(entries: readonly ConfigEntry[], name: string): string | null {
  return entries.find((entry) => entry.name === name)?.value ?? null
}

function retentionIn(entries: readonly ConfigEntry[]): number {
  const retentionMs = Number(settingIn(entries, 'retention.ms'))
  return retentionMs < 0 ? Number.POSITIVE_INFINITY : retentionMs
}

function isUnknownSetting(error: unknown): boolean {
  return error instanceof ProtocolError && error.error === 'INVALID_CONFIG'
}

function isUnknownTopic(error: unknown): boolean {
  return error instanceof ProtocolError && error.error === 'UNKNOWN_TOPIC_OR_PARTITION'
}
