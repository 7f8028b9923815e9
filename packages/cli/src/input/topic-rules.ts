/** Finds out which records a topic would reject or lose, so that `ottla produce` stops before it sends them. */
import type { Client } from '@ottla/client'
import { describeCluster, describeConfigs } from '@ottla/client/admin'
import { InputError } from '@ottla/insight/record-json'
import { expiryOf, retentionOf } from '@ottla/streams/retention'

export interface TopicRules {
  readonly needsKey: boolean
  readonly recordBytesMax: number
  /** Throws InputError if the topic would delete a record with this timestamp at once. */
  checkTimestamp(timeMs: number, line: number): void
}

interface RulesOptions {
  readonly topic: string
  readonly isNew: boolean
  /** The size of a compressed record is not known. */
  readonly isCompressed: boolean
  readonly signal: AbortSignal
}

type Settings = Map<string, string | null>

export const NO_RULES: TopicRules = { needsKey: false, recordBytesMax: Infinity, checkTimestamp() {} }

/** How long the command waits for the topic's settings, in ms. */
const CONFIGS_WAIT_MS_MAX = 5_000
/** The broker's settings that give a new topic its `retention.ms`, by precedence, each with its unit in ms. */
const RETENTION_UNITS = { 'retention.ms': 1, 'retention.minutes': 60_000, 'retention.hours': 3_600_000 }

export async function rulesOf(
  client: Client,
  { topic, isNew, isCompressed, signal }: RulesOptions,
): Promise<TopicRules> {
  const broker = isNew ? (await describeCluster(client, { signal }).catch(() => null))?.brokers[0] : undefined
  const settings =
    broker === undefined
      ? await settingsOf(client, { type: 'topic', name: topic }, signal)
      : inheritedFrom(await settingsOf(client, { type: 'broker', name: String(broker.nodeId) }, signal))
  const retention = retentionOf(settings)
  return {
    needsKey: settings.get('cleanup.policy')?.includes('compact') ?? false,
    recordBytesMax: isCompressed ? Infinity : Number(settings.get('max.message.bytes') ?? Infinity),
    checkTimestamp(timeMs, line) {
      // Retention takes the time of the segment's file for a record without a timestamp.
      if (retention === null || timeMs < 0) return
      const expiry = expiryOf(retention, { topic, timeMs, nowMs: client.ports.clock.wallMs() })
      if (expiry !== null) throw new InputError(line, `the ${expiry}`)
    },
  }
}

/** The settings of a topic that its first record creates. */
function inheritedFrom(broker: Settings): Settings {
  const settings = new Map(Array.from(broker, ([name, value]) => [name.replace(/^log\./, ''), value]))
  const given = Object.entries(RETENTION_UNITS).find(([name]) => settings.get(name) != null)
  if (given !== undefined) settings.set('retention.ms', String(Number(settings.get(given[0])) * given[1]))
  return settings.set('max.message.bytes', broker.get('message.max.bytes') ?? null)
}

/** Returns no settings if they cannot be read, because producing does not need that permission. */
async function settingsOf(
  client: Client,
  resource: { readonly type: 'topic' | 'broker'; readonly name: string },
  signal: AbortSignal,
): Promise<Settings> {
  const call = { signal, timeoutMs: CONFIGS_WAIT_MS_MAX }
  const [described] = await describeConfigs(client, [resource], call).catch(() => [])
  return new Map(described?.entries.map(({ name, value }) => [name, value]))
}
