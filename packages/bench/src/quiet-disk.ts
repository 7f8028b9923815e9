/**
 * Waits until a disk has recovered from earlier work, before a round that measures latency.
 *
 * Deleting the previous round's topic frees blocks and memory. A virtual machine returns both to its host seconds
 * later, and its disk may stall meanwhile: 600 MB of freed memory have stalled a plain fsync for 120 ms. That
 * would count against the next round, and only against a broker that waits for the disk.
 */
import { open } from 'node:fs/promises'
import { setTimeout } from 'node:timers/promises'
import { systemClock } from '@ottla/base/time'

/** Longer than the two seconds for which Linux collects free pages before it reports them. */
const QUIET_MS = 2500
/** An fsync is a stall if it takes this much longer than the quickest one. */
const STALL_MS = 5
const PROBE_INTERVAL_MS = 5
/** A disk that always stalls is measured as it is. */
const WAIT_MS_MAX = 15_000

/**
 * Resolves once `probe`, which returns the duration of one fsync, has met no stall for a while. Returns false if it
 * gave up.
 */
export async function awaitQuiet(probe: () => Promise<number>, nowMs: () => number): Promise<boolean> {
  const startMs = nowMs()
  let quietSinceMs = startMs
  let quickestMs = Number.POSITIVE_INFINITY
  while (nowMs() - quietSinceMs < QUIET_MS) {
    if (nowMs() - startMs >= WAIT_MS_MAX) return false
    const ms = await probe()
    quickestMs = Math.min(quickestMs, ms)
    if (ms > quickestMs + STALL_MS) quietSinceMs = nowMs()
  }
  return true
}

/** Probes the disk by overwriting the file at `path`. */
export async function awaitQuietDisk(path: string): Promise<void> {
  await using file = await open(path, 'w')
  const nowMs = (): number => systemClock.monotonicMs()
  const probe = async (): Promise<number> => {
    await setTimeout(PROBE_INTERVAL_MS)
    const startMs = nowMs()
    await file.write('probe', 0)
    await file.datasync()
    return nowMs() - startMs
  }
  if (!(await awaitQuiet(probe, nowMs))) process.stderr.write(`The disk still stalls after ${WAIT_MS_MAX / 1000} s\n`)
}
