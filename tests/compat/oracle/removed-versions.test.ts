import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { differences } from './compare.ts'
import { Ottla } from './ottla.ts'
import { Recording } from './recording.ts'
import { OLD_KAFKA_VERSION, OLD_SCENARIOS, removedVersions, withOldVersions } from './removed-versions.ts'
import { runScenario } from './run.ts'
import type { Scenario } from './scenario.ts'

/**
 * The intended differences, which packages/broker/differences.md explains under "Versions that Kafka 4 has
 * removed".
 */
const INTENDED: readonly RegExp[] = [
  /^Offset(Commit|Fetch) v0 /,
  /^ListOffsets v0 .*oldStyleOffsets: Kafka \[\], Ottla \[\d+\]$/,
  /^DescribeConfigs v0 .*isDefault: Kafka false, Ottla true$/,
]

/** Postpones the first retention check, which would delete the scenarios' years-old records. */
const NO_RETENTION = { 'log.initial.task.delay.ms': '3600000' }

for (const [profile, scenarios] of Map.groupBy(OLD_SCENARIOS, ({ profile = 'plain' }) => profile)) {
  describe(`the removed versions respond like Apache Kafka ${OLD_KAFKA_VERSION}, in the profile ${profile}`, () => {
    let broker: Ottla
    before(async () => {
      broker = await Ottla.start(profile, NO_RETENTION)
    })
    after(() => broker[Symbol.asyncDispose]())

    for (const scenario of scenarios) {
      test(`${scenario.api.name}: ${scenario.name}`, async () => {
        const found = []
        for (const version of removedVersions(scenario)) found.push(...(await differencesAt(scenario, version, broker)))
        // oracle.test.ts compares the kept version with the current Kafka, so its differences from Kafka 3.9 are
        // explained.
        const kept = await differencesAt(scenario, scenario.api.versions[0], broker)
        const unexplained = found.filter(({ path, line }) => {
          return !kept.some((one) => one.path === path) && !INTENDED.some((pattern) => pattern.test(line))
        })
        assert.deepEqual(
          unexplained.map(({ line }) => line),
          [],
        )
      })
    }
  })
}

async function differencesAt(scenario: Scenario, version: number, broker: Ottla) {
  const kafka = Recording.of(scenario.api, OLD_KAFKA_VERSION).outcomes(scenario, version)
  assert.ok(kafka, `Version ${version} was not recorded: run "npm run record -- oracle-removed"`)
  const ottla = JSON.parse(JSON.stringify(await runScenario(scenario, version, withOldVersions(broker.target))))
  return differences(kafka, ottla).map(({ path, kafka, ottla }) => {
    const values = `Kafka ${JSON.stringify(kafka)}, Ottla ${JSON.stringify(ottla)}`
    return { path, line: `${scenario.api.name} v${version} ${path}: ${values}` }
  })
}
