/** Finds the changes of a topic's settings that would delete records sooner, or acknowledge them with fewer copies. */
import type { Client } from '@ottla/client'
import {
  type ConfigChange,
  type ConfigEntry,
  type ConfigResource,
  describeCluster,
  describeConfigs,
} from '@ottla/client/admin'
import { inheritedValue, items, TOPIC_KEYS } from '@ottla/config'

interface Risk {
  readonly isWeaker: (before: string, after: string) => boolean
  readonly effect: string
}

const MIN_IN_SYNC = 'min.insync.replicas'
const isLower = (before: string, after: string): boolean => limitOf(after) < limitOf(before)
const addsPolicy = (before: string, after: string): boolean => items(after).some((one) => !items(before).includes(one))

const RISKS: ReadonlyMap<string, Risk> = new Map([
  ['retention.ms', { isWeaker: isLower, effect: 'shortens the retention and deletes older records' }],
  ['retention.bytes', { isWeaker: isLower, effect: 'shortens the retention and deletes the oldest records' }],
  ['cleanup.policy', { isWeaker: addsPolicy, effect: 'deletes records that the topic has retained so far' }],
  ['delete.retention.ms', { isWeaker: isLower, effect: 'shortens the retention of tombstones' }],
  ['min.compaction.lag.ms', { isWeaker: isLower, effect: 'compacts records sooner' }],
  ['max.compaction.lag.ms', { isWeaker: isLower, effect: 'compacts records sooner' }],
  [MIN_IN_SYNC, { isWeaker: isLower, effect: 'acknowledges records with fewer copies' }],
])

/** A negative limit means that there is none. */
function limitOf(value: string): number {
  return Number(value) < 0 ? Number.POSITIVE_INFINITY : Number(value)
}

interface Alteration {
  readonly topic: string
  /** The topic's effective settings before the changes. */
  readonly entries: readonly ConfigEntry[]
  readonly changes: readonly ConfigChange[]
  /** Returns the sentence that says how to keep the value of an override that is removed. */
  readonly remedyOf: (name: string, value: string) => string
}

interface Cluster {
  readonly client: Client
  readonly signal: AbortSignal
}

export async function settingWarnings(alteration: Alteration, cluster: Cluster): Promise<string[]> {
  const { topic, entries, changes, remedyOf } = alteration
  const warnings: string[] = []
  for (const { name, value } of changes) {
    const risk = RISKS.get(name)
    const { value: before, source } = entries.find((entry) => entry.name === name) ?? {}
    if (risk === undefined || before == null || (value === null && source !== 'topic')) continue
    // The user may lack the permission to describe the brokers, which the change itself does not need.
    const values = value === null ? await defaultsOf({ topic, name }, cluster).catch(() => [null]) : [value]
    const after = values.find((one) => one === null || risk.isWeaker(before, one))
    if (after === undefined) continue
    const change = `Warning: ${name} of topic "${topic}" changes from ${before} to`
    const remedy = value === null ? ` ${remedyOf(name, before)}` : ''
    warnings.push(
      after === null
        ? `${change} the default, which cannot be read. A different value possibly ${risk.effect}.${remedy}\n`
        : `${change} ${value === null ? 'the default, ' : ''}${after}, which ${risk.effect}.${remedy}\n`,
    )
  }
  return warnings
}

/** Returns the value that the topic has without its override on each broker, because their files may differ. */
async function defaultsOf({ topic, name }: { topic: string; name: string }, { client, signal }: Cluster) {
  const describe = async (resource: ConfigResource, options: { names: string[]; explained?: boolean }) => {
    const { error, entries } = (await describeConfigs(client, [resource], { ...options, signal }))[0]!
    if (error !== null) throw error
    return entries
  }
  const key = TOPIC_KEYS.get(name)!
  const names = key.brokerSynonyms.map((synonym) => synonym.name)
  const { brokers } = await describeCluster(client, { signal })
  const described = await Promise.all(
    brokers.map(async ({ nodeId }) => await describe({ type: 'broker', name: String(nodeId) }, { names })),
  )
  // The built-in default of the minimum depends on the topic.
  const [own] =
    name === MIN_IN_SYNC ? await describe({ type: 'topic', name: topic }, { names: [name], explained: true }) : [key]
  return described.map((entries) => inheritedValue(name, entries) ?? own?.defaultValue ?? null)
}
