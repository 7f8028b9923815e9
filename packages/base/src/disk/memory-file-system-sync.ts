/**
 * Simulates syncfs(2) on a MemoryDisk. A fault that was injected for a file's next fsync fails that file's writeback
 * instead: its pages are lost, the sync fails, and the file keeps the error until an fsync or a check reports it, even
 * in a later process.
 */
import { DiskError } from './disk.ts'
import type { FileSystemSync, SyncVerdict } from './file-system-sync.ts'
import type { MemoryDevice } from './memory-device.ts'
import type { MemoryDirectories } from './memory-directories.ts'
import { MemoryFile } from './memory-file.ts'

interface Parts {
  readonly device: MemoryDevice
  readonly names: MemoryDirectories<MemoryFile>
}

export class MemoryFileSystemSync implements FileSystemSync {
  isUsable = true
  readonly #path: string
  readonly #parts: Parts
  readonly #failuresBefore: number
  readonly #boot: number

  constructor(path: string, parts: Parts) {
    this.#path = path
    this.#parts = parts
    this.#failuresBefore = parts.device.failedWritebacks
    this.#boot = parts.device.boot
  }

  async sync(): Promise<boolean> {
    const { device } = this.#parts
    if (!this.#isOpen) return false
    try {
      await device.perform('syncFileSystem', this.#path, () => device.endSync(this.#path, this.#begin()))
    } catch (error) {
      if (!(error instanceof DiskError)) throw error
      this.isUsable = false
    }
    if (device.failedWritebacks > this.#failuresBefore) this.isUsable = false
    return this.isUsable
  }

  get #isOpen(): boolean {
    return this.isUsable && this.#boot === this.#parts.device.boot
  }

  #begin(): () => void {
    const { device, names } = this.#parts
    for (const fault of device.syncFaults) {
      const file = fault.path === undefined ? undefined : names.find(fault.path)
      // Any other fault remains for the fsync that it was meant for.
      if (!(file instanceof MemoryFile)) throw new DiskError(`Cannot sync: injected ${fault.code}`, fault.code)
      device.forgetFault(fault)
      file.writebackFailed(fault.code)
    }
    const ends = [names.beginSyncAll(), ...Array.from(names.files(), (file) => file.beginSync())]
    return () => {
      for (const end of ends) end()
    }
  }

  async check(paths: readonly string[]): Promise<readonly SyncVerdict[]> {
    return paths.map((path) => {
      const node = this.#isOpen ? this.#parts.names.find(path) : undefined
      if (node === undefined) return 'unknown'
      return node instanceof MemoryFile && node.takeWritebackError() !== null ? 'failed' : 'durable'
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.isUsable = false
  }
}
