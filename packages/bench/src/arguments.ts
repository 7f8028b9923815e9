/** Parses the benchmark's command line, applies defaults, and reports invalid arguments. */
import { parseArgs } from 'node:util'
import { PARTITIONS_PER_TOPIC } from './drill/shape.ts'

export interface BenchOptions {
  readonly action: 'measure' | (typeof ACTIONS)[number]
  readonly only: RegExp | null
  readonly without: RegExp | null
  readonly isQuick: boolean
  readonly rounds: number
  /** The rounds of the rows that are only points of the picture. */
  readonly pointRounds: number
  /** The bounds of a shared broker's first warm-up, and of each row's. */
  readonly warmUpRoundsMax: { readonly first: number; readonly row: number }
  /** The duration of the soak, or of a long run. */
  readonly minutes: number
  /** Whether the drill is a long run, instead of its events. */
  readonly isLongRun: boolean
  /** The sizes of the drill, in partitions. */
  readonly partitions: readonly number[]
  /** The path of the file of samples. */
  readonly samples: string
  /** The parent of the directory for the servers' data. */
  readonly data: string
}

/** An error in the command-line arguments, which results in exit code 2. */
export class UsageError extends Error {
  override readonly name = 'UsageError'
}

/** Unlike `/tmp`, which may be a tmpfs, this directory persists across reboots and is therefore on disk. */
const DIRECTORY = '/var/tmp'
const ACTIONS = ['list', 'install', 'soak', 'drill', 'draw', 'page', 'modules'] as const
const ROUNDS = 5
const MINUTES = 10
const PARTITIONS = '1000,10000'
const QUICK_PARTITIONS = '100'
const LONG_RUN_PARTITIONS = '400'
const WARM_UP_ROUNDS = 40
/** A row's warm-up has this share of the rounds of the first warm-up. */
const ROW_WARM_UP_SHARE = 1 / 4
const COUNT_MAX = 1000

export const USAGE = `Usage: npm run bench -- [OPTIONS] [--list | --install | --soak | --drill | --draw | --page | --modules]
  --only REGEX     the rows whose names match (default: those of results.md); with --page, the tables
  --without REGEX  leaves out the contenders whose names match, such as kafka
  --rounds N       how often each contender runs a row (default ${ROUNDS}; at most 3 for slow rows)
  --point-rounds N the same for the rates that are only points of the picture (default: as --rounds)
  --warm-up N      the most rounds of a broker's first warm-up (default ${WARM_UP_ROUNDS}); a row gets a quarter of them
  --minutes N      the duration of --soak (default ${MINUTES}); makes --drill a long run, by default with ${LONG_RUN_PARTITIONS} partitions
  --partitions N,N the sizes of --drill, each a multiple of ${PARTITIONS_PER_TOPIC} (default ${PARTITIONS})
  --quick          one round with small counts, which shows only that the rows work
  --samples FILE   where the samples are kept (default ${DIRECTORY}/ottla-bench.json)
  --data DIR       where the servers keep their data; its disk is measured (default ${DIRECTORY})
  --list           prints the names of the rows
  --install        builds and downloads what the rows need, and measures nothing
  --soak           runs a steady load beside retention, compaction and tiering, and lists the peaks of its latency
  --drill          kills and restarts the brokers of a large, busy cluster, and checks that no record is lost
  --draw           draws the samples as pictures, beside their file
  --page           writes the samples into the tables and pictures of results.md and the READMEs
  --modules        prints how much each module adds to a broker's startup, in ms and MB`

/** Throws UsageError if the arguments are invalid. */
export function parseBenchArguments(argv: readonly string[]): BenchOptions {
  const given = parseOptions(argv)
  const [action = 'measure', other] = ACTIONS.filter((name) => given[name])
  if (other !== undefined) throw new UsageError(`--${action} and --${other} exclude each other`)
  if (given.minutes !== undefined && action !== 'soak' && action !== 'drill')
    throw new UsageError('--minutes needs --soak or --drill')
  if (given.partitions !== undefined && action !== 'drill') throw new UsageError('--partitions needs --drill')
  const isQuick = given.quick ?? false
  const isLongRun = action === 'drill' && given.minutes !== undefined
  const sizes = isLongRun ? LONG_RUN_PARTITIONS : PARTITIONS
  const first = parseCount('warm-up', given['warm-up']) ?? (isQuick ? 1 : WARM_UP_ROUNDS)
  const rounds = parseCount('rounds', given.rounds) ?? (isQuick ? 1 : ROUNDS)
  return {
    action,
    only: parseRegExp('only', given.only),
    without: parseRegExp('without', given.without),
    isQuick,
    rounds,
    pointRounds: parseCount('point-rounds', given['point-rounds']) ?? rounds,
    warmUpRoundsMax: { first, row: isQuick ? 0 : Math.ceil(first * ROW_WARM_UP_SHARE) },
    minutes: parseCount('minutes', given.minutes) ?? MINUTES,
    isLongRun,
    partitions: parseSizes(given.partitions ?? (isQuick ? QUICK_PARTITIONS : sizes)),
    samples: given.samples ?? `${DIRECTORY}/ottla-bench${isQuick ? '-quick' : ''}.json`,
    data: given.data ?? DIRECTORY,
  }
}

function parseOptions(argv: readonly string[]) {
  const [text, flag] = [{ type: 'string' }, { type: 'boolean' }] as const
  const texts = { only: text, without: text, samples: text, data: text, partitions: text }
  const counts = { rounds: text, 'point-rounds': text, 'warm-up': text, minutes: text }
  const flags = {
    quick: flag,
    list: flag,
    install: flag,
    soak: flag,
    drill: flag,
    draw: flag,
    page: flag,
    modules: flag,
  }
  try {
    return parseArgs({ args: [...argv], options: { ...texts, ...counts, ...flags } }).values
  } catch (error) {
    throw new UsageError(error instanceof Error ? error.message : String(error), { cause: error })
  }
}

function parseRegExp(option: string, text: string | undefined): RegExp | null {
  try {
    return text === undefined ? null : new RegExp(text, 'i')
  } catch (error) {
    throw new UsageError(`--${option} "${text}" is not a regular expression`, { cause: error })
  }
}

function parseSizes(text: string): number[] {
  const sizes = text.split(',').map(Number)
  if (sizes.every((size) => size > 0 && size % PARTITIONS_PER_TOPIC === 0)) return sizes
  throw new UsageError(`--partitions "${text}" is not a list of positive multiples of ${PARTITIONS_PER_TOPIC}`)
}

function parseCount(option: string, text: string | undefined): number | null {
  if (text === undefined) return null
  const count = Number(text)
  if (Number.isInteger(count) && count >= 1 && count <= COUNT_MAX) return count
  throw new UsageError(`--${option} "${text}" is not a whole number from 1 to ${COUNT_MAX}`)
}
