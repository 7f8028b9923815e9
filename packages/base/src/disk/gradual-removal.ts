/**
 * Removes large files in steps. A file system that frees a gigabyte at once, and discards its blocks, stalls the fsyncs
 * of other files.
 *
 * Invariant: a file is truncated only when its removal is durable, and it has neither another name nor another
 * descriptor. So no hard link, reader or recovery ever sees it shrink. Only Linux reports whether a file is open
 * elsewhere, and only on a local file system. Otherwise, the file is freed at once.
 */
import { dirname } from 'node:path'
import { linuxFfi } from '../linux-ffi.ts'
import { fs } from '../node-modules.ts'
import type { Disk } from './disk.ts'

/**
 * Cuts are at multiples of this. A socket may still refer to cached pages of the file, and a cut inside a huge page
 * would zero its rest.
 */
export const REMOVAL_STEP_BYTES = 8 * 1024 * 1024
/** With larger pages, a huge page is larger than a step. */
const PAGE_BYTES = 4096

/**
 * ext4, XFS and Btrfs, as statfs(2) names them. A lease does not see the readers on another machine (NFS, CephFS) or in
 * a lower layer (FUSE, overlay), and an overlay would copy a file to open it for writing.
 */
const LOCAL_FILE_SYSTEMS = [0xef53, 0x58465342, 0x9123683e]

const F_SETSIG = 10
const SIGURG = 23
const F_SETLEASE = 1024
const F_WRLCK = 1
const F_UNLCK = 2
const SIGNATURES = {
  fcntl: { arguments: ['i32', 'i32', 'i32'], return: 'i32' },
  getpagesize: { arguments: [], return: 'i32' },
} as const

export class GradualRemoval {
  readonly #disk: Pick<Disk, 'syncNames'>
  readonly #calls = linuxFfi().dlopen(null, SIGNATURES).functions

  /** Throws if this platform or runtime cannot do it. */
  constructor(disk: Pick<Disk, 'syncNames'>) {
    this.#disk = disk
  }

  /**
   * Removes those files at or below this path that are large, and on a suitable file system. Rejects with Node's error.
   */
  async removeLargeFiles(path: string, pause: () => Promise<void>): Promise<void> {
    const stats = await fs.promises.lstat(path)
    if (stats.isFile() && stats.size > REMOVAL_STEP_BYTES) return await this.#remove(path, pause)
    if (!stats.isDirectory()) return
    for (const name of await fs.promises.readdir(path)) await this.removeLargeFiles(`${path}/${name}`, pause)
  }

  async #remove(path: string, pause: () => Promise<void>): Promise<void> {
    const { type } = await fs.promises.statfs(path)
    if (!LOCAL_FILE_SYSTEMS.includes(type) || this.#calls.getpagesize() !== PAGE_BYTES) return
    const file = await fs.promises.open(path, 'r+')
    try {
      await fs.promises.unlink(path)
      await this.#disk.syncNames(dirname(path))
      const { nlink, size } = await file.stat()
      if (nlink > 0 || !this.#isOnlyDescriptor(file.fd)) return
      for (let steps = Math.ceil(size / REMOVAL_STEP_BYTES) - 1; steps >= 0; steps--) {
        await file.truncate(steps * REMOVAL_STEP_BYTES)
        await pause()
      }
    } finally {
      await file.close()
    }
  }

  /** The kernel grants a write lease only if no process has the file open through another descriptor. */
  #isOnlyDescriptor(descriptor: number): boolean {
    const succeeds = (command: number, value: number) => this.#calls.fcntl(descriptor, command, value) === 0
    // Opening a leased file, as through /proc, signals the holder. The default SIGIO would end this process, whereas
    // SIGURG is ignored.
    return succeeds(F_SETSIG, SIGURG) && succeeds(F_SETLEASE, F_WRLCK) && succeeds(F_SETLEASE, F_UNLCK)
  }
}
