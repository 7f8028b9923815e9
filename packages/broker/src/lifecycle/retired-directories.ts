/** Removes the log directories of a broker that has retired (retirement.ts) and stopped. */
import type { Disk } from '@ottla/base/disk'
import { describesLogs, META_PROPERTIES_NAME } from '@ottla/storage'

/**
 * The bookkeeping that `partition/storage/log-directories.ts` lists, and the copy of the metadata. Anything else stays,
 * because it was preserved for the operator, as strays and damaged journals are, or was put there by the operator.
 */
const isBookkeeping = (name: string): boolean => describesLogs(name) || /^(\.lock|\.ottla_\w+)$/.test(name)

/** `meta.properties` goes last, so that after a crash the broker starts and retires again. Rejects with DiskError. */
export async function removeRetiredDirectories(paths: readonly string[], disk: Disk): Promise<void> {
  for (const path of paths) {
    const files = disk.list(path).filter(({ name, isDirectory }) => !isDirectory && isBookkeeping(name))
    for (const name of [...files.map(({ name }) => name), META_PROPERTIES_NAME]) disk.remove(`${path}/${name}`)
    if (disk.list(path).length === 0) await disk.removeTree(path)
  }
}
