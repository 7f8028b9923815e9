/** Parses the benchmark's command line, applies defaults, and reports invalid arguments. */
import { parseArgs } from 'node:util'
import { isPeer, PEERS } from './systems/all.ts'
import type { SystemName } from './systems/system-under-test.ts'

export interface BenchOptions {
  /**
   * How results.md is produced: `measure` runs the workloads, `render` only renders the saved samples, and `recorded` replaces only the
   * measurements of `recorded/`. Null for any other run.
   */
  readonly page: 'measure' | 'render' | 'recorded' | null
  /** The brokers to compare Ottla against. */
  readonly against: readonly SystemName[]
  /** Whether to do short runs without repetitions. A quick run also has fewer workloads, unless `only` selects them. */
  readonly quick: boolean
  /** Runs only the workloads with a matching name; null for all. */
  readonly only: RegExp | null
  readonly repeat: number
  /** The JSON output file for the samples, or null to write none. */
  readonly json: string | null
  /** The output file for the Markdown report, or null to use results.md. */
  readonly markdown: string | null
  /** The time budget in minutes, after which no further repetitions start. Null means no limit. */
  readonly minutes: number | null
  /** How much historical data a full run reads, in GB; null for the plan's default. */
  readonly historyGigabytes: number | null
  /** The directory for the brokers' data; null for the default. */
  readonly data: string | null
  /** Whether to print the workload names instead of running them. */
  readonly list: boolean
  /** Whether to print how much each module adds to a broker's startup instead of running workloads. */
  readonly modules: boolean
}

/** An error in the command-line arguments, which results in exit code 2. */
export class UsageError extends Error {
  override readonly name = 'UsageError'
}

export const USAGE = `Usage: npm run bench -- [--against NAMES] [--quick] [--only REGEX] [--repeat N] [--json FILE]
                        [--minutes N] [--data DIR] [--history-gb N] [--list] [--modules]
       npm run bench:page -- [--render | --recorded] [--markdown FILE] [the options above]
  --against NAMES  other brokers to measure as well, separated by commas: ${PEERS.join(', ')}
  --quick          fewer rows and short runs, once each; the results are not exact
  --only REGEX     runs only rows whose name matches (see --list)
  --repeat N       how often each row runs, alternating with the others (default 3)
  --json FILE      writes all samples to this file as they are measured
  --minutes N      begins no more rows after this time
  --data DIR       directory for the brokers' data; its disk is measured
  --history-gb N   how much history a full run reads (default 10)
  --list           prints the rows' names
  --modules        prints how much each module adds to a broker's start, in ms and MB
bench:page measures the rows of packages/bench/results.md and writes it. With --only, it replaces those rows in the saved samples.
  --render         measures nothing, and writes the page from the saved samples
  --recorded       measures nothing, and replaces only the page's tables of packages/bench/recorded
  --markdown FILE  writes the page to this file instead`

const REPEAT_DEFAULT = 3
/** The maximum amount of historical data to read, in GB. A larger amount would make the workload time out. */
const HISTORY_GIGABYTES_MAX = 30
/** The maximum number of repetitions. Further repetitions would not make the results more accurate. */
const REPEAT_MAX = 100

/** Parses the command-line arguments. Throws UsageError if they are invalid. */
export function parseBenchArguments(argv: readonly string[]): BenchOptions {
  const isPage = argv[0] === 'page'
  const {
    against,
    only,
    repeat,
    minutes,
    render,
    recorded,
    'history-gb': history,
    ...flags
  } = parseOptions(argv.slice(isPage ? 1 : 0))
  const { quick = false, json = null, markdown = null, data = null, list = false, modules = false } = flags
  if (!isPage && (render || recorded || markdown !== null))
    throw new UsageError('--render, --recorded and --markdown are options of bench:page')
  const unmeasured = recorded ? 'recorded' : 'render'
  const peers = against === undefined ? [] : parsePeers(against)
  return {
    page: isPage ? (render || recorded ? unmeasured : 'measure') : null,
    against: isPage ? [...new Set(['kafka' as const, ...peers])] : peers,
    minutes: minutes === undefined ? null : parseMinutes(minutes),
    quick,
    only: only === undefined ? null : parseRegExp(only),
    historyGigabytes: history === undefined ? null : parseHistory(history),
    repeat: repeat === undefined ? (quick ? 1 : REPEAT_DEFAULT) : parseRepeat(repeat),
    json,
    markdown,
    data,
    list,
    modules,
  }
}

function parseOptions(argv: readonly string[]) {
  try {
    const { values } = parseArgs({
      args: [...argv],
      options: {
        against: { type: 'string' },
        quick: { type: 'boolean' },
        only: { type: 'string' },
        repeat: { type: 'string' },
        json: { type: 'string' },
        markdown: { type: 'string' },
        render: { type: 'boolean' },
        recorded: { type: 'boolean' },
        minutes: { type: 'string' },
        data: { type: 'string' },
        'history-gb': { type: 'string' },
        list: { type: 'boolean' },
        modules: { type: 'boolean' },
      },
    })
    return values
  } catch (error) {
    throw new UsageError(error instanceof Error ? error.message : String(error), { cause: error })
  }
}

function parsePeers(text: string): SystemName[] {
  const names = [...new Set(text.split(',').map((name) => name.trim()))]
  for (const name of names) {
    if (!isPeer(name)) throw new UsageError(`--against "${name}" is not one of ${PEERS.join(', ')}`)
  }
  return names.filter(isPeer)
}

function parseRegExp(text: string): RegExp {
  try {
    return new RegExp(text)
  } catch (error) {
    throw new UsageError(`--only "${text}" is not a regular expression`, { cause: error })
  }
}

function parseHistory(text: string): number {
  const gigabytes = Number(text)
  if (gigabytes > 0 && gigabytes <= HISTORY_GIGABYTES_MAX) return gigabytes
  throw new UsageError(`--history-gb "${text}" is not a positive number and up to ${HISTORY_GIGABYTES_MAX}`)
}

function parseMinutes(text: string): number {
  if (Number(text) > 0) return Number(text)
  throw new UsageError(`--minutes "${text}" is not a positive number`)
}

function parseRepeat(text: string): number {
  const repeat = Number(text)
  if (Number.isInteger(repeat) && repeat >= 1 && repeat <= REPEAT_MAX) return repeat
  throw new UsageError(`--repeat "${text}" is not a whole number from 1 to ${REPEAT_MAX}`)
}
