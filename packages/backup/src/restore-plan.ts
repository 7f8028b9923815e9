/** Plans a restore, and finds what would make it fail, without changing the cluster. */
import { crc32 } from 'node:zlib'
import { type Client, isOneOf } from '@ottla/client'
import {
  createTopics,
  describeCluster,
  describeGroups,
  listAcls,
  listConfigResources,
  listTopics,
  matchesAny,
} from '@ottla/client/admin'
import { type Acl, ProtocolError } from '@ottla/protocol'
import { type BackupDirectory, chooseBackup } from './directory.ts'
import {
  type Backup,
  type GroupBackup,
  partitionsOf,
  type Quota,
  SCHEMAS_TOPIC,
  type Selection,
  type Settings,
  sizeOf,
  type TopicBackup,
} from './manifest.ts'
import { isSelected, listed, unmatchedPatterns } from './selection.ts'
import { allOf, entriesOf, noneIfUnsupported, RESTORE_LINK_PREFIX, readQuotas, valuesOf } from './source.ts'
import { restoredSettings } from './topic-settings.ts'

export interface PlanOptions extends Selection {
  readonly replicationFactor?: number | undefined
  /** Overrides for all restored topics. */
  readonly settings?: Settings | undefined
  /** Patterns of the groups whose offsets and settings are not restored. */
  readonly skipGroup?: readonly string[] | undefined
  readonly signal: AbortSignal
}

export interface PlannedTopic {
  readonly stored: TopicBackup
  readonly replicationFactor: number
  readonly settings: Settings
}

export interface RestorePlan {
  /** The backup, with only the topics to restore. */
  readonly backup: Backup
  /** The name of the temporary link. The same command chooses the same name, and so finds an interrupted restore. */
  readonly link: string
  /** Whether an interrupted restore has copied all records, and restored the groups. */
  readonly isCopied: boolean
  readonly topics: readonly PlannedTopic[]
  readonly groups: readonly GroupBackup[]
  /** Those that the cluster lacks. */
  readonly acls: readonly Acl[]
  readonly quotas: readonly Quota[]
  readonly warnings: readonly string[]
}

/**
 * The link mirrors no groups, so its setting `groups` is free to record the progress of the restore. With this prefix,
 * each topic is a complete mirror, or has been promoted.
 */
const COPIED = 'ottla-restore-copied-'

export const EXISTING_ADVICE =
  'A producer may have created a deleted topic again. Stop its clients, save its records if you need them ("ottla consume TOPIC --json"), delete it, and run this command again. To keep a topic as it is, add --exclude TOPIC'

/** `backup` has only the selected topics. Rejects if the restore would fail or harm a running application. */
export async function planRestore(client: Client, backup: Backup, options: PlanOptions): Promise<RestorePlan> {
  const { signal } = options
  const names = new Set(backup.topics.map(({ name }) => name))
  const link = linkNameOf(backup)
  const { isCopied, existing } = await checkExisting(client, { names, link, signal })
  const warnings = isCopied ? ['An interrupted restore has copied the records, so this command only finishes it'] : []
  const topics = await planTopics(client, backup, { ...options, existing, warnings })
  const groups = groupsToRestore(backup, options)
  if (!isCopied) await checkStopped(client, groups, signal)
  const access = options.topic === undefined ? await planAccess(client, backup, { signal, warnings }) : null
  const { acls = [], quotas = [] } = access ?? {}
  const isOriginal = (await describeCluster(client, { signal })).clusterId === backup.clusterId
  if (!isOriginal && !isSelected(options, SCHEMAS_TOPIC))
    warnings.push(
      `The backup is from another cluster, where a schema id may mean another schema. If the records have schemas, also restore the topic ${SCHEMAS_TOPIC}`,
    )
  if (isOriginal && acls.length > 0)
    warnings.push(
      `This adds ACLs of ${listed([...new Set(acls.map(({ principal }) => principal))])} that were deleted after the backup. To leave them out, choose the topics with --topic`,
    )
  return { backup, link, isCopied, topics, groups, acls, quotas, warnings }
}

/**
 * Returns the backup from which an interrupted restore has copied the selected topics. A newer backup may have these
 * topics by now, but the same command must still finish that restore, and delete its link.
 */
export async function interruptedBackup(
  client: Client,
  directory: BackupDirectory,
  options: Selection & { readonly backup?: string; readonly signal: AbortSignal },
): Promise<Backup | null> {
  const { signal } = options
  if (options.backup !== undefined) return null
  const links = await listConfigResources(client, 'link', { signal }).catch(noneIfUnsupported)
  for (const link of links.filter((name) => name.startsWith(RESTORE_LINK_PREFIX))) {
    const stored = directory.read(backupIdOf(link))
    if (stored instanceof Error || unmatchedPatterns(options, stored.topics).length > 0) continue
    const backup = chooseBackup(directory, { ...options, backup: stored.id })
    if (linkNameOf(backup) !== link) continue
    const { groups } = valuesOf(await entriesOf(client, { type: 'link', name: link }, signal))
    if (groups?.startsWith(COPIED)) return backup
  }
  return null
}

function linkNameOf({ id, topics }: Backup): string {
  return `${RESTORE_LINK_PREFIX}${id}-${crc32(topics.map(({ name }) => name).join()).toString(16)}`
}

function backupIdOf(link: string): string {
  return link.slice(RESTORE_LINK_PREFIX.length, link.lastIndexOf('-'))
}

/** The mark depends on the topics' ids, so that a topic that was created again does not pass for the restored one. */
export async function copiedMark(client: Client, names: ReadonlySet<string>, signal: AbortSignal): Promise<string> {
  const ids = (await listTopics(client, { signal })).filter(({ name }) => names.has(name)).map(({ topicId }) => topicId)
  return COPIED + crc32(ids.sort().join()).toString(16)
}

/** Returns the link of each of these topics that exists, or null for one that is no mirror. */
export async function linksOf(client: Client, names: ReadonlySet<string>, signal: AbortSignal) {
  const found = (await listTopics(client, { signal })).filter(({ name }) => names.has(name))
  const linkOf = async ({ name }: { name: string }) =>
    [name, valuesOf(await entriesOf(client, { type: 'topic', name }, signal))['mirror.link'] ?? null] as const
  return new Map(await allOf(found, linkOf, signal))
}

async function checkExisting(
  client: Client,
  { names, link, signal }: { names: ReadonlySet<string>; link: string; signal: AbortSignal },
) {
  const entries = await entriesOf(client, { type: 'link', name: link }, signal).catch((error: unknown) => {
    if (!isOneOf(error, ['INVALID_REQUEST'])) throw error
    throw new Error('Only an Ottla cluster can restore a backup, because that needs a cluster link', { cause: error })
  })
  const links = await linksOf(client, names, signal)
  const mark = valuesOf(entries)['groups'] ?? ''
  const isCopied = mark.startsWith(COPIED)
  if (isCopied && mark !== (await copiedMark(client, names, signal))) {
    const deleted = [...names].filter((name) => !links.has(name))
    const what = deleted.length > 0 ? listed(deleted) : `a topic among ${listed([...names])}`
    const advice = `Run "ottla link promote ${link} --now" if it has mirrors left, and "ottla link delete ${link}". Then restore the deleted topics with --topic`
    throw new Error(`An interrupted restore had copied ${what}, which has been deleted since. ${advice}`)
  }
  const taken = [...links].filter(([, other]) => other !== link && !(isCopied && other === null))
  if (taken.length === 0) return { isCopied, existing: new Set(links.keys()) }
  const interrupted = taken.find(([, other]) => other?.startsWith(RESTORE_LINK_PREFIX))?.[1]
  const advice =
    interrupted == null
      ? EXISTING_ADVICE
      : `Another restore is running, or was interrupted. Run its command again with --backup ${backupIdOf(interrupted)}, or delete its topics and its link ${interrupted}`
  const what =
    taken.length === 1 ? `The topic ${taken[0]![0]} exists` : `The topics ${listed(taken.map(([name]) => name))} exist`
  throw new ProtocolError('TOPIC_ALREADY_EXISTS', `${what} already, so nothing was restored. ${advice}`)
}

async function planTopics(
  client: Client,
  { topics }: Backup,
  options: PlanOptions & { readonly existing: ReadonlySet<string>; readonly warnings: string[] },
): Promise<PlannedTopic[]> {
  const { signal, warnings, existing } = options
  const validateOnly = { validateOnly: true, signal }
  const [probe] = await createTopics(
    client,
    [{ name: `${RESTORE_LINK_PREFIX}probe`, replicationFactor: 1 }],
    validateOnly,
  )
  const defaults = probe!.configs ?? new Map()
  const adjusted: { name: string; text: string }[] = []
  const plan = async (stored: TopicBackup): Promise<PlannedTopic> => {
    const { name } = stored
    const restored = restoredSettings(stored, defaults)
    // `--set retention.ms=1000` must not make the registry lose schemas.
    const given = name === SCHEMAS_TOPIC ? {} : (options.settings ?? {})
    const settings = { ...restored.settings, ...given }
    const replicationFactor = options.replicationFactor ?? stored.replicationFactor
    const notes = restored.adjustments.filter((text) => !(text.split('=')[0]! in given))
    adjusted.push(...notes.map((text) => ({ name, text })))
    if (existing.has(name)) return { stored, replicationFactor, settings }
    const newTopic = { name, partitions: stored.partitions.length, replicationFactor, configs: settings }
    const { error } = (await createTopics(client, [newTopic], validateOnly))[0]!
    if (error === null) return { stored, replicationFactor, settings }
    if (error.error === 'INVALID_CONFIG') throw new Error(`${error.message}\nTo change a setting, add --set NAME=VALUE`)
    if (error.error !== 'INVALID_REPLICATION_FACTOR') throw error
    throw new Error(`${error.message}\nStart more brokers, or add --replication-factor COUNT`)
  }
  const planned = await allOf(topics, plan, signal)
  for (const [text, some] of Map.groupBy(adjusted, (one) => one.text))
    warnings.push(`${listed(some.map(({ name }) => name).sort())}: ${text}`)
  const nowMs = client.ports.clock.wallMs()
  for (const limit of ['retention.ms', 'retention.bytes'] as const) {
    const names = planned.filter((topic) => exceeds(topic, { limit, nowMs, defaults })).map(({ stored }) => stored.name)
    if (names.length === 0) continue
    warnings.push(
      `Retention will delete restored records of ${listed(names)} at once. To keep them, add --set ${limit}=-1`,
    )
  }
  return planned
}

interface RetentionCheck {
  readonly limit: 'retention.ms' | 'retention.bytes'
  readonly nowMs: number
  /** The topic settings of the cluster into which the backup is restored. */
  readonly defaults: ReadonlyMap<string, string | null>
}

function exceeds({ stored, settings }: PlannedTopic, { limit, nowMs, defaults }: RetentionCheck): boolean {
  const basis = settings['retention.time.basis'] ?? defaults.get('retention.time.basis')
  if (limit === 'retention.ms' && basis === 'append') return false
  const effective = { ...stored.inherited, ...settings }
  const max = Number(effective[limit] ?? -1)
  if (max < 0 || effective['cleanup.policy']?.includes('delete') === false) return false
  return partitionsOf([stored]).some(({ segments }) =>
    limit === 'retention.bytes'
      ? sizeOf(segments) > max
      : segments.some(({ oldestMs }) => oldestMs !== null && nowMs - oldestMs > max),
  )
}

function groupsToRestore({ groups, topics }: Backup, { topic, skipGroup = [] }: PlanOptions): GroupBackup[] {
  const names = new Set(topics.map(({ name }) => name))
  return (
    groups
      .filter(({ groupId }) => !matchesAny(skipGroup, groupId))
      .map((group) => ({ ...group, offsets: group.offsets.filter((row) => names.has(row.topic)) }))
      // The group of a queue has the name of its topic, and has no offsets before its first worker.
      .filter(({ groupId, offsets }) => topic === undefined || offsets.length > 0 || names.has(groupId))
  )
}

/** A running consumer would find the restored topic without its offsets, and might start at the end. */
async function checkStopped(client: Client, groups: readonly GroupBackup[], signal: AbortSignal): Promise<void> {
  const isRunning = async ({ groupId }: GroupBackup): Promise<string[]> => {
    const { error, members } = (await describeGroups(client, [groupId], { signal }))[0]!
    if (error !== null && error.error !== 'GROUP_ID_NOT_FOUND') throw error
    return members.length > 0 ? [groupId] : []
  }
  const running = (
    await allOf(
      groups.filter(({ offsets }) => offsets.length > 0),
      isRunning,
      signal,
    )
  ).flat()
  if (running.length === 0) return
  const advice =
    'Stop the consumers first, or they may skip records. To restore without the offsets of a group, add --skip-group GROUP'
  throw new Error(`A restore never moves a running group, and these have members: ${listed(running)}. ${advice}`)
}

async function planAccess(
  client: Client,
  backup: Backup,
  { signal, warnings }: { signal: AbortSignal; warnings: string[] },
) {
  // Brokers return the fields of an ACL, and the parts of an entity, in different orders.
  const textOf = (value: object): string => JSON.stringify(value, Object.keys(value).sort())
  const acls = await listAcls(client, {}, { signal }).catch((error: unknown) => {
    if (!isOneOf(error, ['SECURITY_DISABLED'])) throw error
    if (backup.acls.length > 0)
      warnings.push('The ACLs are not restored, because this cluster has no authorizer.class.name')
    return backup.acls
  })
  const present = new Set([...acls, ...(await readQuotas(client, { signal })).map(({ entity }) => entity)].map(textOf))
  return {
    acls: backup.acls.filter((acl) => !present.has(textOf(acl))),
    quotas: backup.quotas.filter(({ entity }) => !present.has(textOf(entity))),
  }
}
