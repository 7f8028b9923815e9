import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { after, before, describe, test } from 'node:test'
import { getOrInsert } from '@ottla/base'
import type { AnyApi } from '@ottla/protocol'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'
import { KAFKA_VERSION } from '../../support/apache-kafka.ts'
import { differences } from './compare.ts'
import { staleWaits, uncoveredIds, unknownIds } from './coverage.ts'
import { INTENDED_DIFFERENCES, type IntendedDifference, intendedFor } from './intended-differences.ts'
import { permissionsOf } from './kafka-acls.ts'
import { Ottla } from './ottla.ts'
import { PROFILE_NAMES, type ProfileName } from './profiles.ts'
import { Recording } from './recording.ts'
import { runScenario } from './run.ts'
import type { Scenario } from './scenario.ts'
import { appliesToTokens } from './scenarios/38-delegation-tokens.ts'
import { SCENARIOS, versionsOf } from './scenarios/index.ts'
import { isInTable } from './scenarios/rights.ts'
import { type ServedVersions, servedByBoth, versionsTested } from './version-coverage.ts'

const DIFFERENCES = ['docs/reference/protocol-differences.md', 'packages/broker/differences.md']
const HANDLERS = new URL('../../../packages/broker/src/handlers/', import.meta.url)
/**
 * This case cannot be tested on a single broker, because Kafka would unregister the broker that handles the request.
 */
const UNTESTABLE = ['UnregisterBroker v0 well']
/** The limit on rules without a scenario. This limit must never be raised. */
const UNCOVERED_MAX = 32
/** The maximum number of differences shown per scenario, to keep failures readable. */
const SHOWN_MAX = 12

/** Postpones the first retention check (30 s after startup), which would delete the scenarios' years-old records. */
const NO_RETENTION = { 'log.initial.task.delay.ms': '3600000' }

const observed = new Set<IntendedDifference>()

for (const [api, scenarios] of Map.groupBy(SCENARIOS, ({ api }) => api)) {
  describe(`${api.name} responds like Apache Kafka ${KAFKA_VERSION}`, () => {
    const brokers = new Map<ProfileName, Ottla>()
    const recording = Recording.of(api)
    before(async () => {
      // Skip the override for DescribeConfigs, because the setting would appear in its responses.
      const settings = api === DescribeConfigs ? {} : NO_RETENTION
      const profiles = new Set(scenarios.map(({ profile = 'plain' }) => profile))
      profiles.delete('crowded')
      for (const name of PROFILE_NAMES) if (profiles.has(name)) brokers.set(name, await Ottla.start(name, settings))
    })
    after(async () => {
      for (const broker of brokers.values()) await broker[Symbol.asyncDispose]()
    })

    test('the recording was made with the pinned Kafka version', () =>
      assert.equal(recording.kafkaVersion, KAFKA_VERSION))

    for (const [turn, scenario] of scenarios.entries()) {
      test(scenario.name, async () => {
        // A shared broker may still count the previous scenario's connections towards the limits.
        await using own = scenario.profile === 'crowded' ? await Ottla.start('crowded') : null
        const broker = own ?? brokers.get(scenario.profile ?? 'plain')!
        const found = await unexplained(scenario, { recording, broker, turn })
        assert.deepEqual(found.slice(0, SHOWN_MAX), [], `${found.length} differences`)
      })
    }
  })
}

describe('consistency of the Kafka comparison scenarios', () => {
  test('scenario names are unique', () => {
    const names = SCENARIOS.map(({ api, name }) => `${api.name}: ${name}`)
    assert.equal(new Set(names).size, names.length)
  })

  test('scenarios refer only to rules that exist in rules.json', () => assert.deepEqual(unknownIds(), []))

  test('the number of protocol rules without a test scenario stays within the limit', () => {
    assert.ok(uncoveredIds().length <= UNCOVERED_MAX, `${uncoveredIds().length} rules are not covered`)
  })

  test('waits-for.ts lists only protocol rules that no scenario covers', () => assert.deepEqual(staleWaits(), []))

  test('each version of each API is tested with a valid and an invalid request', async () => {
    const missing: string[] = []
    for (const { api, versions } of await apisOfBoth()) {
      const scenarios = SCENARIOS.filter((scenario) => scenario.api === api)
      const recording = Recording.of(api)
      const tested = versionsTested(api, scenarios, (scenario, version) => recording.outcomes(scenario, version))
      for (const [how, seen] of Object.entries(tested) as [string, ReadonlySet<number>][]) {
        missing.push(
          ...versions.filter((version) => !seen.has(version)).map((version) => `${api.name} v${version} ${how}`),
        )
      }
    }
    assert.deepEqual(missing, UNTESTABLE)
  })

  test('every permission that Kafka requires has a denial scenario, for each API that both brokers support', async () => {
    const missing = (await apisOfBoth()).flatMap(({ api }) => {
      const permissions = permissionsOf(api.name)?.filter((right) => !isDeniedOnce(api, right)) ?? [
        'is not in kafka-acls.ts',
      ]
      return permissions.map((right) => `${api.name}: ${right}`)
    })
    assert.deepEqual(missing, [])
  })

  test('no handler requires a permission that Kafka does not require', () => {
    const others: string[] = []
    for (const file of readdirSync(HANDLERS)) {
      const [, key] = /^(\d\d)-[a-z-]+\.ts$/.exec(file) ?? []
      const api = SCENARIOS.find((scenario) => scenario.api.key === Number(key))?.api
      if (key === undefined || api === undefined) continue
      const checks = readFileSync(new URL(file, HANDLERS), 'utf8').matchAll(/\bauthorize\w*\('(\w+)', '(\w+)'/g)
      for (const [, operation, type] of checks) {
        if (!permissionsOf(api.name)?.includes(`${operation} on ${type}`))
          others.push(`${file}: ${operation} on ${type}`)
      }
    }
    assert.deepEqual(others, [])
  })

  test('each intended difference is explained on one of the pages of differences', () => {
    const pages = DIFFERENCES.map((page) => readFileSync(new URL(`../../../${page}`, import.meta.url), 'utf8'))
    const headings = [...pages.join('').matchAll(/^### (.*)$/gm)].map(([, title]) => title)
    const reasons = new Set(INTENDED_DIFFERENCES.map(({ reason }) => reason))
    assert.deepEqual(
      [...reasons].filter((reason) => !headings.includes(reason)),
      [],
    )
  })

  test('each documented difference from Apache Kafka still occurs', () => {
    assert.deepEqual(
      INTENDED_DIFFERENCES.filter((intended) => !observed.has(intended) && intended.isOptional !== true),
      [],
    )
  })
})

function isDeniedOnce({ key }: AnyApi, right: string): boolean {
  const [operation, type] = right.split(' on ')
  return isInTable(key, operation!, type!) || appliesToTokens(key, operation!, type!)
}

/** Returns the API versions that both brokers support, including those that only some settings enable. */
async function apisOfBoth(): Promise<ServedVersions[]> {
  const scenario = SCENARIOS.find(({ api, profile }) => api === ApiVersions && profile === 'strict')!
  const version = ApiVersions.versions[1]
  await using ottla = await Ottla.start('strict')
  const [ours] = await runScenario(scenario, version, ottla.target)
  const [theirs] = Recording.of(ApiVersions).outcomes(scenario, version) ?? []
  return servedByBoth(theirs as never, ours as never)
}

/** The differences that are not intended, one line for each, with the versions in which they occur. */
async function unexplained(
  scenario: Scenario,
  { recording, broker, turn }: { recording: Recording; broker: Ottla; turn: number },
): Promise<string[]> {
  const missing = versionsOf(scenario).filter((version) => recording.outcomes(scenario, version) === undefined)
  assert.deepEqual(
    missing,
    [],
    `These versions were not recorded: run tests/compat/oracle/record.ts ${scenario.api.name}`,
  )
  const versions = new Map<string, number[]>()
  for (const version of chosenVersions(scenario, recording, turn)) {
    const kafka = recording.outcomes(scenario, version)!
    const ottla = asRecorded(await runScenario(scenario, version, broker.target))
    for (const difference of differences(kafka, ottla)) {
      const intended = intendedFor({ api: nameOf(scenario.api), scenario: scenario.name }, difference)
      if (intended) observed.add(intended)
      else getOrInsert(versions, lineOf(difference), () => []).push(version)
    }
  }
  return [...versions].map(([line, seen]) => `v${seen.join(',')} ${line}`)
}

const nameOf = ({ name }: AnyApi): string => name

/** Returns the value after a JSON round trip, which among other things drops undefined fields. */
function asRecorded(outcomes: readonly unknown[]): readonly unknown[] {
  return JSON.parse(JSON.stringify(outcomes)) as readonly unknown[]
}

function lineOf({ path, kafka, ottla }: { path: string; kafka: unknown; ottla: unknown }): string {
  return `${path}: Kafka ${JSON.stringify(kafka)}, Ottla ${JSON.stringify(ottla)}`
}

/**
 * Chooses the versions in which Ottla is tested; Kafka's responses were recorded in all versions. The chosen versions
 * are the first and last version, and each version in which Kafka's response changes. The remaining versions are
 * distributed round-robin over the scenarios of an API. `turn` is the scenario's index among those scenarios.
 */
function chosenVersions(scenario: Scenario, recording: Recording, turn: number): number[] {
  const versions = versionsOf(scenario)
  // In a recording, versions with equal responses share one outcome object.
  const outcomes = versions.map((version) => recording.outcomes(scenario, version))
  const chosen = versions.filter((_, i) => outcomes[i] !== outcomes[i - 1] || i === versions.length - 1)
  const others = versions.filter((version) => !chosen.includes(version))
  return others.length === 0 ? chosen : [...chosen, others[turn % others.length]!]
}
