/**
 * Lets the heap of a server process grow further between V8's full garbage collections. After each quiet moment, V8
 * shrinks a broker's heap to a few megabytes above its live size, and then collects it every few seconds. Each
 * collection delays requests by tens of milliseconds.
 *
 * Invariant: V8's defaults are overridden only while the growth of the main thread's heap fits into the spare memory, as
 * of the last check. So a large heap, and a process that is short of memory, are left to V8.
 *
 * The heap's sizes are fixed when Node starts, and starting it again would close inherited channels and repeat preloaded
 * modules. These two flags are plain numbers that V8 reads when it plans a collection, so they can change at run time.
 * That is not true of most others: lowering `--memory-reducer-gc-count` can abort the process.
 */
import type { Timer, Timers } from '../time/timers.ts'

/** This is also the most that V8 chooses by itself, so the flag never makes collections more frequent. */
const GROWTH_PERCENT = 300

/** The versions of Node that are known to have these flags. */
const NODE_VERSIONS = /^26\./
const FLAGS = [
  { name: 'heap-growing-percent', server: GROWTH_PERCENT, standard: 0 },
  // How long after a full collection V8 may shrink the heap of a thread that allocates little.
  { name: 'memory-reducer-delay-ms', server: 600_000, standard: 8000 },
]

/** A user who passes one of these flags to Node has sized the heap. */
const USER_FLAG = /--[a-z_-]*(space.size|heap.size|heap.growing|memory.reducer|optimize.for.size|lite.mode)/

/** V8 rejects a code cache that was written with other flags, so the cache of the startup must be written first. */
const FIRST_CHECK_MS = 3000
const CHECK_INTERVAL_MS = 1000

export interface HeapRuntime {
  /** Null on Deno and Bun. */
  readonly nodeVersion: string | null
  /** The flags of Node's command line and of NODE_OPTIONS. */
  readonly userFlags: string
  residentBytes(): number
  /** The objects of the old generation, including its garbage. */
  oldBytes(): number
  setFlag(flag: string): void
}

export interface HeapGrowthOptions {
  /** How much garbage the heap may hold in a process of this size. */
  readonly spareBytes: (residentBytes: number) => number
  readonly timers: Timers
  readonly runtime?: HeapRuntime
}

/** Affects all threads of the process, so only a program that owns its process may use it. */
export function manageHeapGrowth({ spareBytes, timers, runtime = nodeRuntime() }: HeapGrowthOptions): Disposable {
  let mode: 'standard' | 'server' = 'standard'
  let timer: Timer | null = null
  const check = (): void => {
    const growthBytes = (runtime.oldBytes() * GROWTH_PERCENT) / 100
    const next = growthBytes <= spareBytes(runtime.residentBytes()) ? 'server' : 'standard'
    if (next !== mode) for (const flag of FLAGS) runtime.setFlag(`--${flag.name}=${flag[next]}`)
    mode = next
    timer = timers.after(CHECK_INTERVAL_MS, check)
  }
  if (NODE_VERSIONS.test(runtime.nodeVersion ?? '') && !USER_FLAG.test(runtime.userFlags))
    timer = timers.after(FIRST_CHECK_MS, check)
  return { [Symbol.dispose]: () => timer?.cancel() }
}

function nodeRuntime(): HeapRuntime {
  const v8 = () => process.getBuiltinModule('node:v8')
  return {
    nodeVersion: 'bun' in process.versions || 'deno' in process.versions ? null : process.versions.node,
    userFlags: [...process.execArgv, process.env['NODE_OPTIONS']].join(' '),
    residentBytes() {
      try {
        return process.memoryUsage.rss()
      } catch {
        // Linux has the figure in a file, which a process without free descriptors cannot open.
        return Number.POSITIVE_INFINITY
      }
    },
    oldBytes: () =>
      v8()
        .getHeapSpaceStatistics()
        .reduce((sum, space) => sum + (space.space_name.startsWith('new_') ? 0 : space.space_used_size), 0),
    setFlag: (flag) => v8().setFlagsFromString(flag),
  }
}
