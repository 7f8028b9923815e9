/**
 * A real file system on a block device that takes time: a loop device on the file of load/volume.c. It needs root, and
 * a kernel with FUSE and loop devices.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { basename } from 'node:path'
import { installMissing } from '../../../tests/support/debian.ts'
import { succeed } from '../../../tests/support/processes.ts'
import { GeneratorSession } from './generator-session.ts'
import { processSeconds } from './process-usage.ts'
import type { Workbench } from './workbench.ts'

/** The command that makes each file system. ext4 would otherwise initialize its tables during the first rounds. */
const MAKERS = {
  XFS: ['mkfs.xfs', '-q', '-K'],
  ext4: ['mkfs.ext4', '-q', '-E', 'nodiscard,lazy_itable_init=0,lazy_journal_init=0'],
} as const

export type FileSystem = keyof typeof MAKERS

/** The time of a read or write of the device, unless a row changes it. */
export const TRIP_MS = 1
const DEVICE_BYTES = 3 * 2 ** 30

export class Volume implements AsyncDisposable {
  /** The mount point. */
  readonly directory: string
  readonly #device: GeneratorSession

  static async mount(bench: Workbench, fileSystem: FileSystem): Promise<Volume> {
    await installMissing(['mkfs'])
    const [fuse, directory] = [bench.newPath(), bench.newPath()]
    for (const path of [fuse, directory]) mkdirSync(path)
    await using onFailure = new AsyncDisposableStack()
    const device = onFailure.use(
      await GeneratorSession.start(await bench.program('volume'), ['-n', DEVICE_BYTES, '-m', fuse]),
    )
    // The kernel keeps the FUSE mount and the loop device until the file system is unmounted.
    await using lent = new AsyncDisposableStack()
    lent.defer(async () => void (await succeed('umount', ['--lazy', fuse])))
    const attached = await succeed('losetup', ['--find', '--show', '--direct-io=on', `${fuse}/disk`])
    const loop = attached.output.toString().trim()
    lent.defer(async () => void (await succeed('losetup', ['--detach', loop])))
    // A network volume has no volatile cache, so it needs no flush.
    writeFileSync(`/sys/block/${basename(loop)}/queue/write_cache`, 'write through')
    const [maker, ...options] = MAKERS[fileSystem]
    await succeed(maker, [...options, loop])
    const volume = new Volume(directory, device)
    await volume.setTrip(TRIP_MS)
    await succeed('mount', [loop, directory])
    onFailure.move()
    return volume
  }

  private constructor(directory: string, device: GeneratorSession) {
    this.directory = directory
    this.#device = device
  }

  /** The CPU time of the device's process so far. It does not include the kernel's threads for the loop device. */
  get cpuSeconds(): number {
    return processSeconds(this.#device.pid).own
  }

  async setTrip(ms: number): Promise<void> {
    await this.#device.request(`${ms * 1000}`)
  }

  async sync(): Promise<void> {
    await succeed('sync', ['-f', this.directory])
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await using _device = this.#device
    await succeed('umount', [this.directory])
  }
}
