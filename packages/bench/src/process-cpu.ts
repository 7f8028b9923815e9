/** Reads the CPU time of a process, exact to nanoseconds: the sum of the scheduler's account of each thread. Linux only. */
import type { Disk } from '@ottla/base/disk'

export function cpuSecondsOf(disk: Disk, pid: number): number {
  let nanoseconds = 0
  for (const { name } of disk.list(`/proc/${pid}/task`)) {
    const path = `/proc/${pid}/task/${name}/schedstat`
    // A thread may end during the read.
    if (disk.exists(path)) nanoseconds += Number(disk.readFile(path).toString().split(' ')[0])
  }
  return nanoseconds / 1e9
}
