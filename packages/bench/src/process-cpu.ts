/** Reads the CPU time of a process with nanosecond precision, by summing the scheduler statistics of its threads. Linux only. */
import type { Disk } from '@ottla/base/disk'

export function cpuSecondsOf(disk: Disk, pid: number): number {
  let nanoseconds = 0
  for (const { name } of disk.list(`/proc/${pid}/task`)) {
    const path = `/proc/${pid}/task/${name}/schedstat`
    // Skip threads that have exited since the directory was listed.
    if (disk.exists(path)) nanoseconds += Number(disk.readFile(path).toString().split(' ')[0])
  }
  return nanoseconds / 1e9
}
