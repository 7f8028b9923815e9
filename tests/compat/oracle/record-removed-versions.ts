/**
 * Records the responses of Kafka 3.9 for removed-versions.test.ts: `npm run record -- oracle-removed [API …]`.
 */
import { mavenJars } from '../../support/apache-kafka.ts'
import { Kafka } from './kafka.ts'
import { type Recorded, writeRecording } from './recording.ts'
import { OLD_KAFKA_VERSION, OLD_SCENARIOS, removedVersions, withOldVersions } from './removed-versions.ts'
import { runScenario } from './run.ts'
import { warmUp } from './warm-up.ts'

const jars = await mavenJars(OLD_KAFKA_VERSION)
const names = process.argv.slice(2)
const wanted = OLD_SCENARIOS.filter(({ api }) => names.length === 0 || names.includes(api.name))
const recorded: Recorded[] = []
for (const [profile, scenarios] of Map.groupBy(wanted, ({ profile = 'plain' }) => profile)) {
  await using kafka = await Kafka.start(profile, { jars, warmUp: (target) => warmUp(withOldVersions(target), profile) })
  for (const scenario of scenarios) {
    for (const version of [...removedVersions(scenario), scenario.api.versions[0]]) {
      try {
        recorded.push({
          scenario,
          version,
          outcomes: await runScenario(scenario, version, withOldVersions(kafka.target)),
        })
      } catch (error) {
        console.error(`${scenario.api.name}: ${scenario.name}: version ${version} failed`, error)
        process.exitCode = 1
      }
    }
    console.log(`${profile}: ${scenario.api.name}: ${scenario.name}`)
  }
}
for (const [api, ofApi] of Map.groupBy(recorded, ({ scenario }) => scenario.api))
  writeRecording(api, ofApi, OLD_KAFKA_VERSION)
