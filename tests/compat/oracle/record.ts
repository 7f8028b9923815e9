/**
 * Re-records Apache Kafka's responses: `npm run record -- oracle [--new] [API …]`. Without names, records the
 * scenarios of all APIs; with --new, only those without a recording from this Kafka version. Needs Java and, the first
 * time, Maven; see kafka.ts.
 */
import type { AnyApi } from '@ottla/protocol'
import { KAFKA_VERSION } from '../../support/apache-kafka.ts'
import { Kafka } from './kafka.ts'
import { PROFILE_NAMES, type ProfileName } from './profiles.ts'
import { type Recorded, Recording, writeRecording } from './recording.ts'
import { runScenario, type Target } from './run.ts'
import type { Scenario } from './scenario.ts'
import { SCENARIOS, versionsOf } from './scenarios/index.ts'

const NEW_ONLY = '--new'

async function main(args: readonly string[]): Promise<void> {
  const wanted = args.filter((arg) => arg !== NEW_ONLY)
  const apis = new Set(SCENARIOS.map(({ api }) => api).filter((api) => isWanted(api, wanted)))
  const scenarios = SCENARIOS.filter(({ api }) => apis.has(api))
  const recorded = args.includes(NEW_ONLY) ? scenarios.flatMap(alreadyRecorded) : []
  const known = new Set(recorded.map(({ scenario }) => scenario))
  const missing = scenarios.filter((scenario) => !known.has(scenario))
  for (const profile of PROFILE_NAMES) {
    const ofProfile = missing.filter((scenario) => (scenario.profile ?? 'plain') === profile)
    if (ofProfile.length === 0) continue
    recorded.push(...(await recordProfile(profile, ofProfile)))
    // Save after each profile, so that --new can resume if a later profile fails.
    for (const api of apis) writeInOrder(api, recorded)
  }
}

/** Writes the outcomes in scenario order, although each profile is recorded separately. */
function writeInOrder(api: AnyApi, recorded: readonly Recorded[]): void {
  const ofApi = recorded.filter(({ scenario }) => scenario.api === api)
  writeRecording(
    api,
    ofApi.toSorted((a, b) => SCENARIOS.indexOf(a.scenario) - SCENARIOS.indexOf(b.scenario)),
  )
}

/**
 * A scenario is treated as recorded only if all of its versions are recorded. A scenario that failed has no outcomes.
 */
function alreadyRecorded(scenario: Scenario): Recorded[] {
  const recording = Recording.of(scenario.api)
  if (recording.kafkaVersion !== KAFKA_VERSION) return []
  const recorded = versionsOf(scenario).map((version) => ({
    scenario,
    version,
    outcomes: recording.outcomes(scenario, version),
  }))
  return recorded.every((one): one is Recorded => (one.outcomes?.length ?? 0) > 0) ? recorded : []
}

function isWanted({ name, key }: AnyApi, wanted: readonly string[]): boolean {
  return wanted.length === 0 || wanted.includes(name) || wanted.includes(String(key))
}

async function recordProfile(profile: ProfileName, scenarios: readonly Scenario[]): Promise<Recorded[]> {
  await using kafka = await Kafka.start(profile)
  const recorded: Recorded[] = []
  for (const scenario of scenarios) {
    const versions = versionsOf(scenario)
    const startMs = performance.now()
    for (const version of versions) recorded.push(await recordOne(scenario, version, kafka.target))
    const seconds = ((performance.now() - startMs) / 1000).toFixed(1)
    console.log(`${profile}: ${scenario.api.name}: ${scenario.name}: ${versions.length} versions in ${seconds} s`)
  }
  return recorded
}

/** If one scenario fails, the others are still recorded. */
async function recordOne(scenario: Scenario, version: number, target: Target): Promise<Recorded> {
  try {
    return { scenario, version, outcomes: await runScenario(scenario, version, target) }
  } catch (error) {
    console.error(`${scenario.api.name}: ${scenario.name}: version ${version} failed`, error)
    process.exitCode = 1
    return { scenario, version, outcomes: [] }
  }
}

await main(process.argv.slice(2))
