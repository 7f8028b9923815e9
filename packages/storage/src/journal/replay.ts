/**
 * Owns replaying journal files into the segments of their logs. Afterwards the segments are as if each had been fsynced when the journal
 * was, so log recovery needs no journal. A replay is idempotent.
 */
import { forEachLog, type JournalFile, type JournalFilesOptions } from './journal-files.ts'
import { type Entry, parseLogKey } from './journal-format.ts'
import { readGroups } from './journal-reading.ts'
import { LogReplay } from './restore-named-log.ts'

/** The entries of this much of the journal are held in memory, and then written log by log. */
const WINDOW_BYTES = 32 * 1024 * 1024

export interface Replayed {
  readonly logs: readonly LogReplay[]
  /** The number of the next group. */
  readonly nextGroup: number
}

interface ReplayOptions extends JournalFilesOptions {
  /** The logs to replay. Null: all, as after a crash. */
  readonly logKeys: ReadonlySet<string> | null
}

/**
 * Updates the files: they are needed by the logs that could not be written, and no longer by the others. Rejects with DiskError if a file
 * cannot be read, or if a journal of an earlier release cannot be replayed completely. Its entries have no incarnation, so no log may
 * change while it exists.
 */
export async function replay(files: readonly JournalFile[], options: ReplayOptions): Promise<Replayed> {
  const { disk, logKeys } = options
  const logs = new Map(Array.from(logKeys ?? [], (logKey) => [logKey, new LogReplay(logKey, options)]))
  const window = new Map<string, Entry[]>()
  let [windowBytes, nextGroup] = [0, 0]
  const existing = files.filter(({ path }) => disk.exists(path))
  for await (const { file, position, bytes, number, entries, followsDamage } of readGroups(disk, existing)) {
    // While the broker runs, groups are written during the read, and zeros may seem to lie between them.
    if (followsDamage && logKeys === null) reportDamage(file, position, options)
    nextGroup = number + 1
    for (const entry of entries) {
      const { logKey } = entry
      if (logKeys === null && !logs.has(logKey)) logs.set(logKey, new LogReplay(logKey, options))
      if (logKeys === null) file.logs.set(logKey, null)
      if (logs.has(logKey)) collect(window, entry)
    }
    // A journal of an earlier release has at most 96 MB, and is held as a whole: later entries cancel earlier ones.
    if (!isLegacy(entries[0]!.logKey)) windowBytes += bytes
    if (windowBytes < WINDOW_BYTES) continue
    await write(window, logs)
    windowBytes = 0
  }
  await write(window, logs)
  await forEachLog(logs.values(), (log) => log.finish())
  for (const { logKey, error, hasGap } of logs.values()) {
    if (error !== null && isLegacy(logKey)) throw error
    if (error === null) for (const file of files) if (file.logs.delete(logKey) && hasGap) file.isDamaged = true
  }
  return { logs: [...logs.values()], nextGroup }
}

function isLegacy(logKey: string): boolean {
  return parseLogKey(logKey).incarnation === null
}

function collect(window: Map<string, Entry[]>, entry: Entry): void {
  const entries = window.get(entry.logKey) ?? []
  if (entry.bytes > 0) entries.push(entry)
  window.set(entry.logKey, entry.bytes > 0 ? entries : entries.filter(({ segment }) => segment >= entry.segment))
}

async function write(window: Map<string, Entry[]>, logs: ReadonlyMap<string, LogReplay>): Promise<void> {
  await forEachLog(window.entries(), ([logKey, entries]) => logs.get(logKey)!.write(entries))
  window.clear()
}

function reportDamage(file: JournalFile, position: number, { logger }: JournalFilesOptions): void {
  if (file.isDamaged) return
  file.isDamaged = true
  logger.error(
    'Journal file is corrupt, and is kept as a .damaged file. Its logs may have lost records; those that are known to have are logged next',
    {
      file: file.path,
      position,
    },
  )
}
