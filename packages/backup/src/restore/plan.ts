/** Plans a restore: lists all that it will change, and what would make it fail or do harm. It changes nothing. */
import { listed } from '@ottla/base'
import { formatIsoTime } from '@ottla/base/time'
import { describeCluster, matchesAny } from '@ottla/client/admin'
import { ProtocolError } from '@ottla/protocol'
import { chooseBackup } from '../destination.ts'
import { type Backup, damageOf, SCHEMAS_TOPIC } from '../manifest.ts'
import { isSelected } from '../selection.ts'
import { checkFiles } from '../verification.ts'
import { type Access, planAccess } from './access.ts'
import { backupForTopics, interruptedBackup, newestWith } from './choice.ts'
import { type PresentTopic, presentTopics } from './cluster.ts'
import { connectionProblem } from './endpoint.ts'
import { factsOf, type Refusal, refusalOf, verdictOf } from './existing.ts'
import { reopenCutJobs } from './finished-jobs.ts'
import {
  checkGroups,
  groupsOfTopics,
  namedGroups,
  type PlannedGroup,
  planNamedGroups,
  readersOf,
} from './group-plan.ts'
import type { Ends } from './groups.ts'
import { linkNameOf, RestoreLink } from './link.ts'
import { checkCompaction, checkOlderBackups, checkWhole } from './older-backups.ts'
import { describeReplacement } from './replacement.ts'
import { Findings, type RestoreContext, readingOf } from './request.ts'
import { canSave, SavedRecords } from './saved-records.ts'
import { planSchemas, type SchemaPlan, storedRegistry, subjectsIn } from './schemas.ts'
import { hasRecords, logsOf, type StoredLog } from './stored-log.ts'
import { cutAt } from './time-cut.ts'
import { type ChosenTopic, type PlannedTopic, planTopics } from './topic-plan.ts'

export interface RestorePlan extends Access {
  /** The backup, with only the topics whose files the restore reads. */
  readonly backup: Backup
  /** Null if no topic is copied. */
  readonly link: { readonly name: string; readonly topics: readonly string[] } | null
  /** Whether an interrupted restore has copied all records, and restored the schemas and the groups. */
  readonly isCopied: boolean
  readonly topics: readonly PlannedTopic[]
  readonly groups: readonly PlannedGroup[]
  readonly ends: Ends
  readonly schemas: SchemaPlan | null
  /** What the restored parts lack, if the backup is partial. */
  readonly damage: readonly string[]
  readonly findings: Findings
}

const SAVE_ADVICE =
  'The restore first saves what it replaces. Add --save-to DIRECTORY, on a disk that outlasts this command'

/** Rejects if the request cannot be met. What an option can decide is among the plan's obstacles instead. */
export async function planRestore(context: RestoreContext): Promise<RestorePlan> {
  const { group, subject } = context.request
  return group === undefined && subject === undefined ? await planForTopics(context) : await planWithoutTopics(context)
}

async function planWithoutTopics(context: RestoreContext): Promise<RestorePlan> {
  const { directory, request } = context
  const { group = [], subject: subjects = [] } = request
  const hasAll = async (backup: Backup): Promise<boolean> => {
    if (!group.every((pattern) => namedGroups(backup, { ...request, group: [pattern] }).length > 0)) return false
    const registry = subjects.length === 0 ? null : await storedRegistry(context, backup)
    return subjects.every((pattern) => subjectsIn(registry!, [pattern]).length > 0)
  }
  const backup = await newestWith(context, hasAll)
  if (backup === null) {
    const what = [
      ...group.map((name) => `offsets of the group ${name}`),
      ...subjects.map((name) => `the subject ${name}`),
    ]
    const when = request.untilMs === undefined ? '' : ` from before ${formatIsoTime(request.untilMs)}`
    const where =
      request.backup === undefined ? `No backup${when} in ${directory.path} has` : `The backup ${request.backup} lacks`
    throw new ProtocolError('RESOURCE_NOT_FOUND', `${where} ${what.join(' and ')}`)
  }
  const findings = new Findings()
  const groups = await planNamedGroups(context, backup, findings)
  const ends = new Map(backup.topics.map(({ name, partitions }) => [name, partitions]))
  await checkGroups(context, { groups, logs: ends }, findings)
  if (!canSave(context) && groups.some(({ present }) => present.length > 0)) findings.obstacles.push(SAVE_ADVICE)
  const schemas = subjects.length === 0 ? null : await planSchemas(context, { backup, topics: [], subjects }, findings)
  const isUsed = (name: string) =>
    name === SCHEMAS_TOPIC
      ? subjects.length > 0
      : groups.some(({ offsets }) => offsets.some(({ topic }) => topic === name))
  const used = { ...backup, topics: backup.topics.filter(({ name }) => isUsed(name)) }
  // A pattern may match groups that a partial backup lacks.
  if (!group.some((pattern) => pattern.includes('*'))) used.groupDamage = []
  checkWhole(context, used, findings)
  const nothing = { link: null, isCopied: false, topics: [], acls: [], quotas: [] }
  return { ...nothing, backup: { ...backup, topics: [] }, groups, ends, schemas, damage: damageOf(used), findings }
}

async function planForTopics(context: RestoreContext): Promise<RestorePlan> {
  const { client, directory, request, signal } = context
  const newest = backupForTopics(context)
  const { clusterId } = await describeCluster(client, { signal })
  const backup = (await interruptedBackup(context, clusterId)) ?? newest
  await checkFiles(directory, backup, { signal, isQuick: true })
  const findings = new Findings()
  const selected = await selectTopics(context, backup, findings)
  const link = { name: linkNameOf(backup, request), topics: selected.map(({ name }) => name) }
  const present = await presentTopics(context, link.topics)
  const isCopied = await new RestoreLink(context, link).isCopied(present)
  if (isCopied) findings.notes.push('An interrupted restore has copied the records, so this command only finishes it')
  else await checkChoice(context, { backup, selected }, findings)
  const chosen = await placeTopics(
    context,
    { backup, clusterId, selected, present, link: link.name, isCopied },
    findings,
  )
  const topics = await planTopics(context, chosen, findings)
  const ends = new Map(topics.map(({ name, logs }) => [name, logs]))
  const stored = isCopied ? backup.groups : await reopenCutJobs(context, { backup, topics }, findings)
  const groups = groupsOfTopics(
    { backup: { groups: stored }, logs: ends, readers: isCopied ? [] : await readersOf(context, topics) },
    request,
  )
  const whole = chooseBackup(directory, { backup: backup.id })
  const schemas = isCopied ? null : await planSchemasOfTopics(context, { backup: whole, topics }, findings)
  // A damaged `_schemas` may lack the very schemas that the records use.
  const mayLackSchemas =
    !matchesAny(request.exclude ?? [], SCHEMAS_TOPIC) &&
    (isSelected(request, SCHEMAS_TOPIC) || topics.some(mayUseSchemas))
  const needsSchemas = schemas !== null || mayLackSchemas
  const isUsed = (name: string) =>
    topics.some(({ stored }) => stored.name === name) || (name === SCHEMAS_TOPIC && needsSchemas)
  const used = { ...whole, topics: whole.topics.filter(({ name }) => isUsed(name)) }
  if (request.as !== undefined) used.groupDamage = []
  checkWhole(context, used, findings)
  if (!isCopied) await checkCluster(context, { topics, groups, link: link.name }, findings)
  const scratch = isCopied || topics.length === 0 ? null : await directory.scratchFor(used)
  if (scratch !== null) findings[scratch.isAvailable ? 'notes' : 'obstacles'].push(scratch.text)
  const access = request.topic === undefined ? await planAccess(context, backup, findings) : { acls: [], quotas: [] }
  const copying = { link: topics.length > 0 || isCopied ? link : null, isCopied, topics }
  return { ...copying, ...access, backup: used, groups, ends, schemas, damage: damageOf(used), findings }
}

function mayUseSchemas({ stored }: PlannedTopic): boolean {
  return stored.partitions.some(({ segments }) => segments.some(({ schemaIds }) => schemaIds?.length !== 0))
}

/** Applies `--as` and `--until`. */
async function selectTopics(context: RestoreContext, backup: Backup, findings: Findings): Promise<ChosenTopic[]> {
  const { as, untilMs } = context.request
  if (as !== undefined && backup.topics.length !== 1)
    throw new Error(
      `--as needs exactly one topic, but these are selected: ${listed(backup.topics.map(({ name }) => name))}`,
    )
  const selected: ChosenTopic[] = []
  for (const stored of backup.topics) {
    const name = as ?? stored.name
    let logs: readonly StoredLog[] = logsOf(context.directory, backup.id, stored)
    // The registry must not assign an id again.
    if (untilMs !== undefined && name !== SCHEMAS_TOPIC) {
      const cuts = await Array.fromAsync(logs, (log) => cutAt(log, untilMs, readingOf(context)))
      const count = cuts.reduce((sum, { earlierCount }) => sum + earlierCount, 0)
      if (count > 0)
        findings.warnings.push(
          `${stored.name}: ${count} of the records that --until leaves out have earlier timestamps, but follow a later one`,
        )
      logs = cuts.map(({ log }) => log)
    }
    selected.push({ name, stored, logs, replacement: null })
  }
  return selected
}

/** Checks that the backup has what the user is looking for. */
async function checkChoice(
  context: RestoreContext,
  { backup, selected }: { readonly backup: Backup; readonly selected: readonly ChosenTopic[] },
  findings: Findings,
): Promise<void> {
  const { untilMs } = context.request
  const choice = { backup, logs: new Map(selected.map(({ stored, logs }) => [stored.name, logs])) }
  await checkOlderBackups(context, choice, findings)
  if (untilMs === undefined) return
  await checkCompaction(context, choice, findings)
  const time = formatIsoTime(untilMs)
  const logs = selected.filter(({ name }) => name !== SCHEMAS_TOPIC).flatMap((topic) => topic.logs)
  if (!(await hasRecords(logs, readingOf(context))))
    findings.obstacles.push(`The backup ${backup.id} has no record before ${time}. Choose a later time for --until`)
  if (backup.timeMs < untilMs)
    findings.warnings.push(
      `This backup began at ${formatIsoTime(backup.timeMs)}, so it lacks the records from then until ${time}`,
    )
}

interface Placing {
  readonly backup: Backup
  readonly clusterId: string | null
  readonly selected: readonly ChosenTopic[]
  readonly present: ReadonlyMap<string, PresentTopic>
  readonly link: string
  readonly isCopied: boolean
}

/** Returns the topics to copy. Rejects if one of them exists, and must stay. */
async function placeTopics(context: RestoreContext, placing: Placing, findings: Findings): Promise<ChosenTopic[]> {
  const { backup, clusterId, link, isCopied } = placing
  const { request } = context
  const chosen: ChosenTopic[] = []
  const refused: { present: PresentTopic; verdict: Refusal }[] = []
  for (const topic of placing.selected) {
    const present = placing.present.get(topic.name)
    const saved = canSave(context) ? new SavedRecords(context, { stored: topic.stored, clusterId }) : null
    const isFree = present === undefined || present.link === link
    // A registry that exists gets the backup's subjects instead.
    if (topic.name === SCHEMAS_TOPIC && present?.link !== link && (!isFree || request.schemaContext !== undefined))
      continue
    if (isFree || isCopied) {
      chosen.push({
        ...topic,
        replacement: saved === null || saved.isEmpty || request.as !== undefined ? null : { saved, present: null },
      })
      continue
    }
    const isOriginalCluster = clusterId === backup.clusterId
    const verdict = verdictOf(await factsOf(context, { ...topic, present, isOriginalCluster }), request)
    if (verdict === 'replace') {
      if (saved === null) findings.obstacles.push(`${topic.name}: It was created again. ${SAVE_ADVICE}`)
      else chosen.push({ ...topic, replacement: { saved, present } })
    } else if (verdict === 'keep') findings.notes.push(`${topic.name}: It was restored already, and stays as it is`)
    else refused.push({ present, verdict })
  }
  if (refused.length > 0) throw refusalOf(refused, [...findings.obstacles, ...findings.warnings])
  return chosen
}

async function planSchemasOfTopics(
  context: RestoreContext,
  { backup, topics }: { readonly backup: Backup; readonly topics: readonly PlannedTopic[] },
  findings: Findings,
): Promise<SchemaPlan | null> {
  const { request } = context
  if (matchesAny(request.exclude ?? [], SCHEMAS_TOPIC) || topics.some(({ name }) => name === SCHEMAS_TOPIC)) return null
  const subjects = isSelected(request, SCHEMAS_TOPIC) && request.as === undefined ? ['*'] : []
  return await planSchemas(context, { backup, topics: topics.map(({ stored }) => stored), subjects }, findings)
}

async function checkCluster(
  context: RestoreContext,
  { topics, groups, link }: Pick<RestorePlan, 'topics' | 'groups'> & { readonly link: string },
  findings: Findings,
): Promise<void> {
  for (const topic of topics) if (topic.replacement !== null) await describeReplacement(context, topic, findings)
  await checkGroups(context, { groups, logs: new Map(topics.map(({ name, logs }) => [name, logs])) }, findings)
  const problem = topics.length === 0 ? null : await connectionProblem(context, link)
  if (problem !== null) findings.obstacles.push(problem)
}
