/**
 * Caps the disk of some processes like a rented volume, with a cgroup that the bench creates. It needs root, and
 * Linux's io controller in either version of cgroups.
 *
 * Version 1 does not cap the kernel's own writeback. So the rows write their files back from inside the cgroup
 * (`flush`), and count the bytes on the whole device.
 */
import { existsSync, mkdirSync, readFileSync, realpathSync, rmdirSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { CommandError, runCommand } from './child.ts'
import { RUN_MS_MAX } from './workbench.ts'

/** The baseline of a general-purpose volume at AWS (gp3) and at Azure (Premium SSD v2). Only writes are capped. */
export const CAP = { bytesPerSecond: 125e6, operationsPerSecond: 3000 }

const CGROUPS = '/sys/fs/cgroup'
const SECTOR_BYTES = 512
/** The index of that field in a block device's `stat` file. */
const SECTORS_WRITTEN_AT = 6

interface Controller {
  /** The root of the hierarchy. */
  readonly root: string
  /** Finds a process's cgroup in `/proc/PID/cgroup`. */
  readonly membership: RegExp
  /** The content of each file that sets a limit. */
  readonly limits: Readonly<Record<string, string>>
}

/** `device` is MAJOR:MINOR. */
export function controllerOf(device: string, version: 1 | 2): Controller {
  const { bytesPerSecond, operationsPerSecond } = CAP
  if (version === 2) {
    const limits = { 'io.max': `${device} wbps=${bytesPerSecond} wiops=${operationsPerSecond}` }
    return { root: CGROUPS, membership: /^0::(.*)$/m, limits }
  }
  const limits = {
    'blkio.throttle.write_bps_device': `${device} ${bytesPerSecond}`,
    'blkio.throttle.write_iops_device': `${device} ${operationsPerSecond}`,
  }
  return { root: `${CGROUPS}/blkio`, membership: /^\d+:blkio:(.*)$/m, limits }
}

export class CappedDisk implements Disposable {
  /** The disk's directory in sysfs. */
  readonly #device: string
  readonly #controller: Controller
  readonly #cgroup: string
  /** The cgroup from which each process came. */
  readonly #origins = new Map<number, string>()

  /** Caps the processes on the disk that holds `directory`, until the result is disposed. Throws CommandError. */
  constructor(directory: string, pids: readonly number[]) {
    this.#device = diskOf(directory)
    const number = readFileSync(join(this.#device, 'dev'), 'utf8').trim()
    this.#controller = controllerOf(number, existsSync(`${CGROUPS}/blkio`) ? 1 : 2)
    const { root, membership, limits } = this.#controller
    this.#cgroup = join(root, `ottla-bench-${process.pid}`)
    try {
      mkdirSync(this.#cgroup)
      for (const [file, limit] of Object.entries(limits)) writeFileSync(join(this.#cgroup, file), limit)
      for (const pid of pids) {
        this.#origins.set(pid, join(root, membership.exec(readFileSync(`/proc/${pid}/cgroup`, 'utf8'))![1]!))
        writeFileSync(join(this.#cgroup, 'cgroup.procs'), `${pid}`)
      }
    } catch (error) {
      this[Symbol.dispose]()
      const reason = `it needs root and the io controller of cgroups: ${(error as Error).message}`
      throw new CommandError(`Cannot cap the disk, because ${reason}`, { cause: error })
    }
  }

  /** The total of the whole disk since it was attached. */
  get writtenBytes(): number {
    const fields = readFileSync(join(this.#device, 'stat'), 'utf8').trim().split(/\s+/).map(Number)
    return fields[SECTORS_WRITTEN_AT]! * SECTOR_BYTES
  }

  /** Fsyncs the files under the cap. */
  async flush(files: readonly string[]): Promise<void> {
    const script = 'echo $$ > "$0"/cgroup.procs && exec sync --data "$@"'
    await runCommand('sh', ['-c', script, this.#cgroup, ...files], { timeoutMs: RUN_MS_MAX })
  }

  [Symbol.dispose](): void {
    for (const [pid, origin] of this.#origins) {
      if (existsSync(`/proc/${pid}`)) writeFileSync(join(origin, 'cgroup.procs'), `${pid}`)
    }
    this.#origins.clear()
    if (existsSync(this.#cgroup)) rmdirSync(this.#cgroup)
  }
}

/** A limit applies to a whole disk, and not to a partition of it. */
function diskOf(directory: string): string {
  const { dev } = statSync(directory, { bigint: true })
  const link = `/sys/dev/block/${deviceNumberOf(dev)}`
  if (!existsSync(link)) throw new CommandError(`Cannot cap the disk: "${directory}" is not on a block device`)
  const device = realpathSync(link)
  return existsSync(join(device, 'partition')) ? dirname(device) : device
}

/**
 * Returns MAJOR:MINOR. Linux keeps 12 bits of the major number between the low 8 and the high 12 bits of the minor
 * number.
 */
export function deviceNumberOf(dev: bigint): string {
  return `${(dev >> 8n) & 0xfffn}:${(dev & 0xffn) | ((dev >> 12n) & 0xfff00n)}`
}
