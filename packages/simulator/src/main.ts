/**
 * `npm run fuzz`. Exits with 1 if a run fails or a bug named by `--plant` or `--known` is not found, and with 2 for
 * invalid arguments.
 */
// biome-ignore-all lint/style/noRestrictedGlobals: The search for seeds runs outside the simulation.
// biome-ignore-all lint/style/noRestrictedImports: The search for seeds runs outside the simulation.
import { availableParallelism } from 'node:os'
import { systemRandom } from '@ottla/base'
import { REGRESSIONS_PATH } from '@ottla/base/testing/seeds.ts'
import { PLANTED_BUGS } from './planted/bugs.ts'
import { type Arguments, parseArguments, USAGE, UsageError } from './search/arguments.ts'
import type { Case } from './search/case.ts'
import { MODELS } from './search/coverage.ts'
import { fuzz } from './search/fuzz.ts'
import { hunt, knownTargets, plantedTargets, type Target } from './search/hunt.ts'
import { modelFiles } from './search/model-files.ts'
import { SCENARIOS } from './search/scenarios.ts'
import { Worker } from './search/worker.ts'

/**
 * The maximum first seed. It leaves headroom below fast-check's 32-bit limit, because a search increments the seed for
 * each run.
 */
const FIRST_SEED_MAX = 2 ** 30
/** The scenario that `--seed` runs by default. */
const MIXED = 'mixed'
const SCENARIO_NAMES = SCENARIOS.map(({ name }) => name)

try {
  process.exitCode = (await main(parseArguments(process.argv.slice(2)))) ? 0 : 1
} catch (error) {
  if (!(error instanceof UsageError)) throw error
  console.error(`fuzz: ${error.message}\nSee: npm run fuzz -- --help`)
  process.exitCode = 2
}

async function main(args: Arguments): Promise<boolean> {
  if (args.isHelp || args.isList) {
    console.log(args.isHelp ? USAGE : list())
    return true
  }
  const { faultsMs, without, seeds, minutes = seeds === undefined ? 1 : Infinity } = args
  const focuses = args.focus === undefined ? null : [...new Set(args.focus.flatMap(focusesOf))]
  const targets = [...chosen(args.plant, plantedTargets()), ...chosen(args.known, knownTargets())]
  const common = { ...(faultsMs !== undefined && { faultsMs }), ...(without !== undefined && { without }) }
  if (targets.length > 0 && focuses?.some((focus) => !SCENARIO_NAMES.includes(focus))) {
    throw new UsageError('--plant and --known need scenarios as --focus')
  }
  if (args.seed !== undefined) {
    const [focus = MIXED, ...others] = focuses ?? targets[0]?.focuses ?? []
    if (others.length > 0 || focus === MODELS) throw new UsageError('--seed needs one scenario or test file as --focus')
    if (targets.length > 1) throw new UsageError('--seed takes at most one planted bug or known fault')
    return await replay({ ...common, ...targets[0]?.common, focus, seed: args.seed })
  }
  const options = {
    common,
    from: args.from ?? systemRandom.below(FIRST_SEED_MAX),
    durationMs: minutes * 60_000,
    runsMax: seeds ?? Infinity,
    jobs: args.jobs ?? availableParallelism(),
    print: console.log,
  }
  if (targets.length > 0) return await hunt(targets, { ...options, focuses })
  return await fuzz({
    ...args,
    ...options,
    focuses: focuses ?? [...SCENARIO_NAMES, MODELS],
    regressionsPath: REGRESSIONS_PATH,
  })
}

function focusesOf(name: string): readonly string[] {
  if (name === 'simulator') return SCENARIO_NAMES
  if (name === MODELS || SCENARIO_NAMES.includes(name) || modelFiles().includes(name)) return [name]
  const known = [...SCENARIO_NAMES, 'simulator', MODELS].join(', ')
  throw new UsageError(`--focus "${name}" is none of ${known}, and no test file with seeds`)
}

function chosen(names: readonly string[] | undefined, all: readonly Target[]): readonly Target[] {
  if (names?.includes('all')) return all
  return (names ?? []).map((name) => {
    const target = all.find((one) => one.name === name)
    if (target === undefined) throw new UsageError(`"${name}" is not in the list; --list prints the names`)
    return target
  })
}

async function replay(one: Case): Promise<boolean> {
  using worker = new Worker(one.plant)
  const { transcript, features, anomalies } = await worker.run(one, { isReplay: true })
  for (const line of transcript) console.log(line)
  if (features.length > 0) console.log(`Features: ${features.join(', ')}`)
  console.log(anomalies.length === 0 ? 'No anomaly' : anomalies.map((anomaly) => `FAILED ${anomaly}`).join('\n'))
  return anomalies.length === 0
}

function list(): string {
  const section = (title: string, rows: readonly { name: string; summary: string }[]): string =>
    [title, ...rows.map(({ name, summary }) => `  ${name.padEnd(38)} ${summary}`)].join('\n')
  const models = { name: MODELS, summary: `${modelFiles().length} files with model and property tests` }
  return [
    section('Scenarios (--focus)', [...SCENARIOS, models]),
    section('Known faults (--known)', [...new Set(SCENARIOS.flatMap(({ knownFaults }) => knownFaults))]),
    section(
      'Planted bugs (--plant)',
      PLANTED_BUGS.map(({ name, what }) => ({ name, summary: what })),
    ),
  ].join('\n\n')
}
