/** What Kafka's verifiable clients have reported, and whether a consumer has read what a producer wrote. */
import { getOrInsert, listed } from '@ottla/base'

interface RecordEvent {
  readonly name: 'producer_send_success' | 'record_data'
  readonly partition: number
  readonly offset: number
  readonly value: string
}

/** A line of a client's output. Other events exist, and are ignored. */
export type ClientEvent =
  | RecordEvent
  | { readonly name: 'producer_send_error'; readonly value: string; readonly message: string }
  | {
      readonly name: 'offsets_committed'
      readonly success: boolean
      readonly offsets: readonly { readonly partition: number; readonly offset: number }[]
    }
  | {
      readonly name: 'offsets_acknowledged'
      readonly success: boolean
      readonly partitions: readonly { readonly partition: number; readonly offsets: readonly number[] }[]
    }

/** The last value of each partition, which no verifiable producer sends. */
export const END = 'end'

/** The records that a producer had acknowledged, or that a consumer has read. */
export class History {
  /** The number of distinct records, without `END`. */
  count = 0
  readonly endedPartitions = new Set<number>()
  /** The values by partition and offset. */
  readonly #values = new Map<number, Map<number, string>>()
  readonly #committed = new Map<number, number>()
  /** The records that a share consumer has acknowledged, as PARTITION@OFFSET. */
  readonly #acknowledged = new Set<string>()
  readonly #problems: string[] = []

  add(event: ClientEvent): void {
    if (event.name === 'producer_send_success' || event.name === 'record_data') this.#addRecord(event)
    else if (event.name === 'producer_send_error') this.#problems.push(`${event.value} failed: ${event.message}`)
    else if (event.name === 'offsets_committed' && event.success)
      for (const { partition, offset } of event.offsets) this.#committed.set(partition, offset)
    else if (event.name === 'offsets_acknowledged' && event.success)
      for (const { partition, offsets } of event.partitions)
        for (const offset of offsets) this.#acknowledged.add(`${partition}@${offset}`)
  }

  /** The offset of the partition's first record. */
  firstOffsetOf(partition: number): number {
    return this.#recordsOf(partition)[0]![0]
  }

  /**
   * Describes how this consumer's history differs from the producer's, whose values ascend. Each partition must have
   * the same values in the same order, and unless it `isCopy`, at the same offsets.
   */
  problemsBeside(written: History, { isCopy }: { readonly isCopy: boolean }): string[] {
    const partitions = new Set([...written.#values.keys(), ...this.#values.keys()])
    const differences = [...partitions].flatMap((partition) => {
      const read = this.#recordsOf(partition)
      const [wanted, found] = [written.#recordsOf(partition), read].map(
        (records) => new Set(records.map(([offset, value]) => (isCopy ? value : `${value} at offset ${offset}`))),
      )
      const values = read.map(([, value]) => value)
      const kinds = {
        lost: [...wanted!.difference(found!)],
        'never acknowledged': [...found!.difference(wanted!)],
        'repeated or reordered': values.filter((value, at) => at > 0 && Number(value) <= Number(values[at - 1])),
      }
      return Object.entries(kinds).flatMap(([kind, some]) =>
        some.length === 0 ? [] : [`partition ${partition}, ${kind}: ${listed(some)}`],
      )
    })
    return [...written.#problems, ...this.#problems, ...differences]
  }

  #addRecord({ partition, offset, value }: RecordEvent): void {
    const place = `${partition}@${offset}`
    if (offset < (this.#committed.get(partition) ?? 0) || this.#acknowledged.has(place))
      this.#problems.push(`${place} was delivered again after its commit`)
    if (value === END) return void this.endedPartitions.add(partition)
    const values = getOrInsert(this.#values, partition, () => new Map())
    const earlier = values.get(offset)
    if (earlier === undefined) this.count++
    else if (earlier !== value) this.#problems.push(`${place} was both ${earlier} and ${value}`)
    values.set(offset, value)
  }

  #recordsOf(partition: number): [offset: number, value: string][] {
    return [...(this.#values.get(partition) ?? [])].sort(([one], [other]) => one - other)
  }
}
