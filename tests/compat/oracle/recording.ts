/**
 * Reads and writes `recorded/`, the responses of Apache Kafka. Each API has a file. The first line contains Kafka's
 * version. Each further line contains one scenario, with the versions that had identical responses:
 * `{"scenario":"…","versions":[3,4],"outcomes":[…]}`. Each step has an outcome.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { getOrInsert } from '@ottla/base'
import type { AnyApi } from '@ottla/protocol'
import { KAFKA_VERSION } from '../../support/apache-kafka.ts'
import type { Scenario } from './scenario.ts'

const DIRECTORY = new URL('recorded/', import.meta.url)

interface Line {
  readonly scenario: string
  readonly versions: readonly number[]
  readonly outcomes: readonly unknown[]
}

/** Kafka's responses by scenario and version. */
export class Recording {
  readonly kafkaVersion: string
  readonly #outcomes = new Map<string, readonly unknown[]>()

  /** Loads the recorded responses of an API. The result is empty if none were recorded. */
  static of(api: AnyApi, kafka = KAFKA_VERSION): Recording {
    const path = pathOf(api, kafka)
    return new Recording(existsSync(path) ? readFileSync(path, 'utf8').trimEnd().split('\n') : [])
  }

  private constructor([head, ...lines]: readonly string[]) {
    this.kafkaVersion = head === undefined ? '' : (JSON.parse(head) as { kafka: string }).kafka
    for (const line of lines) {
      const { scenario, versions, outcomes } = JSON.parse(line) as Line
      for (const version of versions) this.#outcomes.set(`${scenario} v${version}`, outcomes)
    }
  }

  outcomes(scenario: Scenario, version: number): readonly unknown[] | undefined {
    return this.#outcomes.get(`${scenario.name} v${version}`)
  }
}

export interface Recorded {
  readonly scenario: Scenario
  readonly version: number
  readonly outcomes: readonly unknown[]
}

/** Replaces the file of an API. */
export function writeRecording(api: AnyApi, recorded: readonly Recorded[], kafka = KAFKA_VERSION): void {
  const lines = new Map<string, { scenario: string; versions: number[]; outcomes: string }>()
  for (const { scenario, version, outcomes } of recorded) {
    const text = JSON.stringify(outcomes)
    const line = getOrInsert(lines, `${scenario.name} ${text}`, () => ({
      scenario: scenario.name,
      versions: [],
      outcomes: text,
    }))
    line.versions.push(version)
  }
  const rows = [...lines.values()].map(({ scenario, versions, outcomes }) => {
    return `{"scenario":${JSON.stringify(scenario)},"versions":${JSON.stringify(versions)},"outcomes":${outcomes}}`
  })
  writeFileSync(pathOf(api, kafka), [JSON.stringify({ kafka, api: api.name }), ...rows, ''].join('\n'))
}

/** The recordings of an earlier Kafka are in a folder that is named after its version. */
function pathOf({ key, name }: AnyApi, kafka: string): URL {
  const folder = kafka === KAFKA_VERSION ? '' : `${kafka}/`
  const fileName = name.replaceAll(/(?<=[a-z])(?=[A-Z])/g, '-').toLowerCase()
  return new URL(`${folder}${String(key).padStart(2, '0')}-${fileName}.ndjson`, DIRECTORY)
}
