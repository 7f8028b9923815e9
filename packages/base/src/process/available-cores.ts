/**
 * Reports how many CPU cores this process may use. Under `taskset` or a container's CPU quota, that is fewer than the
 * machine has.
 */
import { fs, os } from '../node-modules.ts'

/**
 * The files with a container's quota and its period, in cgroup v2 and v1. Node overlooks the quota in Docker on cgroup
 * v1.
 */
const QUOTA_FILES = [['cpu.max'], ['cpu/cpu.cfs_quota_us', 'cpu/cpu.cfs_period_us']]

export function availableCores(): number {
  const quota = coresOfQuota((name) => fs.readFileSync(`/sys/fs/cgroup/${name}`, 'utf8'))
  return Math.min(os.availableParallelism(), quota)
}

/** Returns the whole cores of the quota, but at least one, or Infinity if there is no quota. */
export function coresOfQuota(read: (name: string) => string): number {
  for (const names of QUOTA_FILES) {
    try {
      const [quotaUs = 0, periodUs = 0] = names.map(read).join(' ').split(/\s+/).map(Number)
      if (quotaUs > 0 && periodUs > 0) return Math.max(1, Math.floor(quotaUs / periodUs))
    } catch {
      // The system has the other version of cgroups, or none.
    }
  }
  return Number.POSITIVE_INFINITY
}
