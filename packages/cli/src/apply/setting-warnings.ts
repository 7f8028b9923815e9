/** Finds the changes of a topic's settings that would delete records sooner, or acknowledge them with fewer copies. */
import { type ConfigChange, type ConfigEntry, describeCluster, describeConfigs } from '@ottla/client/admin'
import { inheritedValue, items, TOPIC_KEYS } from '@ottla/config'
import type { Planning } from './change.ts'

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
}

export async function settingWarnings({ topic, entries, changes }: Alteration, planning: Planning): Promise<string[]> {
  const warnings: string[] = []
  for (const { name, value } of changes) {
    const risk = RISKS.get(name)
    const before = entries.find((entry) => entry.name === name)?.value
    if (risk === undefined || before == null) continue
    // The user may lack the permission to describe the brokers, which the change itself does not need.
    const after = value ?? (await defaultOf({ topic, name }, planning).catch(() => null))
    if (after !== null && !risk.isWeaker(before, after)) continue
    const change = `Warning: ${name} of topic "${topic}" changes from ${before} to`
    const remedy = value === null ? ` To keep it, add "${name}: ${before}" to the topic's settings in the file.` : ''
    warnings.push(
      after === null
        ? `${change} the default, which cannot be read. A different value possibly ${risk.effect}.${remedy}\n`
        : `${change} ${value === null ? 'the default, ' : ''}${after}, which ${risk.effect}.${remedy}\n`,
    )
  }
  return warnings
}

/** Returns the value that the topic has without its override. */
async function defaultOf({ topic, name }: { topic: string; name: string }, { client, signal }: Planning) {
  const key = TOPIC_KEYS.get(name)!
  const { brokers } = await describeCluster(client, { signal })
  const broker = { type: 'broker', name: String(brokers[0]!.nodeId) } as const
  const names = key.brokerSynonyms.map((synonym) => synonym.name)
  const { error, entries } = (await describeConfigs(client, [broker], { names, signal }))[0]!
  if (error !== null) throw error
  const inherited = inheritedValue(name, entries)
  if (inherited !== null || name !== MIN_IN_SYNC) return inherited ?? key.defaultValue
  // The default of this setting depends on the topic.
  const [own] = await describeConfigs(client, [{ type: 'topic', name: topic }], {
    names: [name],
    explained: true,
    signal,
  })
  return own!.entries[0]?.defaultValue ?? null
}
