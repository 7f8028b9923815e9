/**
 * The scenarios for the request versions that Kafka 4 has removed (KIP-896) and Ottla serves. Their oracle is Kafka
 * 3.9. Each scenario also runs in the first version that Kafka 4 has kept, which shows where Kafka itself has changed
 * since 3.9.
 */
import type { ProfileName } from './profiles.ts'
import type { Target } from './run.ts'
import type { Scenario } from './scenario.ts'
import { SCENARIOS, versionsOf } from './scenarios/index.ts'

export const OLD_KAFKA_VERSION = '3.9.1'

/** The other profiles need features or settings that Kafka 3.9 lacks. */
const PROFILES: readonly ProfileName[] = ['plain', 'groups', 'guarded', 'logins']

/** The last versions in Kafka 3.9 of the APIs that have later ones. */
const VERSIONS_MAX = {
  Produce: 11,
  ListOffsets: 9,
  Metadata: 12,
  OffsetCommit: 9,
  OffsetFetch: 9,
  DescribeGroups: 5,
  ApiVersions: 4,
  EndTxn: 4,
  TxnOffsetCommit: 4,
  WriteTxnMarkers: 1,
  DescribeLogDirs: 4,
  DeleteGroups: 2,
  ConsumerGroupHeartbeat: 0,
  ConsumerGroupDescribe: 0,
}

export const OLD_SCENARIOS: readonly Scenario[] = SCENARIOS.filter((scenario) => {
  const { api, profile = 'plain' } = scenario
  const [kept] = api.versions
  return api.servedVersions[0] < kept && versionsOf(scenario)[0] === kept && PROFILES.includes(profile)
})

export function removedVersions({ api }: Scenario): number[] {
  return Array.from({ length: api.versions[0] - api.servedVersions[0] }, (_, i) => api.servedVersions[0] + i)
}

export function withOldVersions(target: Target): Target {
  return { ...target, versionsMax: VERSIONS_MAX }
}
