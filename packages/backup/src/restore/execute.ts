/**
 * Executes a restore. Only a cluster link can append records at given offsets, so this process serves the backup, and
 * the cluster mirrors it:
 *
 * 1. Add the schemas. Fence each recreated topic, and save its records.
 * 2. Serve the backup, followed by the saved records.
 * 3. Delete the recreated topics, create the mirrors, which reject producers, and wait until they have all records.
 * 4. Set the groups' settings and offsets.
 * 5. Record in the link that the copy is complete.
 * 6. Give each topic its own settings, and promote it.
 * 7. Remove the saved records, add the ACLs and quotas, and delete the link.
 *
 * Before step 5, the mirrors have nothing that the files lack, so a failure deletes them, and the next run does that after
 * a crash. From step 5 on, no topic is deleted, and the next run continues with step 6.
 */
import { errorMessageOf, listed } from '@ottla/base'
import { Broker } from '@ottla/broker'
import { isOneOf } from '@ottla/client'
import { ProtocolError } from '@ottla/protocol'
import { bytesOf } from '../manifest.ts'
import { ServedBackup } from '../served-backup.ts'
import { allOf } from '../source.ts'
import { checkFiles } from '../verification.ts'
import { addAccess } from './access.ts'
import { type PresentTopic, presentTopics } from './cluster.ts'
import { newEndpoint } from './endpoint.ts'
import { factsOf, verdictOf } from './existing.ts'
import { checkQuiet, liftFence } from './fence.ts'
import { AppendedJobs } from './finished-jobs.ts'
import { type Ends, passMarkers, restoreGroup } from './groups.ts'
import { RestoreLink } from './link.ts'
import type { RestorePlan } from './plan.ts'
import { placementOptionsOf, saveForDeletion } from './replacement.ts'
import { type RestoreContext, readingOf } from './request.ts'
import { saveOffsets, saveShareGroup } from './saved-records.ts'
import { restoreSchemas } from './schemas.ts'
import { Staging } from './staging.ts'
import type { PlannedTopic } from './topic-plan.ts'

export interface ExecuteOptions {
  readonly onProgress?: (step: 'Downloading' | 'Verifying' | 'Copying', share: number) => void
  /** How long the connected producers of a recreated topic must not have written. */
  readonly quietMs?: number
}

export interface RestoreResult {
  /** A sentence for each group, ACL or quota that the cluster has rejected. The topics are restored nevertheless. */
  readonly problems: readonly string[]
  /** The files with the offsets that `--group` has replaced, by group. A share group has a directory of backups. */
  readonly savedOffsets: ReadonlyMap<string, string>
}

const QUIET_MS = 5000
/** A client may create a topic again between its deletion and the creation of the mirror. */
const ATTEMPTS_MAX = 5
const REJECTED_DELETIONS = ['TOPIC_AUTHORIZATION_FAILED', 'TOPIC_DELETION_DISABLED', 'POLICY_VIOLATION'] as const
const CLEANUP_MS_MAX = 30_000

/** Rejects with the plan's obstacles, if it has any. */
export async function executeRestore(
  context: RestoreContext,
  plan: RestorePlan,
  options: ExecuteOptions = {},
): Promise<RestoreResult> {
  const { link, findings, groups } = plan
  if (findings.obstacles.length > 0) throw new Error(findings.obstacles.join('\n'))
  if (link !== null) {
    await using serving = context.directory.beginReading(plan.backup.id, link.name.split('-').at(-1)!)
    const total = bytesOf(plan.backup.topics)
    if (!plan.isCopied)
      await serving.download(plan.backup, (bytes) => options.onProgress?.('Downloading', bytes / total))
    return { problems: await new TopicRestore(context, plan, options).run(), savedOffsets: new Map() }
  }
  const savedOffsets = new Map<string, string>()
  for (const group of groups.filter(({ present }) => present.length > 0)) {
    const { groupId, isShare, present: offsets } = group
    savedOffsets.set(
      groupId,
      isShare ? await saveShareGroup(context, group) : saveOffsets(context, { groupId, offsets }),
    )
  }
  if (plan.schemas !== null) await restoreSchemas(context, plan.schemas)
  return { problems: [...(await restoreGroups(context, plan)), ...(await addAccess(context, plan))], savedOffsets }
}

async function restoreGroups(
  context: RestoreContext,
  { groups, ends }: Pick<RestorePlan, 'groups' | 'ends'>,
): Promise<string[]> {
  return (await allOf(groups, (group) => restoreGroup(context, group, ends), context.signal)).flat()
}

class TakenError extends ProtocolError {
  readonly topics: readonly PlannedTopic[]

  constructor(topics: readonly PlannedTopic[]) {
    const names = listed(topics.map(({ name }) => name))
    super(
      'TOPIC_ALREADY_EXISTS',
      `A client has created ${names} meanwhile. Stop that client, and run this command again`,
    )
    this.topics = topics
  }
}

class TopicRestore {
  readonly #context: RestoreContext
  readonly #plan: RestorePlan
  readonly #options: ExecuteOptions
  readonly #link: RestoreLink
  /** The recreated topics whose fences a failure lifts, by name. */
  readonly #fenced = new Map<string, PresentTopic>()

  constructor(context: RestoreContext, plan: RestorePlan, options: ExecuteOptions) {
    this.#context = context
    this.#plan = plan
    this.#options = options
    this.#link = new RestoreLink(context, plan.link!)
  }

  async run(): Promise<string[]> {
    const copied = this.#plan.isCopied ? null : await this.#copy()
    try {
      return [...(copied?.problems ?? []), ...(await this.#finish(copied))]
    } catch (error) {
      const advice = 'All records were copied. Run the same command again to finish'
      throw new Error(`${errorMessageOf(error)}\n${advice}`, { cause: error })
    }
  }

  /** Steps 1 to 4. */
  async #copy(): Promise<Copied> {
    const context = this.#context
    const { backup, topics, schemas } = this.#plan
    const { onProgress, quietMs = QUIET_MS } = this.#options
    const total = bytesOf(backup.topics)
    const verifying = {
      signal: context.signal,
      onProgress: (bytes: number) => onProgress?.('Verifying', bytes / total),
    }
    await checkFiles(context.directory, backup, verifying)
    const recreated = topics.flatMap(({ replacement }) => replacement?.present ?? [])
    await allOf(recreated, (topic) => checkQuiet(context, topic, quietMs), context.signal)
    if (schemas !== null) await restoreSchemas(context, schemas)
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#attempt()
      } catch (error) {
        const isPlanned = error instanceof TakenError && error.topics.every(({ replacement }) => replacement !== null)
        if (!isPlanned || attempt === ATTEMPTS_MAX) throw await this.#undo(error)
      }
    }
  }

  async #attempt(): Promise<Copied> {
    const context = this.#context
    const { directory, signal } = context
    const link = this.#link
    await using staging = new Staging(readingOf(context))
    const saved = new Map<string, PresentTopic>()
    const jobs = new AppendedJobs()
    const topics = await Array.fromAsync(this.#plan.topics, async (topic): Promise<PlannedTopic> => {
      const present = await this.#save(topic)
      if (present !== null) saved.set(topic.name, present)
      const options = { ...placementOptionsOf(context, topic), saved: (await topic.replacement?.saved.read()) ?? [] }
      const logs = await staging.stage(topic.logs, { ...options, onMove: (move) => jobs.add(topic.name, move) })
      return { ...topic, logs }
    })
    const served = topics.map(({ name, stored, logs }) => ({ ...stored, name, partitions: logs }))
    const content = { id: this.#plan.backup.id, topics: served, groups: [] }
    await using files = await ServedBackup.open(directory, content, {
      purpose: 'restore',
      signal,
      ports: context.ports,
    })
    const { listener, linkSettings } = await newEndpoint(context)
    await using broker = await Broker.start(files.brokerOptions(listener))
    const sourceIds = new Map(broker.partitions().map(({ topicName, topicId }) => [topicName, topicId]))
    await link.deleteMirrors()
    await link.alter({ ...linkSettings, 'bootstrap.servers': broker.bootstrap })
    const create = async (topic: PlannedTopic): Promise<PlannedTopic[]> => {
      if (saved.has(topic.name)) await this.#delete(saved.get(topic.name)!)
      return (await link.createMirror(topic, sourceIds.get(topic.name)!)) ? [] : [topic]
    }
    const taken = (await allOf(topics, create, signal)).flat()
    if (taken.length > 0) throw new TakenError(taken)
    await link.awaitRecords(topics, (share) => this.#options.onProgress?.('Copying', share))
    const groups = this.#plan.groups.map((group) => jobs.extend(group, this.#plan.ends))
    const ends = new Map(topics.map(({ name, logs }) => [name, logs]))
    const problems = await restoreGroups(context, { groups, ends })
    return { groups, ends, problems, mark: await link.copiedMark() }
  }

  /** Resolves with the recreated topic that may be deleted now, if there is one. */
  async #save(topic: PlannedTopic): Promise<PresentTopic | null> {
    const context = this.#context
    const { name, replacement } = topic
    const present = replacement === null ? undefined : (await presentTopics(context, [name])).get(name)
    if (present === undefined || present.link === this.#link.name) return null
    if (present.topicId !== replacement!.present?.topicId) {
      // The plan does not know this topic, so it must be one that a client has just created.
      const facts = await factsOf(context, { ...topic, present, isOriginalCluster: true })
      if (verdictOf(facts, context.request) !== 'replace') throw new TakenError([{ ...topic, replacement: null }])
    }
    this.#fenced.set(name, present)
    if (await saveForDeletion(context, present, replacement!.saved)) return present
    throw new TakenError([topic])
  }

  /** After an unknown outcome, the topic stays fenced and its records saved, because the deletion may still happen. */
  async #delete(topic: PresentTopic): Promise<void> {
    this.#fenced.delete(topic.name)
    await this.#link.deleteTopics([topic]).catch((error: unknown) => {
      if (isOneOf(error, REJECTED_DELETIONS)) this.#fenced.set(topic.name, topic)
      throw error
    })
  }

  /** Steps 5 to 7. */
  async #finish(copied: Copied | null): Promise<string[]> {
    const context = this.#context
    const { topics } = this.#plan
    if (copied !== null) await this.#link.alter(copied.mark)
    await this.#link.promote(topics)
    if (copied !== null) await allOf(copied.groups, (group) => passMarkers(context, group, copied.ends), context.signal)
    for (const { replacement } of topics) await replacement?.saved.remove()
    const problems = await addAccess(context, this.#plan)
    await this.#link.delete().catch((error: unknown) => {
      // The restored ACLs may have taken this user's permissions.
      if (!isOneOf(error, ['CLUSTER_AUTHORIZATION_FAILED'])) throw error
      problems.push(`${errorMessageOf(error)}. Run "ottla link delete ${this.#link.name}" as a super user`)
    })
    return problems
  }

  /** Removes the fences, the mirrors and the link, even after Ctrl-C. Returns the error to report. */
  async #undo(error: unknown): Promise<unknown> {
    const { client } = this.#context
    const timeout = new AbortController()
    const timer = client.ports.timers.after(CLEANUP_MS_MAX, () => timeout.abort(new Error('Timed out')))
    const cluster = { client, signal: timeout.signal }
    const link = new RestoreLink(cluster, this.#plan.link!)
    const replaced = this.#plan.topics.flatMap(({ name, replacement }) =>
      replacement ? [{ name, ...replacement }] : [],
    )
    const lines: string[] = []
    try {
      for (const { name, saved } of replaced) {
        const topic = this.#fenced.get(name)
        const hasStayed = topic !== undefined && (await liftFence(cluster, topic))
        if (hasStayed && saved.hasOnly(topic.topicId)) await saved.remove()
      }
      await link.deleteMirrors()
      await link.delete()
    } catch (failure) {
      lines.push(`Cannot undo the restore, so its topics may reject producers: ${errorMessageOf(failure)}`)
    } finally {
      timer.cancel()
    }
    for (const { name, saved } of replaced)
      if (!saved.isEmpty) lines.push(`The new records of ${name} are saved in ${saved.path}`)
    if (lines.length === 0) return error
    return new Error([errorMessageOf(error), ...lines, 'Run the same command again'].join('\n'), { cause: error })
  }
}

interface Copied {
  /** Both include the saved records. */
  readonly groups: RestorePlan['groups']
  readonly ends: Ends
  readonly problems: readonly string[]
  readonly mark: Readonly<Record<string, string>>
}
