/**
 * Checks output records against the settings of their topics: the broker rejects future timestamps, deletes old ones,
 * and has limits.
 */
import { DAY_MS } from '@ottla/base/time'
import { describeConfigs } from '@ottla/client/admin'
import type { ProducerRecord } from '@ottla/client/producer'
import type { InstanceContext } from './context.ts'
import { type Retention, retentionOf } from './retention.ts'
import { refusalOf } from './topic-limits.ts'

/**
 * By default, brokers reject timestamps that are over an hour ahead, which would fail every retry. The margin allows
 * for clock skew.
 */
const TIMESTAMP_AHEAD_MS_MAX = 50 * 60_000
/** Kafka's default, which is assumed if the application may not describe a topic. */
const DEFAULT_RETENTION_MS = 7 * DAY_MS

export class OutputTimes {
  readonly #context: InstanceContext
  /** Null for a sink that does not delete records by their timestamps. */
  readonly #retentions = new Map<string, Retention | null>()
  readonly #configs = new Map<string, ReadonlyMap<string, string | null>>()
  /**
   * The sinks that the application may not describe. They are not requested again, because the broker logs each denial.
   */
  readonly #denied = new Set<string>()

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
      } else if (error.error === 'TOPIC_AUTHORIZATION_FAILED') {
        this.#denied.add(name)
        this.#retentions.set(name, assumedRetention())
      }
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
   * Replaces a timestamp that is too far in the future by the current time, and reports the records that are already
   * past their topic's retention. A run with `until: 'end'` closes future windows, so it writes no future timestamp at
   * all.
   */
  check(outputs: ReadonlyMap<string, ProducerRecord[]>): void {
    const { client, topology } = this.#context
    const nowMs = client.ports.clock.wallMs()
    const latestMs = this.#latestMs(nowMs)
    for (const topic of topology.sinkTopics) {
      const records = outputs.get(topic) ?? []
      const { retentionMs = Infinity, advice } = this.#retentions.get(topic) ?? {}
      let count = 0
      for (let index = 0; index < records.length; index++) {
        const { timestampMs = nowMs } = records[index]!
        if (timestampMs > latestMs) records[index] = { ...records[index]!, timestampMs: nowMs }
        else if (timestampMs < nowMs - retentionMs) count++
      }
      if (count > 0) this.#context.count({ type: 'past-retention', source: topic, count, behindMsMax: 0, advice })
    }
  }
}

function assumedRetention(): Retention {
  const remedy = 'Set retention.time.basis=append on the topic (Ottla only), or raise retention.ms'
  return {
    retentionMs: DEFAULT_RETENTION_MS,
    advice: `${remedy}. Seven days are assumed, because DescribeConfigs on the topic is denied`,
  }
}
