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
import { errorMessageOf } from '@ottla/base'
import { type DirectoryLock, DiskError, makeDurably } from '@ottla/base/disk'
import {
  type BackupDisk,
  Destination,
  ID_PATTERN,
  NOT_REPLACED_TEXT,
  type Pruned,
  type Serving,
  surplusOf,
  type Writing,
} from './destination.ts'
import { type Backup, decodeManifest, encodeManifest, MANIFEST_NAME, type Segment, segmentPath } from './manifest.ts'
import { DiskSink } from './segment-sink.ts'

const ID = new RegExp(`^${ID_PATTERN}$`)
const READER_PREFIX = '.reading-'

export class BackupDirectory extends Destination {
  readonly disk: BackupDisk
  readonly path: string
  readonly savedPath: string
  /** A disk is fastest with one sequential reader. */
  readonly readsAtOnceMax = 1
  /** Where the next backup is written. */
  readonly incompletePath: string

  constructor(disk: BackupDisk, path: string) {
    super()
    this.disk = disk
    this.savedPath = join(path, '.saved')
    this.path = path
    this.incompletePath = join(path, '.incomplete')
  }

  /** `ids` and `read` always show the present state. */
  async refresh(): Promise<void> {}

  ids(): string[] {
    return this.disk
      .list(this.path)
      .filter(({ name, isDirectory }) => isDirectory && ID.test(name))
      .map(({ name }) => name)
  }

  pathOf(id: string): string {
    return join(this.path, id)
  }

  fileOf(id: string, partitionName: string, { baseOffset }: Pick<Segment, 'baseOffset'>): string {
    return join(this.path, id, segmentPath(partitionName, baseOffset))
  }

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
  async beginWriting(nowMs: number): Promise<Writing> {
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
      return {
        id: this.nextId(nowMs),
        sink: new DiskSink(disk, incompletePath),
        publish: async (backup) => this.publish(backup),
        prune: (keep) => this.prune(keep),
        // A failed removal must not hide the error that has ended the run. The next run tries again, and reports it.
        [Symbol.asyncDispose]: () => clean().then(lock.release, lock.release),
      }
    } catch (error) {
      lock.release()
      throw error
    }
  }

  /** Makes `incompletePath` a backup. The caller has fsynced the segments and their directories. */
  publish(backup: Backup): Backup {
    this.disk.replaceFile(join(this.incompletePath, MANIFEST_NAME), encodeManifest(backup))
    this.disk.rename(this.incompletePath, this.pathOf(backup.id))
    this.disk.syncDirectory(this.path)
    return backup
  }

  /**
   * Removes each backup that `keep` newer, whole ones replace. Returns a sentence for each other backup beyond those.
   * A directory without a readable manifest is never removed, because it may be anything.
   */
  async prune(keep: number): Promise<Pruned> {
    const ids = this.ids()
    const removed: string[] = []
    const spared: string[] = []
    if (ids.length <= keep) return { removed, spared }
    const removedPath = join(this.path, '.removed')
    const spare = (id: string, reason: string): void => {
      const advice = 'Delete that directory when you no longer need it'
      spared.push(`--keep does not remove ${this.pathOf(id)}, because ${reason}. ${advice}`)
    }
    for (const id of ids) {
      const backup = this.read(id)
      if (backup instanceof Error) spare(id, backup.message)
    }
    for (const { id, isReplaced } of surplusOf(this, keep)) {
      if (!isReplaced) spare(id, NOT_REPLACED_TEXT)
      else if (await this.#isBeingRead(id)) {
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

  async scratchFor(): Promise<null> {
    return null
  }

  /** Protects a backup from `prune` until the disposal. Throws if a reader of the same name is running. */
  beginReading(id: string, reader: string): Serving {
    const download = async (): Promise<void> => {}
    const path = join(this.path, `${READER_PREFIX}${id}-${reader}`)
    let lock: DirectoryLock | null
    try {
      this.disk.makeDirectory(path)
      lock = this.#lock(path)
    } catch {
      // A backup must remain readable on a file system that is read-only or full, or has no locks, so it is read
      // without the protection.
      return { download, [Symbol.asyncDispose]: () => this.disk.removeTree(path).catch(() => {}) }
    }
    if (lock === null) throw new Error(`The same command is already running on the backup ${id}`)
    return {
      download,
      [Symbol.asyncDispose]: async () => {
        lock.release()
        await this.disk.removeTree(path)
      },
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {}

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
