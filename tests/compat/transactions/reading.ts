/** Collects the records that read_committed consumers have read from a topic, for comparison with another topic. */
import assert from 'node:assert/strict'
import type { Client } from '@ottla/client'
import { AssignedConsumer } from '@ottla/client/consumer'
import { waitUntil } from '../../support/wait-until.ts'

/** The committed records of a topic that have been read so far, by partition. */
export class Reading {
  readonly values: string[][]
  #failure: unknown = null

  constructor(client: Client, topic: string, partitions: number) {
    this.values = Array.from({ length: partitions }, () => [])
    this.#read(client, topic).catch((error: unknown) => {
      this.#failure = error
    })
  }

  get count(): number {
    if (this.#failure !== null) throw this.#failure
    return this.values.reduce((sum, { length }) => sum + length, 0)
  }

  /** Resolves once at least `count` records have been read. */
  async untilCount(count: number, waitMs: number): Promise<void> {
    const check = async () => (this.count >= count ? { found: true } : { missing: `there are ${this.count}` })
    await waitUntil(`${count} committed records`, check, { timeoutMs: waitMs })
  }

  /** Throws unless these records are a prefix of what `other` has read or will read. */
  assertFollows(other: Reading): void {
    for (const [partition, found] of this.values.entries()) {
      const wanted = other.values[partition]!
      const at = found.findIndex((value, i) => i < wanted.length && value !== wanted[i])
      assert(at < 0, `partition ${partition} has ${found.slice(at, at + 5)} at ${at}, not ${wanted.slice(at, at + 5)}`)
    }
  }

  async #read(client: Client, topic: string): Promise<void> {
    const assignments = this.values.map((_, partition) => ({ topic, partition, from: 'beginning' }) as const)
    await using consumer = await AssignedConsumer.open(client, {
      assignments,
      isolation: 'read_committed',
      fetchWaitMs: 100,
    })
    for await (const { partition, value } of consumer.records()) this.values[partition]!.push(String(value))
  }
}
