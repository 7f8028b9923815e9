/**
 * An in-memory Disk, for tests and for ephemeral brokers.
 *
 * With `random` it models a machine crash as described in disk.ts. `crash()` randomly chooses which unsynced sectors
 * and directory entries survive, and releases all locks. Files that were open before the crash become stale: their
 * operations and pending fsyncs fail with ESTALE.
 *
 * Tests inject faults with `failNext`, `readOnly`, `capacityBytes` and `holdSyncs`. `crashAtOperation` crashes the
 * machine at an exact operation.
 *
 * Without `random` it keeps no history of changes and cannot crash.
 */
import { dirname } from 'node:path'
import { assert } from '../assert.ts'
import type { Random } from '../random.ts'
import { type Clock, systemClock } from '../time/clock.ts'
import {
  type BlockingDisk,
  type BlockingDiskFile,
  type DirectoryEntry,
  type DirectoryLock,
  DiskError,
  type FileStat,
} from './disk.ts'
import type { FileSystemSync } from './file-system-sync.ts'
import { type DiskFault, MemoryDevice, type SyncDelay } from './memory-device.ts'
import { MemoryDirectories, missing, NameDirectory } from './memory-directories.ts'
import { MemoryFile, MemoryFileHandle } from './memory-file.ts'
import { MemoryFileSystemSync } from './memory-file-system-sync.ts'

export interface MemoryDiskOptions {
  readonly random?: Random
  readonly capacityBytes?: number
  /** The duration of an fsync. Default: 0. */
  readonly syncDelay?: SyncDelay
  readonly clock?: Clock
}

export class MemoryDisk implements BlockingDisk {
  readonly #random: Random | null
  readonly #device: MemoryDevice
  readonly #names: MemoryDirectories<MemoryFile>
  readonly #clock: Clock
  readonly #locks = new Map<string, DirectoryLock>()

  constructor(options: MemoryDiskOptions = {}) {
    const { random = null, capacityBytes = Number.MAX_SAFE_INTEGER, syncDelay = null } = options
    this.#random = random
    this.#clock = options.clock ?? systemClock
    this.#device = new MemoryDevice({ random, capacityBytes, syncDelay })
    this.#names = new MemoryDirectories(random, () => this.#clock.wallMs())
  }

  open(path: string, { create = false, readOnly = false } = {}): BlockingDiskFile {
    assert(!(create && readOnly), `Cannot create "${path}" in read-only mode`)
    const known = this.#device.perform('open', path, () => this.#names.findFile(path, 'open'))
    if (known === undefined && !create) throw missing('open', path)
    const file = known ?? this.#device.perform('create', path, () => this.#create(path))
    return new MemoryFileHandle(file, { path, device: this.#device, readOnly, nowMs: () => this.#clock.wallMs() })
  }

  async createFile(path: string, content: Uint8Array): Promise<BlockingDiskFile> {
    const file = this.open(path, { create: true })
    try {
      file.write(content, 0)
      return file
    } catch (error) {
      file.close()
      throw error
    }
  }

  exists(path: string): boolean {
    return this.#device.perform('stat', path, () => this.#names.find(path) !== undefined)
  }

  list(path: string): DirectoryEntry[] {
    const { entries } = this.#device.perform('list', path, () => this.#names.directory(path, 'list'))
    return [...entries]
      .map(([name, node]) => ({ name, isDirectory: node instanceof NameDirectory }))
      .sort((left, right) => (left.name < right.name ? -1 : 1))
  }

  makeDirectory(path: string): void {
    if (this.exists(path) && this.#names.find(path) instanceof NameDirectory) return
    this.#device.perform('makeDirectory', path, () => this.#names.makeDirectory(path))
  }

  rename(from: string, to: string): void {
    this.#device.perform('rename', from, () => this.#names.rename(from, to)?.unnamed())
  }

  async replaceName(from: string, to: string): Promise<void> {
    this.rename(from, to)
  }

  remove(path: string): void {
    this.#names.findFile(path, 'remove')
    this.#removeName(path)
  }

  async removeTree(path: string): Promise<void> {
    const node = this.#names.find(path)
    if (node === undefined) return
    const names = node instanceof NameDirectory ? [...node.entries.keys()] : []
    for (const name of names) await this.removeTree(`${path}/${name}`)
    this.#removeName(path)
  }

  syncDirectory(path: string): void {
    this.#device.perform('syncDirectory', path, () => this.#names.beginSync(path)())
  }

  async syncNames(path: string): Promise<void> {
    await this.#device.perform('syncDirectory', path, () => this.#device.endSync(path, this.#names.beginSync(path)))
  }

  readFile(path: string): Buffer {
    return this.#device.perform('read', path, () => {
      const file = this.#names.findFile(path, 'read')
      if (file === undefined) throw missing('read', path)
      const content = Buffer.alloc(file.size)
      file.read(content, 0)
      return content
    })
  }

  replaceFile(path: string, content: Uint8Array): void {
    const temporary = this.open(`${path}.tmp`, { create: true })
    try {
      temporary.truncate(0)
      temporary.write(content, 0)
      temporary.syncNow()
    } catch (error) {
      // After a failed sync the content is uncertain. Remove the file, so that the next attempt uses a new one.
      temporary.close()
      this.#tryRemove(temporary.path)
      throw error
    }
    temporary.close()
    this.rename(temporary.path, path)
    this.syncDirectory(dirname(path))
  }

  stat(path: string): FileStat | null {
    const node = this.#device.perform('stat', path, () => this.#names.find(path))
    if (node === undefined) return null
    const { modifiedMs, changes } = node
    // The clock may be frozen in a test, but each change must produce a new modification time.
    const modifiedNs = BigInt(Math.floor(modifiedMs)) * 1_000_000n + BigInt(changes)
    return { size: node instanceof NameDirectory ? 0 : node.size, modifiedMs, modifiedNs }
  }

  setModified(path: string, modifiedMs: number): void {
    const node = this.#device.perform('stat', path, () => this.#names.find(path))
    if (node === undefined) throw missing('set the time of', path)
    node.modifiedMs = modifiedMs
  }

  space(path: string): { totalBytes: number; usableBytes: number } {
    if (!this.exists(path)) throw missing('measure', path)
    const { capacityBytes, usedBytes } = this.#device
    return { totalBytes: capacityBytes, usableBytes: Math.max(0, capacityBytes - usedBytes) }
  }

  lockDirectory(path: string): DirectoryLock {
    this.open(`${path}/.lock`, { create: true }).close()
    return this.#device.perform('lock', path, () => {
      if (this.#locks.has(path)) throw new DiskError(`Cannot lock "${path}": it is already locked`, 'ELOCKED')
      const lock = { release: () => void (this.#locks.get(path) === lock && this.#locks.delete(path)) }
      this.#locks.set(path, lock)
      return lock
    })
  }

  // The members below are for tests.

  /** The whole disk is one file system. `path` selects the faults and delays of its syncs. */
  openFileSystemSync(path: string): FileSystemSync {
    return new MemoryFileSystemSync(path, { device: this.#device, names: this.#names })
  }

  /** Crashes and restarts the machine. Open file handles become stale. */
  crash(): void {
    assert(this.#random !== null, 'Simulating a disk crash requires a random source')
    this.#names.crash(this.#random)
    for (const file of this.#names.files()) file.crash()
    this.#beginProcess()
  }

  /** Returns another disk with only what would survive any crash now. This disk is unchanged. */
  durableCopy(): MemoryDisk {
    const copy = new MemoryDisk({ clock: this.#clock })
    const copyEntries = ({ durable }: NameDirectory<MemoryFile>, parent: string): void => {
      for (const [name, node] of durable) {
        const path = `${parent}/${name}`
        if (node instanceof MemoryFile) copy.#create(path).write(node.durableContent(), 0)
        else {
          copy.makeDirectory(path)
          copyEntries(node, path)
        }
      }
    }
    copyEntries(this.#names.directory('/', 'list'), '')
    return copy
  }

  /**
   * Simulates killing and restarting the process that uses the disk. Open files become stale. All written data remains,
   * but unsynced data can still be lost in a later `crash`.
   */
  killProcess(): void {
    this.#beginProcess()
  }

  #beginProcess(): void {
    this.#locks.clear()
    let usedBytes = 0
    for (const file of this.#names.files()) {
      file.abandoned()
      usedBytes += file.size
    }
    this.#device.usedBytes = usedBytes
    this.#device.restart()
  }

  /** Makes all current directory entries and file contents durable, to set up the initial state of a test. */
  syncAll(): void {
    this.#names.beginSyncAll()()
    for (const file of this.#names.files()) file.beginSync()()
  }

  /**
   * Injects a fault: the next matching operation fails with the given error code. Several faults can be pending at
   * once.
   */
  failNext(fault: DiskFault): void {
    this.#device.failNext(fault)
  }

  /** Removes the faults injected with `failNext` that have not been triggered yet. */
  forgetFaults(): void {
    this.#device.forgetFaults()
  }

  /** The number of operations so far that can affect the post-crash state, including fsyncs. */
  get operations(): number {
    return this.#device.operations
  }

  /**
   * Makes the operation with this number throw CrashError, whether or not it has taken effect. All later operations
   * also throw CrashError, until `crash()`. `onCrash` is called before the first error is thrown, and must not use the
   * disk. Infinity cancels the planned crash.
   */
  crashAtOperation(operation: number, onCrash?: () => void): void {
    this.#device.crashAtOperation(operation, onCrash)
  }

  /** Blocks all fsyncs, or only those at or below this path, until `releaseSyncs` is called. */
  holdSyncs(path?: string): void {
    this.#device.holdSyncs(path === undefined ? '' : `${path}/`)
  }

  releaseSyncs(): void {
    this.#device.releaseSyncs()
  }

  /** The number of fsyncs in flight. */
  get waitingSyncs(): number {
    return this.#device.waitingSyncs
  }

  set readOnly(readOnly: boolean) {
    this.#device.readOnly = readOnly
  }

  set capacityBytes(capacityBytes: number) {
    this.#device.capacityBytes = capacityBytes
  }

  #create(path: string): MemoryFile {
    const file = new MemoryFile(this.#device, this.#random, this.#clock.wallMs())
    this.#names.addFile(path, file)
    return file
  }

  #tryRemove(path: string): void {
    try {
      this.#removeName(path)
    } catch (error) {
      if (!(error instanceof DiskError)) throw error
    }
  }

  #removeName(path: string): void {
    const node = this.#device.perform('remove', path, () => this.#names.remove(path))
    if (node instanceof MemoryFile) node.unnamed()
  }
}
