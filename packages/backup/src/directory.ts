/**
 * The directory that holds a series of backups.
 *
 *     2026-01-31T02-00-00Z/     a backup: manifest.json, and TOPIC-PARTITION/OFFSET.log for each segment
 *     .incomplete/              the backup that is being written
 *     .removed/                 a backup that is being removed
 *     .reading-ID-READER/.lock  locked while a restore or a broker reads that backup
 *     .lock                     locked while a backup is being written
 *
 * A backup appears and disappears by one rename, after and before all other work on its files. So a crash leaves at
 * most `.incomplete` or `.removed`, which the next run deletes. Backups share segments by hard links, and no file is
 * written after it has been closed. Therefore each backup is whole without the others.
 */
import { join } from 'node:path'
import { errorMessageOf, listed } from '@ottla/base'
import { type BlockingDisk, type DirectoryLock, DiskError, makeDurably, type NodeDisk } from '@ottla/base/disk'
import {
  type Backup,
  bytesOf,
  damageOf,
  decodeManifest,
  encodeManifest,
  MANIFEST_NAME,
  SCHEMAS_TOPIC,
  type Selection,
} from './manifest.ts'
import { isSelected, isWanted, noSuchTopic, unmatchedPatterns } from './selection.ts'

const ID = /^\d{4}-\d\d-\d\dT\d\d-\d\d-\d\dZ$/
const READER_PREFIX = '.reading-'
/** Runs in quick succession get ids that are a little ahead of the clock. */
const AHEAD_MS_MAX = 600_000

export type BackupDisk = BlockingDisk & Pick<NodeDisk, 'link' | 'fileId' | 'makePrivate'>

export class BackupDirectory {
  readonly disk: BackupDisk
  readonly path: string
  /** Where the next backup is written. */
  readonly incompletePath: string

  constructor(disk: BackupDisk, path: string) {
    this.disk = disk
    this.path = path
    this.incompletePath = join(path, '.incomplete')
  }

  /** The ids of the backups, from the oldest to the newest. */
  ids(): string[] {
    return this.disk
      .list(this.path)
      .filter(({ name, isDirectory }) => isDirectory && ID.test(name))
      .map(({ name }) => name)
  }

  pathOf(id: string): string {
    return join(this.path, id)
  }

  /** Returns the backup, or an error that names its manifest. */
  read(id: string): Backup | Error {
    const path = join(this.path, id, MANIFEST_NAME)
    try {
      return { ...decodeManifest(this.disk.readFile(path)), id }
    } catch (error) {
      if (error instanceof DiskError) return error.code === 'ENOENT' ? new Error(`${path} is missing`) : error
      return new Error(`${path} ${errorMessageOf(error)}`)
    }
  }

  /** Locks the directory, and prepares an empty `incompletePath`. The disposal removes whatever was not published. */
  async beginWriting(): Promise<AsyncDisposable> {
    const { disk, path, incompletePath } = this
    makeDurably(disk, path)
    disk.makePrivate(join(path, '.lock'), { create: true })
    const lock = this.#lock(path)
    if (lock === null) throw new Error(`Another "ottla backup create" is writing to ${path}`)
    const clean = async (): Promise<void> => {
      await disk.removeTree(incompletePath)
      await disk.removeTree(join(path, '.removed'))
    }
    try {
      await clean()
      disk.makeDirectory(incompletePath)
    } catch (error) {
      lock.release()
      throw error
    }
    // A failed removal must not hide the error that has ended the run. The next run tries again, and reports it.
    return { [Symbol.asyncDispose]: () => clean().then(lock.release, lock.release) }
  }

  /** An id sorts after all earlier ones, even if the clock was set back, because `prune` relies on that order. */
  nextId(nowMs: number): string {
    const newest = this.ids().at(-1)
    return idAt(Math.max(nowMs, newest === undefined ? 0 : timeOf(newest) + 1000))
  }

  /** Returns a warning if `nextId` cannot name the next backup after this time, because a clock is or was wrong. */
  clockWarning(nowMs: number): string | null {
    const ahead = this.ids().find((id) => timeOf(id) > nowMs + AHEAD_MS_MAX)
    if (ahead === undefined) return null
    const advice = `Correct the clock if it is wrong. Otherwise move ${ahead} and the later backups to another directory, to get true names again`
    return `This machine's time is ${idAt(nowMs)}, but the backup ${ahead} has a later one. The new backup's name is later still, so that it remains the newest. ${advice}`
  }

  /** Makes `incompletePath` a backup. The caller has fsynced the segments and their directories. */
  publish(backup: Backup): void {
    this.disk.replaceFile(join(this.incompletePath, MANIFEST_NAME), encodeManifest(backup))
    this.disk.rename(this.incompletePath, this.pathOf(backup.id))
    this.disk.syncDirectory(this.path)
  }

  /**
   * Removes each backup that `keep` newer, whole ones replace. Returns a sentence for each other backup beyond those.
   * A directory without a readable manifest is never removed, because it may be anything.
   */
  async prune(keep: number): Promise<{ removed: string[]; spared: string[] }> {
    const ids = this.ids()
    const kept: Backup[] = []
    const removed: string[] = []
    const spared: string[] = []
    const removedPath = join(this.path, '.removed')
    const advice = 'Delete that directory when you no longer need it'
    for (const id of ids.length > keep ? ids.toReversed() : []) {
      const backup = this.read(id)
      if (backup instanceof Error) {
        spared.push(`--keep does not remove ${this.pathOf(id)}, because ${backup.message}. ${advice}`)
      } else if (kept.filter((newer) => replaces(newer, backup)).length < keep) {
        const reason = 'newer backups are empty, leave out some of its topics, or are of another cluster'
        if (kept.length >= keep) spared.push(`--keep does not remove ${this.pathOf(id)}, because ${reason}. ${advice}`)
        if (damageOf(backup).length === 0) kept.push(backup)
      } else if (await this.#isBeingRead(id)) {
        spared.push(`Another command is reading ${id}, so a later run will remove it`)
      } else {
        this.disk.rename(this.pathOf(id), removedPath)
        this.disk.syncDirectory(this.path)
        await this.disk.removeTree(removedPath)
        removed.unshift(id)
      }
    }
    return { removed, spared }
  }

  /** Protects a backup from `prune` until the disposal. Throws if a reader of the same name is running. */
  beginReading(id: string, reader: string): AsyncDisposable {
    const path = join(this.path, `${READER_PREFIX}${id}-${reader}`)
    let lock: DirectoryLock | null
    try {
      this.disk.makeDirectory(path)
      lock = this.#lock(path)
    } catch {
      // A backup must remain readable on a file system that is read-only or full, or has no locks, so it is read
      // without the protection.
      return { [Symbol.asyncDispose]: () => this.disk.removeTree(path).catch(() => {}) }
    }
    if (lock === null) throw new Error(`The same command is already running on the backup ${id}`)
    return {
      [Symbol.asyncDispose]: async () => {
        lock.release()
        await this.disk.removeTree(path)
      },
    }
  }

  /** Also removes the locks of readers that have died. */
  async #isBeingRead(id: string): Promise<boolean> {
    for (const { name } of this.disk.list(this.path)) {
      if (!name.startsWith(READER_PREFIX + id)) continue
      const path = join(this.path, name)
      try {
        this.disk.lockDirectory(path).release()
      } catch {
        // The lock is held, or belongs to another user, who may hold it.
        return true
      }
      await this.disk.removeTree(path)
    }
    return false
  }

  /** Returns null if the lock is taken. */
  #lock(path: string) {
    try {
      return this.disk.lockDirectory(path)
    } catch (error) {
      if (error instanceof DiskError && error.code === 'ELOCKED') return null
      throw error
    }
  }
}

function idAt(timeMs: number): string {
  return `${new Date(timeMs).toISOString().slice(0, 19).replaceAll(':', '-')}Z`
}

function timeOf(id: string): number {
  return Date.parse(id.replace(/-(\d\d)-(\d\d)Z/, ':$1:$2Z'))
}

/** Whether the newer backup counts towards `--keep` for the older one. A topic that was deleted does not prevent that. */
function replaces(newer: Backup, older: Backup): boolean {
  const hasRecords = ({ topics }: Backup) =>
    topics.some((topic) => topic.name !== SCHEMAS_TOPIC && bytesOf([topic]) > 0)
  return (
    newer.clusterId === older.clusterId &&
    older.topics.every(({ name }) => isWanted(newer.selection, name)) &&
    (hasRecords(newer) || !hasRecords(older))
  )
}

/**
 * Returns the backup with this id, or else the newest one that has the selected topics, reduced to those topics. It
 * never passes over a damaged backup, because the user would get older records than expected.
 */
export function chooseBackup(
  directory: BackupDirectory,
  options: Selection & { readonly backup?: string; readonly withSchemas?: boolean },
): Backup {
  const isChosen = options.withSchemas === true ? isWanted : isSelected
  const ids = directory.ids().filter((id) => id === (options.backup ?? id))
  const advice = `see "ottla backup list ${directory.path}"`
  if (ids.length === 0) {
    const what = options.backup === undefined ? 'no backups' : `no backup ${options.backup}: ${advice}`
    throw new DiskError(`${directory.path} has ${what}`, 'ENOENT')
  }
  let missing: string[] = []
  for (const id of ids.toReversed()) {
    const backup = directory.read(id)
    if (backup instanceof Error)
      throw new Error(`${backup.message}. Choose another backup with --backup`, { cause: backup })
    const unmatched = unmatchedPatterns(options, backup.topics)
    if (unmatched.length === 0)
      return { ...backup, topics: backup.topics.filter(({ name }) => isChosen(options, name)) }
    if (missing.length === 0) missing = unmatched
  }
  const where = options.backup === undefined ? `No backup in ${directory.path} has` : `The backup ${ids[0]} lacks`
  throw noSuchTopic(`${where} the topic ${listed(missing)}: ${advice}`)
}
