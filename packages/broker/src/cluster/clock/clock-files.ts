/**
 * Stores a broker's times in two JSON files of a log directory. Each is replaced atomically. If a write fails or is
 * lost, the next start finds less witnessed time, which can only delay deletion.
 *
 * - `.ottla_uptime` is [[FROM,TO],…,STEP,…]: the witnessed periods, and then the steps back.
 * - `.ottla_clock` is {"timeMs":N} with a recent trusted time, or {"jumpMs":N,"lastedMs":N,"timeMs":N}, which adds the
 *   time according to a jump, and the running time for which that has lasted. A start continues from these values, as
 *   if the machine had been suspended.
 *
 * Release 2.0 writes only the second file, and has deleted by its time. This one writes it last, so a time after the
 * last period is that of 2.0, and counts as witnessed.
 */
import { type Disk, DiskError, type SyncQueue } from '@ottla/base/disk'
import type { Witness } from './witnessed-time.ts'

const CLOCK_NAME = '.ottla_clock'
const UPTIME_NAME = '.ottla_uptime'

export interface StoredTimes extends Witness {
  readonly timeMs: number
  readonly wait: { readonly jumpMs: number; readonly lastedMs: number } | null
}

/**
 * Returns null if the directory has no stored time. A file that cannot be read yields the time 0, which confirms no
 * clock, or no period.
 */
export function readTimes(disk: Pick<Disk, 'exists' | 'readFile'>, directory: string): StoredTimes | null {
  const [clock = null, uptime = null] = [CLOCK_NAME, UPTIME_NAME].map((name) => {
    try {
      return disk.exists(`${directory}/${name}`) ? disk.readFile(`${directory}/${name}`).toString() : null
    } catch (error) {
      rethrowUnlessDiskError(error)
      return ''
    }
  })
  if (clock === null && uptime === null) return null
  const timeMs = Number(/"timeMs":(\d{1,15})\}/.exec(clock ?? '')?.[1] ?? 0)
  const wait = /"jumpMs":(\d{1,15}),"lastedMs":(\d{1,7}),/.exec(clock ?? '')
  const { witnessed: spans, stepsBackMs } = witnessIn(uptime ?? '[[0,0]]')
  return {
    timeMs,
    stepsBackMs,
    wait: wait && { jumpMs: Number(wait[1]), lastedMs: Number(wait[2]) },
    witnessed: spans.map((span) => (span === spans.at(-1) ? { ...span, toMs: Math.max(span.toMs, timeMs) } : span)),
  }
}

/** Ignores a disk error, because the checkpoints report a directory that cannot be written. */
export async function writeTimes(
  syncs: Pick<SyncQueue, 'replaceFile'>,
  { directory, timeMs, wait, witnessed, stepsBackMs }: StoredTimes & { readonly directory: string },
): Promise<void> {
  const write = (name: string, value: unknown) =>
    syncs.replaceFile(`${directory}/${name}`, Buffer.from(JSON.stringify(value)))
  const pairs = witnessed.map(({ fromMs, toMs }) => [fromMs, toMs])
  try {
    await write(UPTIME_NAME, [...pairs, ...stepsBackMs])
    await write(CLOCK_NAME, { ...wait, timeMs })
  } catch (error) {
    rethrowUnlessDiskError(error)
  }
}

/** Returns no period unless the text is complete, and its times ascend. */
function witnessIn(text: string): Witness {
  const pairs = Array.from(text.matchAll(/\[(\d{1,15}),(\d{1,15})\]/g), ([, from, to]) => [Number(from), Number(to)])
  const ascends = pairs.flat().every((timeMs, at, all) => at === 0 || all[at - 1]! <= timeMs)
  const stepsBackMs = (text.slice(text.lastIndexOf(']', text.length - 2)).match(/\d{1,15}/g) ?? []).map(Number)
  if (!ascends || JSON.stringify([...pairs, ...stepsBackMs]) !== text) return { witnessed: [], stepsBackMs: [] }
  return { witnessed: pairs.map(([from, to]) => ({ fromMs: from!, toMs: to! })), stepsBackMs }
}

function rethrowUnlessDiskError(error: unknown): void {
  if (!(error instanceof DiskError)) throw error
}
