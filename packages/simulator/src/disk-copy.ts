/** Backups of the files on a simulated disk. */
import type { Disk } from '@ottla/base/disk'

/** The content of each file, by its path; null for a directory. */
export type DiskCopy = ReadonlyMap<string, Uint8Array | null>

/** Copies the current contents of the directory recursively, including unsynced data. */
export function copyOf(disk: Disk, directory: string): DiskCopy {
  const copy = new Map<string, Uint8Array | null>([[directory, null]])
  for (const { name, isDirectory } of disk.list(directory)) {
    const path = `${directory}/${name}`
    if (!isDirectory) copy.set(path, disk.readFile(path))
    else for (const [inner, content] of copyOf(disk, path)) copy.set(inner, content)
  }
  return copy
}

/** Restores the backup. None of its files may already exist on the disk. */
export function restore(disk: Disk, copy: DiskCopy): void {
  for (const [path, content] of copy) {
    if (content === null) {
      disk.makeDirectory(path)
      continue
    }
    const file = disk.open(path, { create: true })
    file.write(content, 0)
    file.close()
  }
}
