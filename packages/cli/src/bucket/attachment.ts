/**
 * Creates topics whose records are in an object store. It validates all topics first, and then copies and creates them
 * one at a time. Each step is idempotent, so an interrupted command resumes when it is run again.
 */
import { printable } from '@ottla/base'
import {
  ATTACHMENT,
  type AttachedPartition,
  assertNotSwept,
  attachedPartition,
  type BucketAccess,
  claimTopic,
  formatAttachment,
  isPlaceholder,
  isUsedBy,
  type RecoveredPartition,
  readPartition,
  readPartitions,
  type StagedTopic,
  stagedTopics,
  stagePartition,
  stageTopic,
  unattachedRange,
} from '@ottla/bucket'
import { type Client, isRetriable } from '@ottla/client'
import { createTopics, deleteRecords, describeTopics, listOffsets, type NewTopic } from '@ottla/client/admin'
import { type CommandContext, print } from '../context.ts'
import { CommandError, throwFirst } from '../exit-codes.ts'
import { bytesText, countOf, json, Progress } from '../output/output.ts'
import { lossText, offsetsText, partitionsWithoutObjects, withoutObjectsText } from './selection.ts'

export interface Attachment {
  /** Identifies the source of the records. */
  readonly origin: object
  readonly topic: NewTopic & { readonly partitions: number }
  /** Settings that are applied to the topic only if they differ from this cluster's defaults. */
  readonly defaults: Readonly<Record<string, string>>
  /** The settings that the user has specified. `topic` includes them. */
  readonly overrides: Readonly<Record<string, string>>
  /** The partitions that have objects. */
  readonly partitions: readonly number[]
  recover(partition: number): Promise<RecoveredPartition>
}

export interface AttachmentOptions {
  readonly context: CommandContext
  readonly client: Client
  readonly clusterId: string
  readonly source: BucketAccess
  readonly target: BucketAccess
  readonly skipLost?: boolean
  readonly dryRun?: boolean
  readonly json?: boolean
}

interface Plan {
  readonly attachment: Attachment
  readonly topic: Attachment['topic']
  readonly origin: string
  /** The topic data that an earlier run has already staged in the object store, if any. */
  readonly staged: StagedTopic | null
  /** Whether an earlier run has already created the topic. */
  readonly isDone: boolean
}

type Copied = Pick<RecoveredPartition, 'startOffset' | 'endOffset' | 'lost'> & { partition: number; bytes: number }

const POLL_MS = 250
/**
 * The maximum number of attempts to read the object store lease, which recently started brokers may not have written
 * yet.
 */
const OWNER_POLLS_MAX = 20
/**
 * How long to wait until the partitions are served. This includes the time that a leader waits for the lease on the
 * object store.
 */
const SERVING_TIMEOUT_MS = 120_000
/**
 * A dummy value for a validate-only request, which checks that the cluster supports attaching topics. The check runs
 * before any data is copied.
 */
const TRIAL = formatAttachment({ topicId: 'AAAAAAAAAAAAAAAAAAAAAg', leaderEpoch: 1 })

export async function attachAll(attachments: readonly Attachment[], options: AttachmentOptions): Promise<void> {
  const { context, target, clusterId, dryRun = false } = options
  const staged = await stagedTopics(target, clusterId)
  const planned: (Plan | Error)[] = []
  for (const attachment of attachments) planned.push(await plan(attachment, { ...options, staged }))
  throwFirst(planned.map((one) => (one instanceof Error ? one : null)))
  await assertSameStore(options)
  const [results, errors]: [object[], Error[]] = [[], []]
  for (const one of planned as Plan[]) {
    const { name } = one.topic
    try {
      const partitions = one.isDone ? await confirm(one, options) : await executePlan(one, options)
      const state = one.isDone ? 'already attached' : dryRun ? 'would be attached' : 'attached'
      results.push({ topic: name, state, partitionCount: one.topic.partitions, partitions })
      if (options.json !== true) await print(context, resultText(one, { state, partitions }))
    } catch (error) {
      context.signal.throwIfAborted()
      errors.push(new CommandError(`Cannot attach topic "${name}": ${(error as Error).message}`, { cause: error }))
    }
  }
  if (options.json === true) await print(context, json(results))
  throwFirst(errors)
}

/**
 * Throws unless the target is this cluster's object store. With a different store, the topics would be created without
 * records.
 */
async function assertSameStore({ target, clusterId }: AttachmentOptions): Promise<void> {
  for (let attempt = 1; !(await isUsedBy(target, clusterId)); attempt++) {
    if (attempt === OWNER_POLLS_MAX) {
      throw new CommandError(
        `Cluster ${clusterId} has never written to this object store. Pass this cluster's object.store value, and specify the store of the lost cluster with --from. Nothing was changed`,
      )
    }
    await target.timers.sleep(POLL_MS, { signal: target.signal })
  }
}

async function plan(
  attachment: Attachment,
  { context: { signal }, client, staged: all }: AttachmentOptions & { readonly staged: readonly StagedTopic[] },
): Promise<Plan | Error> {
  const { topic, defaults } = attachment
  const origin = `${JSON.stringify({ ...attachment.origin, name: topic.name })}\n`
  const own = all.filter((one) => one.origin === origin)
  const [existing] = await describeTopics(client, [topic.name], { signal })
  const created = own.find(({ topicId }) => topicId === existing?.topicId)
  if (created !== undefined) {
    const partitions = existing!.partitions.length
    return { attachment, topic: { ...topic, partitions }, origin, staged: created, isDone: true }
  }
  const trial = { ...topic, configs: { ...defaults, ...topic.configs, [ATTACHMENT]: TRIAL } }
  const [checked] = await createTopics(client, [trial], { validateOnly: true, signal })
  const error = checked?.error ?? null
  if (error?.error === 'TOPIC_ALREADY_EXISTS') {
    const advice = 'Delete it, or choose another name with --as. Nothing was changed'
    return new CommandError(`This cluster already has a different topic named "${topic.name}". ${advice}`, {
      cause: error,
    })
  }
  if (error?.message.includes(ATTACHMENT))
    return new CommandError('The controller cannot attach topics: upgrade all brokers first')
  if (error !== null) return error
  const [plain] = await createTopics(client, [{ name: topic.name }], { validateOnly: true, signal })
  const differing = Object.entries(defaults).filter(([name, value]) => plain?.configs?.get(name) !== value)
  const configs = { ...Object.fromEntries(differing), ...topic.configs }
  return {
    attachment,
    topic: { ...topic, configs },
    origin,
    staged: own.find((one) => !one.isClaimed) ?? null,
    isDone: false,
  }
}

async function executePlan(
  { attachment, topic, origin, staged: earlier }: Plan,
  options: AttachmentOptions,
): Promise<Copied[]> {
  const { context, client, clusterId, source, target } = options
  const progress = new Progress(context.streams, context.clock)
  const copied: Copied[] = []
  const partitions: (AttachedPartition & { partition: number })[] = []
  let [staged, leaderEpoch, records, copiedBytes] = [earlier, 0, 0, 0]
  const onCopied = ({ startOffset, endOffset, sizes }: RecoveredPartition['segments'][number]): void => {
    records += endOffset - startOffset
    copiedBytes += sizes.log
    progress.update(records, copiedBytes)
  }
  for (const partition of attachment.partitions) {
    const recovered = await attachment.recover(partition)
    const loss = lossText(recovered)
    if (loss !== null && options.skipLost !== true) {
      throw new CommandError(
        `in partition ${partition}, ${loss}. Restore the objects, or accept the loss with --skip-lost`,
      )
    }
    const { startOffset, endOffset, lost, segments } = recovered
    copied.push({ partition, startOffset, endOffset, lost, bytes: bytesOf(segments) })
    partitions.push({ partition, ...attachedPartition(recovered) })
    if (options.dryRun === true) continue
    staged ??= await stageTopic(target, { clusterId, origin })
    const staging = stagePartition(target, { source, recovered, topic: staged, partition, onCopied })
    leaderEpoch = Math.max(leaderEpoch, await staging.finally(() => progress.clear()))
  }
  if (options.dryRun === true) return copied
  staged ??= await stageTopic(target, { clusterId, origin })
  const configs = { ...topic.configs, [ATTACHMENT]: formatAttachment({ ...staged, leaderEpoch: leaderEpoch + 1 }) }
  const create = async (validateOnly: boolean): Promise<void> => {
    const results = await createTopics(client, [{ ...topic, configs }], { validateOnly, signal: context.signal })
    throwFirst(results.map(({ error }) => error))
  }
  // Validate again, because another topic may have taken the name in the meantime. If creation failed after the topic
  // id was claimed, the records would have to be copied again.
  await create(true)
  await claimTopic(target, { ...staged, contents: { configs: topic.configs ?? {}, partitions } })
  await create(false)
  await awaitLeaders({ topic: topic.name, copied }, options)
  await assertNotSwept(target, staged)
  const empty = copied.filter(({ startOffset, endOffset }) => endOffset > 0 && startOffset === endOffset)
  await deletePlaceholders({ topic: topic.name, partitions: empty }, options)
  return copied
}

/**
 * Verifies a topic that an earlier run created. That run may have been interrupted, or have timed out, before the
 * leaders served the topic.
 */
async function confirm({ attachment, topic, staged }: Plan, options: AttachmentOptions): Promise<Copied[]> {
  const [copied, withPlaceholder]: [Copied[], Copied[]] = [[], []]
  for (const partition of await readPartitions(options.target, staged!)) {
    const { manifest, corruption } = await readPartition(options.target, { ...staged!, partition })
    if (corruption !== null) throw new CommandError(`${corruption}. Run "ottla bucket rebuild"`)
    const { segments = [], startOffset = 0 } = manifest ?? {}
    const placeholder = segments.slice(0, 1).find(isPlaceholder)
    const range = {
      startOffset: placeholder?.endOffset ?? segments[0]?.startOffset ?? startOffset,
      endOffset: segments.at(-1)?.endOffset ?? startOffset,
    }
    const lost = staged!.contents?.partitions.find((one) => one.partition === partition)?.lost ?? []
    copied.push({ partition, ...range, lost, bytes: bytesOf(segments) })
    if (placeholder !== undefined) withPlaceholder.push(copied.at(-1)!)
  }
  await awaitLeaders({ topic: topic.name, copied }, options)
  if (options.dryRun !== true) await deletePlaceholders({ topic: topic.name, partitions: withPlaceholder }, options)
  await assertCurrent(attachment, staged!)
  return copied
}

/**
 * Throws if this run would recover more than the earlier one, because operators delete the source once the command has
 * succeeded.
 */
async function assertCurrent(attachment: Attachment, { contents }: StagedTopic): Promise<void> {
  if (contents === undefined) return
  const outdated = (lacking: string): Error =>
    new CommandError(
      `an earlier run attached it without ${lacking}, and an attached topic is not updated. Attach it under another name with --as`,
    )
  for (const [name, value] of Object.entries(attachment.overrides)) {
    if (contents.configs[name] !== value) throw outdated(`${name}=${value}`)
  }
  for (const partition of attachment.partitions) {
    const copy = contents.partitions.find((one) => one.partition === partition)
    const added = unattachedRange(await attachment.recover(partition), copy)
    if (added !== null) throw outdated(`${offsetsText(added)} of partition ${partition}`)
  }
}

function bytesOf(segments: RecoveredPartition['segments']): number {
  return segments.reduce((sum, { sizes }) => sum + sizes.log, 0)
}

/**
 * Waits until the leaders serve the records. The command reports success based on what the brokers serve, not on what
 * was copied.
 */
async function awaitLeaders(
  { topic, copied }: { readonly topic: string; readonly copied: readonly Copied[] },
  { context: { signal }, client }: AttachmentOptions,
): Promise<void> {
  const filled = copied.filter(({ endOffset }) => endOffset > 0)
  const queries = filled.map(({ partition }) => ({ topic, partition, at: 'end' }) as const)
  // A leader reports its end offset only after it has read its manifest.
  const ends = await listOffsets(client, queries, { timeoutMs: SERVING_TIMEOUT_MS, signal }).catch((error) => {
    if (isRetriable(error)) return []
    throw error
  })
  if (filled.every(({ endOffset }, at) => (ends[at]?.offset ?? -1) >= endOffset)) return
  throw new CommandError(
    'the topic was created, but some partitions are not serving records yet. Check the broker logs of their leaders',
  )
}

/** Deletes the placeholder segment below the start offset of each partition that was attached without records. */
async function deletePlaceholders(
  { topic, partitions }: { readonly topic: string; readonly partitions: readonly Copied[] },
  { context: { signal }, client }: AttachmentOptions,
): Promise<void> {
  const emptied = partitions.map(({ partition, startOffset }) => ({ topic, partition, beforeOffset: startOffset }))
  if (emptied.length > 0) throwFirst((await deleteRecords(client, emptied, { signal })).map(({ error }) => error))
}

function resultText(
  { topic, attachment }: Plan,
  { state, partitions }: { state: string; partitions: readonly Copied[] },
): string {
  const lines = partitions.map((one) => {
    const held =
      one.startOffset === one.endOffset
        ? `no records, next offset ${one.endOffset}`
        : `${offsetsText(one)}, ${bytesText(one.bytes)}`
    return `  partition ${one.partition}: ${held}${one.lost.map((range) => `; lost: ${offsetsText(range)}`).join('')}\n`
  })
  const absent = partitionsWithoutObjects(attachment.topic.partitions, attachment.partitions)
  if (absent.length > 0) lines.push(`  ${withoutObjectsText(absent)}\n`)
  return `${printable(topic.name)}: ${state}, ${countOf(topic.partitions, 'partition')}\n${lines.join('')}`
}
