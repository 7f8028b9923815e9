/**
 * Lists the strays in this broker's log directories, and removes those that the metadata proves obsolete
 * (storage/stray-rules.ts) or that an operator names. A stray is first renamed to `-delete`, so that a crash cannot
 * leave a part of it. A broker without strays does nothing.
 */
import type { Disk } from '@ottla/base/disk'
import type { Logger } from '@ottla/base/logging'
import type { Timer, Timers } from '@ottla/base/time'
import type { MetadataImage } from '@ottla/metadata'
import { type DelayedRemovals, PartitionMetadataError, readPartitionMetadata } from '@ottla/storage'
import type { LogDirectory } from '../storage/log-directories.ts'
import { nullOnStorageFailure, unlessRejected } from '../storage/storage-failures.ts'
import { isObsolete, reasonOf, type StrayReason } from '../storage/stray-rules.ts'

const SUFFIX = '-stray'
/** How often the metadata is checked while there are strays. */
export const CHECK_INTERVAL_MS = 2_000
/** Every so many checks, the log directories are listed again, because an operator may have removed strays by hand. */
const CHECKS_PER_SCAN = 30

export interface StraysOptions {
  readonly disk: Disk
  readonly directories: readonly LogDirectory[]
  readonly removals: DelayedRemovals
  readonly timers: Timers
  readonly logger: Logger
  readonly image: () => MetadataImage
  /** See `confirmSession`. */
  readonly confirm: () => Promise<boolean>
  /** The value of `log.segment.delete.delay.ms`. */
  readonly deleteDelayMs: () => number
}

export interface Stray {
  readonly directory: LogDirectory
  readonly name: string
  /** Null if the stray has no readable `partition.metadata`. */
  readonly topicId: string | null
  readonly bytes: number
}

export class Strays implements Disposable {
  readonly #options: StraysOptions
  /** The strays of each log directory, by name. Their files never change, so each is measured once. */
  readonly #known = new Map<LogDirectory, Map<string, Stray>>()
  #scanning: Promise<void> = Promise.resolve()
  #timer: Timer | null = null
  #checksUntilScan = 0
  #state: 'new' | 'started' | 'closed' = 'new'

  constructor(options: StraysOptions) {
    this.#options = options
  }

  /** Called once the directories that no replica has claimed at startup have been renamed. */
  start(): void {
    if (this.#state === 'new') this.#state = 'started'
    this.changed()
  }

  /** Called when a directory may have become a stray. */
  changed(): void {
    this.#checksUntilScan = 0
    this.#schedule(0)
  }

  /** The strays that the last scan has found. */
  knownIn(directory: LogDirectory): Stray[] {
    return [...(this.#known.get(directory)?.values() ?? [])]
  }

  /** Lists the log directories again, and returns the strays with the reasons for which they are still there. */
  async describe(): Promise<(Stray & { readonly reason: StrayReason })[]> {
    await this.#scan()
    this.#scheduleWhileAny()
    return this.#all.map((stray) => ({ ...stray, reason: reasonOf(stray, this.#options.image()) }))
  }

  /** Removes strays that `describe` has returned, without a delay. Resolves to those that could not be removed. */
  remove(strays: readonly Stray[]): Promise<Stray[]> {
    return this.#remove(strays, { delayMs: 0, reasonFor: () => 'requested' })
  }

  [Symbol.dispose](): void {
    this.#state = 'closed'
    this.#timer?.cancel()
  }

  get #all(): Stray[] {
    return this.#options.directories.flatMap((directory) => this.knownIn(directory))
  }

  #schedule(delayMs: number): void {
    if (this.#state !== 'started') return
    this.#timer ??= this.#options.timers.after(delayMs, () => void this.#check())
  }

  #scheduleWhileAny(): void {
    if (this.#checksUntilScan === 0 || this.#all.length > 0) this.#schedule(CHECK_INTERVAL_MS)
  }

  async #check(): Promise<void> {
    const { image, confirm, deleteDelayMs } = this.#options
    if (this.#checksUntilScan-- === 0) {
      this.#checksUntilScan = CHECKS_PER_SCAN
      await this.#scan()
    }
    const reasonFor = (stray: Stray): StrayReason | null => {
      const reason = reasonOf(stray, image())
      return isObsolete(reason) ? reason : null
    }
    const obsolete = this.#all.filter((stray) => reasonFor(stray) !== null)
    // An outdated image may show replicas in sync that have failed since.
    if (obsolete.length > 0 && this.#state === 'started' && (await confirm()))
      await this.#remove(obsolete, { delayMs: deleteDelayMs(), reasonFor })
    this.#timer = null
    this.#scheduleWhileAny()
  }

  /** `reasonFor` is called just before each rename, and returns null to preserve the stray. */
  async #remove(
    strays: readonly Stray[],
    { delayMs, reasonFor }: { readonly delayMs: number; readonly reasonFor: (stray: Stray) => string | null },
  ): Promise<Stray[]> {
    const { removals } = this.#options
    const left: Stray[] = []
    for (const [directory, own] of Map.groupBy(strays, (stray) => stray.directory)) {
      const renamed: string[] = []
      for (const stray of own) {
        await this.#options.timers.scheduler.pace('background')
        const reason = this.#state === 'closed' ? null : reasonFor(stray)
        const path = reason === null ? null : this.#rename(stray, reason)
        if (path === null) left.push(stray)
        else renamed.push(path)
      }
      // After a failed fsync or a shutdown, the next startup removes the renamed directories.
      const isDurable = renamed.length > 0 && (await unlessRejected(directory.syncNames())) !== null
      if (isDurable && this.#state !== 'closed') removals.after(delayMs, () => renamed)
    }
    return left
  }

  /** Returns the new path, or null if the disk has failed. */
  #rename({ directory, name, bytes }: Stray, reason: string): string | null {
    const { disk, logger } = this.#options
    const path = `${directory.path}/${name}`
    // The name of a deleted partition would make the next startup excuse the loss of a live partition with that name.
    const renamedTo = `${directory.path}/${name.slice(-100, -SUFFIX.length)}.stray-delete`
    if (nullOnStorageFailure(() => disk.rename(path, renamedTo)) === null) return null
    this.#known.get(directory)?.delete(name)
    logger.info('Removing a stray partition directory', {
      event: 'partition-directory.stray-removed',
      path,
      bytes,
      reason,
    })
    return renamedTo
  }

  #scan(): Promise<void> {
    this.#scanning = this.#scanning.then(async () => {
      for (const directory of this.#options.directories) await this.#scanOne(directory)
    })
    return this.#scanning
  }

  /** A log directory that cannot be listed is assumed to have its previous strays. */
  async #scanOne(directory: LogDirectory): Promise<void> {
    const entries =
      this.#state === 'closed' ? null : nullOnStorageFailure(() => this.#options.disk.list(directory.path))
    if (entries === null) return
    const names = new Set(entries.filter((one) => one.isDirectory && one.name.endsWith(SUFFIX)).map(({ name }) => name))
    const known = this.#known.get(directory) ?? new Map<string, Stray>()
    this.#known.set(directory, known)
    for (const name of known.keys()) if (!names.has(name)) known.delete(name)
    // The topic id of a stray is read again if an earlier read has failed.
    for (const name of [...names].filter((one) => (known.get(one)?.topicId ?? null) === null)) {
      const path = `${directory.path}/${name}`
      const bytes = await this.#bytesOf(path)
      known.set(name, { directory, name, topicId: this.#topicIdOf(path), bytes })
    }
  }

  async #bytesOf(path: string): Promise<number> {
    const { disk } = this.#options
    let bytes = 0
    await this.#options.timers.scheduler.pace('background')
    for (const { name, isDirectory } of nullOnStorageFailure(() => disk.list(path)) ?? []) {
      await this.#options.timers.scheduler.pace('background')
      if (!isDirectory) bytes += nullOnStorageFailure(() => disk.stat(`${path}/${name}`))?.size ?? 0
    }
    return bytes
  }

  #topicIdOf(path: string): string | null {
    try {
      return nullOnStorageFailure(() => readPartitionMetadata(this.#options.disk, path))
    } catch (error) {
      if (error instanceof PartitionMetadataError) return null
      throw error
    }
  }
}
