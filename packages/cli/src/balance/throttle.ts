/**
 * Manages the replication throttle while a plan executes: the rates in the broker settings, and the lists of throttled replicas in the
 * topic settings. Only the values that the command has set are removed. Other list entries are preserved, and each broker's previous rate
 * is restored.
 *
 * An earlier run that was killed or interrupted may have left its throttle in place. Its list entries have the form `partition:broker`,
 * never `*`. If no topic has `*`, the rates on the brokers are also treated as left over from such a run, because nothing else uses them.
 */

import type { Client } from '@ottla/client'
import { type ConfigChange, type ConfigResource, describeConfigs, incrementalAlterConfigs } from '@ottla/client/admin'
import { throwFirst } from '../exit-codes.ts'
import { presentBrokers } from './snapshot.ts'

const RATES = ['leader.replication.throttled.rate', 'follower.replication.throttled.rate'] as const
const LISTS = ['leader.replication.throttled.replicas', 'follower.replication.throttled.replicas'] as const

/** A partition that is copied from one of the brokers in `from` to each broker in `adding`. */
export interface Copy {
  readonly topic: string
  readonly partition: number
  readonly from: readonly number[]
  readonly adding: readonly number[]
}

export class Throttle {
  readonly #client: Client
  /** The config changes that restore the previous rates, by broker id. */
  readonly #rates = new Map<number, readonly ConfigChange[]>()
  /** The list entries that this run has added, by topic and list. */
  readonly #entries = new Map<string, Set<string>>()

  constructor(client: Client) {
    this.#client = client
  }

  get isOn(): boolean {
    return this.#rates.size > 0
  }

  async setRates(brokers: readonly number[], bytesPerSecond: number): Promise<void> {
    for (const id of brokers) {
      const resource = { type: 'broker', name: String(id) } as const
      // Save the previous rates only once. If this call is retried after a lost response, the broker may already have the new rate.
      if (!this.#rates.has(id)) {
        const before = await this.#own(resource, RATES)
        this.#rates.set(
          id,
          RATES.map((name) => restored(name, before.get(name) ?? null)),
        )
      }
      const changes = RATES.map((name) => ({ name, operation: 'set', value: String(bytesPerSecond) }) as const)
      await this.#alter(resource, changes)
    }
  }

  /** Throttles these replicas. Must be called before their moves start. Does nothing if no rate is set. */
  async addReplicas(copies: readonly Copy[]): Promise<void> {
    if (this.#rates.size === 0) return
    for (const [topic, rows] of Map.groupBy(copies, (copy) => copy.topic)) {
      const resource = { type: 'topic', name: topic } as const
      const before = await this.#own(resource, LISTS)
      const changes = LISTS.flatMap((name) => {
        const there = itemsOf(before.get(name))
        const added = [...new Set(rows.flatMap((copy) => entriesOf(copy, name)))].filter(
          (entry) => !there.includes(entry),
        )
        // A list that contains `*` already throttles all replicas.
        if (there.includes('*') || added.length === 0) return []
        const key = `${topic} ${name}`
        this.#entries.set(key, new Set([...(this.#entries.get(key) ?? []), ...added]))
        return [{ name, operation: 'append', value: added.join(',') } as const]
      })
      await this.#alter(resource, changes)
    }
  }

  /** Removes the throttle from these replicas after their reassignment has completed. */
  async removeReplicas(copies: readonly Copy[]): Promise<void> {
    for (const [topic, rows] of Map.groupBy(copies, (copy) => copy.topic)) {
      for (const name of LISTS)
        await this.#remove(
          topic,
          name,
          rows.flatMap((copy) => entriesOf(copy, name)),
        )
    }
  }

  /**
   * Removes the whole throttle. Idempotent. If one change fails, it continues with the other settings and throws at the end.
   *
   * Only a broker itself can change its settings, so the rates of offline brokers stay in place. Returns the ids of these brokers. When
   * such a broker returns, its rate limit throttles no replica, and the next run removes the limit.
   */
  async removeAll(): Promise<number[]> {
    const errors: Error[] = []
    const attempt = async (act: () => Promise<void>) => await act().catch((error: Error) => void errors.push(error))
    for (const [key, entries] of [...this.#entries]) {
      const [topic = '', name = ''] = key.split(' ')
      await attempt(() => this.#remove(topic, name, [...entries]))
    }
    const present = this.#rates.size === 0 ? new Set<number>() : await presentBrokers(this.#client)
    for (const [id, changes] of [...this.#rates]) {
      if (!present.has(id)) continue
      await attempt(async () => {
        await this.#alter({ type: 'broker', name: String(id) }, changes)
        this.#rates.delete(id)
      })
    }
    throwFirst(errors)
    return [...this.#rates.keys()]
  }

  /** Removes any throttle left by an earlier run. Returns whether there was one. */
  async removeLeftovers(topics: readonly string[], brokers: readonly number[]): Promise<boolean> {
    let isAllThrottled = false
    let hasFound = false
    for (const topic of topics) {
      for (const [name, value] of await this.#own({ type: 'topic', name: topic }, LISTS)) {
        const left = itemsOf(value).filter((entry) => /^\d+:\d+$/.test(entry))
        isAllThrottled ||= itemsOf(value).includes('*')
        hasFound ||= left.length > 0
        this.#entries.set(`${topic} ${name}`, new Set(left))
        await this.#remove(topic, name, left)
      }
    }
    if (isAllThrottled) return hasFound
    for (const id of brokers) {
      const resource = { type: 'broker', name: String(id) } as const
      const left = await this.#own(resource, RATES)
      hasFound ||= left.size > 0
      await this.#alter(
        resource,
        Array.from(left.keys(), (name) => restored(name, null)),
      )
    }
    return hasFound
  }

  async #remove(topic: string, name: string, entries: readonly string[]): Promise<void> {
    const ours = this.#entries.get(`${topic} ${name}`)
    const gone = entries.filter((entry) => ours?.has(entry) === true)
    if (gone.length === 0) return
    const resource = { type: 'topic', name: topic } as const
    const rest = itemsOf((await this.#own(resource, LISTS)).get(name)).filter((entry) => !gone.includes(entry))
    // Delete the setting if its list becomes empty, because an empty list would remain as a topic override.
    const change = { name, operation: 'subtract', value: gone.join(',') } as const
    await this.#alter(resource, [rest.length === 0 ? restored(name, null) : change])
    for (const entry of gone) ours!.delete(entry)
  }

  /** Returns the resource's config overrides, excluding defaults. The result is empty if the topic no longer exists. */
  async #own(resource: ConfigResource, names: readonly string[]): Promise<Map<string, string>> {
    const [described] = await describeConfigs(this.#client, [resource], { names })
    if (described!.error !== null && described!.error.error !== 'UNKNOWN_TOPIC_OR_PARTITION') throw described!.error
    const source = resource.type === 'topic' ? 'topic' : 'dynamic-broker'
    const set = described!.entries.filter((entry) => entry.source === source && names.includes(entry.name))
    return new Map(set.map(({ name, value }) => [name, value ?? '']))
  }

  async #alter(resource: ConfigResource, changes: readonly ConfigChange[]): Promise<void> {
    if (changes.length === 0) return
    const [outcome] = await incrementalAlterConfigs(this.#client, [{ resource, changes }])
    const { error } = outcome!
    // A topic that was deleted in the meantime has no settings to remove.
    if (error !== null && error.error !== 'UNKNOWN_TOPIC_OR_PARTITION') throw error
  }
}

function entriesOf({ partition, from, adding }: Copy, list: (typeof LISTS)[number]): string[] {
  return (list === LISTS[0] ? from : adding).map((id) => `${partition}:${id}`)
}

function restored(name: string, value: string | null): ConfigChange {
  return { name, operation: value === null ? 'delete' : 'set', value }
}

function itemsOf(list: string | undefined): string[] {
  return (list ?? '').split(',').flatMap((item) => (item.trim() === '' ? [] : [item.trim()]))
}
