/** Describes the machine for the report header. Results are meaningless without them. */
import os from 'node:os'
import type { Disk } from '@ottla/base/disk'

export interface Machine {
  readonly cpu: string
  readonly cores: number
  readonly memoryBytes: number
  readonly system: string
  /** Type and device of the file system that held the data. */
  readonly fileSystem: string
}

export function describeMachine(disk: Disk, dataDirectory: string): Machine {
  const cpus = os.cpus()
  return {
    cpu: cpus[0]?.model.trim() ?? 'unknown',
    cores: cpus.length,
    memoryBytes: os.totalmem(),
    system: `${os.type()} ${os.release()} ${os.arch()}`,
    fileSystem: disk.exists('/proc/mounts')
      ? fileSystemOf(disk.readFile('/proc/mounts').toString(), dataDirectory)
      : 'unknown',
  }
}

/**
 * Returns the type and device of the mount that contains the path. This is the mount with the longest matching
 * directory, or the last listed if several share that mount point.
 */
export function fileSystemOf(mounts: string, path: string): string {
  let found = { directory: '', text: 'unknown' }
  for (const line of mounts.trimEnd().split('\n')) {
    const [device = '', directory = '', type = ''] = line.split(' ')
    const holds = path === directory || path.startsWith(directory.endsWith('/') ? directory : `${directory}/`)
    if (holds && directory.length >= found.directory.length) found = { directory, text: `${type} on ${device}` }
  }
  return found.text
}
