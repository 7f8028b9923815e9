/**
 * Expires snapshots, and then sweeps: it deletes the files that Ottla wrote, that no snapshot reaches, and that no
 * writer can commit any more. Those are the files of expired snapshots, whoever has expired them, and those of failed
 * commits and killed writers. The snapshots of the table's registered copies keep their files too.
 */
import { hasFailed } from '@ottla/base/objects'
import { DAY_MS } from '@ottla/base/time'
import { DATA } from '../format/manifests.ts'
import type { Snapshot, TableMetadata } from '../format/metadata.ts'
import { CLEANED_MS, expiredIn, isCleaningDue } from './expiry.ts'
import { baseName, type Deciders, isOwn, namePrefix, standingOf } from './file-names.ts'
import type { IcebergTable } from './iceberg-table.ts'
import type { MaintenanceResult } from './topic-table.ts'

const CONCURRENT_READS_MAX = 8

export interface CleaningOptions {
  /** Rejects if a version must not be changed. */
  readonly check: (base: TableMetadata) => Promise<void>
  /** For a table of rejected records: a version of the topic's table whose batch has been delivered. */
  readonly source?: TableMetadata | undefined
}

export async function clean(
  table: IcebergTable,
  options: CleaningOptions,
): Promise<Pick<MaintenanceResult, 'expiredSnapshots' | 'deletedFiles'>> {
  const { catalog, clock, signal } = table.ports
  const nowMs = clock.wallMs()
  const nothing = { expiredSnapshots: 0, deletedFiles: 0 }
  if (!isCleaningDue(table.metadata, nowMs)) return nothing
  // This comes before the commit, after which a failure would postpone the sweep until the next cleaning.
  const copies = (await catalog.copiesOf?.({ name: table.name, uuid: table.metadata['table-uuid'], signal })) ?? []
  const ofCopies = copies.flatMap((copy) => copy.snapshots)
  const bases: TableMetadata[] = []
  await table.commit(async (base) => {
    if (!isCleaningDue(base, nowMs)) return null
    await options.check(base)
    bases[0] = base
    return { expired: expiredIn(base, nowMs), properties: { [CLEANED_MS]: String(nowMs) } }
  })
  const [before] = bases
  if (before === undefined) return nothing
  // Whatever became of the commit, the sweep goes only by what the catalog has now.
  const metadata = await table.load()
  // A catalog that answers from a cache may not know the newest snapshots, which would then look expired.
  if (metadata['last-sequence-number'] < before['last-sequence-number']) return nothing
  const kept = new Set(metadata.snapshots.map((one) => one['snapshot-id']))
  const expired = before.snapshots.filter((one) => !kept.has(one['snapshot-id']))
  const deleted = await table.unlessOvertaken(metadata, () =>
    sweep(table, { metadata, expired, ofCopies, source: options.source }),
  )
  return { expiredSnapshots: expired.length, deletedFiles: deleted ?? 0 }
}

/**
 * A file of an expired snapshot has been committed, and so never will be again. Any other file may be pending until it
 * is void.
 */
export function isGarbage(
  name: string,
  facts: Deciders & { reached: ReadonlySet<string>; released: ReadonlySet<string> },
): boolean {
  const standing = standingOf(name, facts)
  return standing !== 'foreign' && !facts.reached.has(name) && (standing === 'void' || facts.released.has(name))
}

interface Sweep extends Pick<CleaningOptions, 'source'> {
  readonly metadata: TableMetadata
  readonly expired: readonly Snapshot[]
  readonly ofCopies: readonly Snapshot[]
}

async function sweep(table: IcebergTable, { metadata, expired, ofCopies, source }: Sweep): Promise<number> {
  const { storage, clock } = table.ports
  const visited = new Set<string>()
  // If any file of a kept snapshot cannot be read, nothing is deleted.
  const reached = await namesIn(table, metadata.snapshots, { visited, mayBeAbsent: false })
  // A copy may have been registered from metadata whose oldest snapshots were already swept.
  for (const name of await namesIn(table, ofCopies, { visited, mayBeAbsent: true })) reached.add(name)
  const released = await namesIn(table, expired, { visited, mayBeAbsent: true })
  const facts = { table: metadata, source, reached, released }
  let deleted = 0
  for (const folder of ['data', 'metadata'] as const) {
    const prefix = table.folder(folder) + namePrefix(metadata)
    const { store, key } = await storage.locate(prefix)
    for await (const page of storage.list(prefix)) {
      const keys = page.map((entry) => entry.key).filter((one) => isGarbage(baseName(one), facts))
      if (keys.length > 0) await store.delete(keys)
      deleted += keys.length
    }
    // Tables need no permission for this: a bucket's lifecycle rule does the same.
    await store.removeUploads({ beganBeforeMs: clock.wallMs() - DAY_MS, prefix: key }).catch(unless('denied'))
  }
  return deleted
}

/**
 * The names of Ottla's files that the snapshots reach. Names are compared, because engines differ in how they spell a
 * URI.
 */
async function namesIn(
  table: IcebergTable,
  snapshots: readonly Snapshot[],
  { visited, mayBeAbsent }: { visited: Set<string>; mayBeAbsent: boolean },
): Promise<Set<string>> {
  const names = new Set<string>()
  const note = (path: string): unknown => isOwn(path, table.metadata) && names.add(baseName(path))
  const visit = async (snapshot: Snapshot): Promise<void> => {
    table.ports.signal?.throwIfAborted()
    note(snapshot['manifest-list'])
    for (const manifest of await table.manifests(snapshot)) {
      if (manifest.content !== DATA || visited.has(manifest.manifest_path)) continue
      visited.add(manifest.manifest_path)
      note(manifest.manifest_path)
      for (const entry of await table.entries(manifest)) note(entry.data_file.file_path)
    }
  }
  for (let at = 0; at < snapshots.length; at += CONCURRENT_READS_MAX) {
    const visits = snapshots.slice(at, at + CONCURRENT_READS_MAX).map(visit)
    await Promise.all(mayBeAbsent ? visits.map((one) => one.catch(unless('absent'))) : visits)
  }
  return names
}

function unless(failure: 'absent' | 'denied'): (error: unknown) => void {
  return (error) => {
    if (!hasFailed(error, failure)) throw error
  }
}
