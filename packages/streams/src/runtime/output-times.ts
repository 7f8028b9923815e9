/**
 * Checks output records against the settings of their topics: the broker rejects future timestamps, deletes old ones,
 * and has limits.
 */
import { describeConfigs } from '@ottla/client/admin'
import type { ProducerRecord } from '@ottla/client/producer'
import type { InstanceContext } from './context.ts'
import { StreamsError } from './errors.ts'
import { expiryOf, type Retention, retentionOf } from './retention.ts'
import { refusalOf } from './topic-limits.ts'

/**
 * By default, brokers reject timestamps that are over an hour ahead, which would fail every retry. The margin allows
 * for clock skew.
 */
const TIMESTAMP_AHEAD_MS_MAX = 50 * 60_000

export class OutputTimes {
  readonly #context: InstanceContext
  /** Null for a sink that does not delete records by their timestamps. */
  readonly #retentions = new Map<string, Retention | null>()
  readonly #configs = new Map<string, ReadonlyMap<string, string | null>>()
  /**
   * The sinks that the application may not describe. They are not requested again, because the broker logs each denial.
   */
  readonly #denied = new Set<string>()
  /** The highest timestamp that each sink has been sent. */
  readonly #newestMs = new Map<string, number>()

  constructor(context: InstanceContext) {
    this.#context = context
  }

  /** Reads the settings of the topics that the tasks write. */
  async refresh(signal: AbortSignal): Promise<void> {
    const { client, topology } = this.#context
    const { sinkTopics, repartitionTopics, stores } = topology
    const written = [...sinkTopics, ...repartitionTopics, ...stores.map(({ changelogTopic }) => changelogTopic)]
    const names = written.filter((name) => !this.#denied.has(name))
    if (names.length === 0) return
    const resources = names.map((name) => ({ type: 'topic' as const, name }))
    for (const {
      resource: { name },
      error,
      entries,
    } of await describeConfigs(client, resources, { signal })) {
      if (error === null) {
        const configs = new Map(entries.map((entry) => [entry.name, entry.value]))
        this.#configs.set(name, configs)
        this.#retentions.set(name, retentionOf(configs))
      } else if (error.error === 'TOPIC_AUTHORIZATION_FAILED') this.#denied.add(name)
    }
  }

  /** See `TaskContext`. A timestamp that `check` will replace is no reason. */
  refusalOf(topic: string, record: ProducerRecord): string | null {
    const { client, settings } = this.#context
    const nowMs = client.ports.clock.wallMs()
    const sent = (record.timestampMs ?? nowMs) > this.#latestMs(nowMs) ? { ...record, timestampMs: nowMs } : record
    return refusalOf(sent, {
      topic,
      configs: this.#configs.get(topic) ?? new Map(),
      producer: settings.producer ?? {},
      nowMs,
    })
  }

  #latestMs(nowMs: number): number {
    return nowMs + (this.#context.settings.until === 'end' ? 0 : TIMESTAMP_AHEAD_MS_MAX)
  }

  /**
   * Replaces a timestamp that is too far in the future by the current time. A run with `until: 'end'` closes future
   * windows, so it writes no future timestamp at all. Throws if a topic would delete results at once.
   */
  check(outputs: ReadonlyMap<string, ProducerRecord[]>): void {
    const { client, topology, settings } = this.#context
    const nowMs = client.ports.clock.wallMs()
    const latestMs = this.#latestMs(nowMs)
    for (const topic of topology.sinkTopics) {
      const records = outputs.get(topic) ?? []
      let oldestMs = Infinity
      let newestMs = this.#newestMs.get(topic) ?? -Infinity
      for (let index = 0; index < records.length; index++) {
        const { timestampMs = nowMs } = records[index]!
        if (timestampMs > latestMs) records[index] = { ...records[index]!, timestampMs: nowMs }
        oldestMs = Math.min(oldestMs, timestampMs)
        newestMs = Math.max(newestMs, Math.min(timestampMs, nowMs))
      }
      this.#newestMs.set(topic, newestMs)
      // A segment expires by its newest record, so an old result among live ones is kept, and must not stop them.
      if (records.length > 0)
        this.#checkAge(topic, { timeMs: settings.until === undefined ? newestMs : oldestMs, nowMs })
    }
  }

  #checkAge(topic: string, { timeMs, nowMs }: { timeMs: number; nowMs: number }): void {
    const expiry = expiryOf(this.#retentions.get(topic) ?? null, { topic, timeMs, nowMs })
    if (expiry !== null) throw new StreamsError('invalid-topic', `The ${expiry}, and start again`)
  }
}
