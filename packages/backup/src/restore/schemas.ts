/** Restores subjects into a registry that may be in use, as one of its writers. The registry's package has the rules. */
import { listed } from '@ottla/base'
import { SILENT_LOGGER } from '@ottla/base/logging'
import { matchesAny } from '@ottla/client/admin'
import { idsOf, type Restoration, type RestoredVersion, restoration, type Wanted } from '@ottla/registry/restoration'
import { CHANGE_HEADER, RegistryState, RegistryStore } from '@ottla/registry/store'
import { type Backup, SCHEMAS_TOPIC, type SchemaId } from '../manifest.ts'
import { schemaIdsOf } from '../schema-ids.ts'
import { checkFiles } from '../verification.ts'
import { type BackupContext, type Findings, type RestoreContext, readingOf } from './request.ts'
import { committedRecords, logsOf } from './stored-log.ts'

export interface SchemaPlan {
  readonly source: RegistryState
  readonly wanted: Wanted
  readonly versions: readonly RestoredVersion[]
}

/** Replays the backup's `_schemas`. `backup` has all its topics. */
export async function storedRegistry(context: BackupContext, backup: Backup): Promise<RegistryState> {
  const { directory, signal } = context
  const state = new RegistryState()
  const topic = backup.topics.find(({ name }) => name === SCHEMAS_TOPIC)
  if (topic === undefined) return state
  await checkFiles(directory, { ...backup, topics: [topic] }, { signal })
  for await (const record of committedRecords(logsOf(directory, backup.id, topic)[0]!, readingOf(context))) {
    const { offset, key, value, headers } = record
    const isOwn = headers.some((header) => header.key === CHANGE_HEADER)
    state.apply({ offset, key: key?.toString() ?? '', value: value?.toString() ?? null, isOwn })
  }
  return state
}

/** Returns the matching subjects that were not deleted. */
export function subjectsIn(state: RegistryState, patterns: readonly string[]): string[] {
  const isLive = (subject: string) => state.versionsOf(subject).some(({ isDeleted }) => !isDeleted)
  return [...state.subjects().filter((subject) => matchesAny(patterns, subject) && isLive(subject))]
}

export interface SchemaSelection {
  /** With all its topics. */
  readonly backup: Backup
  /** The restored topics, whose records need their schemas. */
  readonly topics: Backup['topics']
  /** Patterns. */
  readonly subjects: readonly string[]
}

/** Resolves with null if the registry lacks nothing. */
export async function planSchemas(
  context: RestoreContext,
  { backup, topics, subjects }: SchemaSelection,
  findings: Findings,
): Promise<SchemaPlan | null> {
  const { client, directory, request, signal } = context
  const source = await storedRegistry(context, backup)
  const among = idsOf(source)
  if (among.size === 0) return null
  const ids = new Set<SchemaId>()
  for (const topic of topics)
    for (const id of await schemaIdsOf(directory, backup, { topic, among, signal })) ids.add(id)
  const names = topics.map(({ name }) => name)
  const wanted = { subjects: subjectsIn(source, subjects), topics: names, ids, context: request.schemaContext }
  await using store = new RegistryStore({ client, logger: SILENT_LOGGER })
  const { versions, clashes } = restoration(await store.read(), source, wanted)
  if (clashes.length > 0) findings.obstacles.push(clashText(clashes))
  return versions.length === 0 ? null : { source, wanted, versions }
}

/** Adds all versions in one transaction. */
export async function restoreSchemas(
  { client, signal }: RestoreContext,
  { source, wanted }: SchemaPlan,
): Promise<void> {
  await using store = new RegistryStore({ client, logger: SILENT_LOGGER })
  const decide = (target: RegistryState) => {
    const { entries, clashes } = restoration(target, source, wanted)
    if (clashes.length > 0) throw new Error(clashText(clashes))
    return { entries, result: undefined }
  }
  await store.change(decide, { signal })
}

function clashText(clashes: Restoration['clashes']): string {
  const remedy = `To restore them into a context of their own, add --schema-context NAME. To restore no schemas, so that consumers may decode wrong values, add --exclude ${SCHEMAS_TOPIC}`
  return `In this cluster, these mean other schemas: ${listed(clashes)}. ${remedy}`
}
