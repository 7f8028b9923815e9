/**
 * The file of samples. Each run adds its rows to it, in place of their earlier samples, and the pages are rendered from
 * it.
 */
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { UsageError } from './arguments.ts'
import type { DrillRun } from './drill/drill.ts'
import type { Machine } from './machine.ts'
import type { Entry } from './row.ts'
import type { Soak } from './soak/soak.ts'
import type { Warmed } from './warm-up.ts'

export interface Results {
  readonly machine: Machine
  /** Whether the counts were those of `--quick`. */
  readonly isQuick: boolean
  /** The version and runtime of each server. */
  readonly versions: Record<string, string>
  /** The first warm-up of each broker that several rows share. */
  readonly warmUps: Record<string, Warmed>
  readonly rows: Record<string, readonly Entry[]>
  soak?: Soak
  /** The latest run of the drill for each system and size. */
  drills?: readonly DrillRun[]
}

type Setup = Pick<Results, 'machine' | 'isQuick'>

/** Throws UsageError. */
export function readResults(path: string): Results {
  try {
    return JSON.parse(readFileSync(path, 'utf8')) as Results
  } catch (error) {
    throw new UsageError(`Cannot read the samples in "${path}": ${(error as Error).message}`, { cause: error })
  }
}

/**
 * Returns the results to which a run adds. Throws UsageError if they have another setup, because a page describes one
 * machine.
 */
export function continueResults(path: string, setup: Setup): Results {
  if (!existsSync(path)) return { ...setup, versions: {}, warmUps: {}, rows: {} }
  const saved = readResults(path)
  if (setupText(saved) === setupText(setup)) return saved
  throw new UsageError(
    `The samples in "${path}" are from "${setupText(saved)}", not "${setupText(setup)}". Choose another file with --samples`,
  )
}

export function writeResults(path: string, results: Results): void {
  writeFileSync(`${path}.partial`, `${JSON.stringify(results, null, 1)}\n`)
  renameSync(`${path}.partial`, path)
}

function setupText({ machine, isQuick }: Setup): string {
  return `${machine.cpu}, ${machine.cores} cores, ${machine.fileSystem}${isQuick ? ', --quick' : ''}`
}
