/**
 * Determines whether each version of an API was tested with both a valid and an invalid request, based on Apache
 * Kafka's responses. A response without an error means a valid request. An error or a closed connection means an
 * invalid request.
 */
import type { AnyApi } from '@ottla/protocol'
import { everyApi } from '@ottla/protocol/testing/every-api.ts'
import { CLOSED } from './run.ts'
import type { Scenario } from './scenario.ts'
import { versionsOf } from './scenarios/index.ts'

interface Advertised {
  readonly apiKeys: readonly { readonly apiKey: number; readonly minVersion: number; readonly maxVersion: number }[]
}

/** The APIs in both brokers' ApiVersions responses, with the versions that both brokers serve. */
export function servedByBoth(left: Advertised, right: Advertised): ServedVersions[] {
  const ranges = new Map(right.apiKeys.map((range) => [range.apiKey, range]))
  const served: ServedVersions[] = []
  for (const { apiKey, minVersion, maxVersion } of left.apiKeys) {
    const other = ranges.get(apiKey)
    const api = everyApi.get(apiKey)
    if (other === undefined || api === undefined) continue
    // ApiVersions advertises old Produce versions that no broker serves.
    const from = Math.max(minVersion, other.minVersion, api.versions[0])
    const to = Math.min(maxVersion, other.maxVersion)
    served.push({ api, versions: Array.from({ length: to - from + 1 }, (_, i) => from + i) })
  }
  return served
}

export interface ServedVersions {
  readonly api: AnyApi
  readonly versions: readonly number[]
}

export interface VersionsTested {
  readonly well: ReadonlySet<number>
  readonly badly: ReadonlySet<number>
}

type OutcomesOf = (scenario: Scenario, version: number) => readonly unknown[] | undefined

/** Computes the version coverage of one API's scenarios. */
export function versionsTested(api: AnyApi, scenarios: readonly Scenario[], outcomesOf: OutcomesOf): VersionsTested {
  const well = new Set<number>()
  const badly = new Set<number>()
  for (const scenario of scenarios) {
    for (const version of versionsOf(scenario)) {
      const outcomes = ownOutcomes(api, scenario, outcomesOf(scenario, version) ?? [])
      if (outcomes.some(isResponse)) well.add(version)
      if (outcomes.some(isRejection)) badly.add(version)
    }
  }
  return { well, badly }
}

/**
 * Returns the outcomes of the steps for the scenario's API, including raw steps. Setup and verification steps are
 * excluded.
 */
function ownOutcomes(api: AnyApi, { steps }: Scenario, outcomes: readonly unknown[]): unknown[] {
  return outcomes.flatMap((outcome, i) => {
    const step = steps[i]!
    if (step.kind === 'requestObject') return step.api === api && step.options.version === undefined ? [outcome] : []
    const replies = step.options.replies ?? []
    return replies.some((form) => form.api === api && form.version === undefined) ? (outcome as unknown[]) : []
  })
}

function isResponse(outcome: unknown): boolean {
  return typeof outcome === 'object' && !hasError(outcome)
}

function isRejection(outcome: unknown): boolean {
  return outcome === CLOSED || hasError(outcome)
}

function hasError(value: unknown): boolean {
  if (value === null || typeof value !== 'object') return false
  return Object.entries(value).some(([name, inner]) => {
    return typeof inner === 'string' ? /errorCode$/i.test(name) && inner !== 'NONE' : hasError(inner)
  })
}
