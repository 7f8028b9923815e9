/**
 * What a crash run expects of a partition. Each partition is a lane: one idempotent producer writes records with the
 * numbers 0, 1, 2 … and sends each again until it is acknowledged. So the record at offset n always has the number n.
 * Lost, repeated and swapped records and gaps between offsets break this rule, so the run need not remember anything
 * else.
 */
import assert from 'node:assert/strict'
import type { BrokerConnection } from '@ottla/client/connection'
import { recordsOf } from '../../support/partition-contents.ts'
import { endOffset } from '../../support/requests.ts'

export class Lane {
  readonly topic: string
  readonly partition: number
  /** The records below this number were acknowledged with acks=all. */
  #acknowledged = 0
  /** The records below this offset were read and are right. */
  #checked = 0

  constructor(topic: string, partition: number) {
    this.topic = topic
    this.partition = partition
  }

  get acknowledged(): number {
    return this.#acknowledged
  }

  /** The broker has acknowledged `count` records from number `first` on. The first of them has this offset. */
  acknowledge({ first, count, offset }: { first: number; count: number; offset: number }): void {
    assert.equal(offset, first, `${this}: record ${first} is acknowledged at its own offset`)
    this.#acknowledged = Math.max(this.#acknowledged, first + count)
  }

  /**
   * Checks that every record is there that was acknowledged before this call, and that all records since the last check
   * are right.
   */
  async check(connection: BrokerConnection): Promise<void> {
    const acknowledged = this.#acknowledged
    const end = await endOffset(connection, this.topic, this.partition)
    assert(end >= acknowledged, `${this}: ${acknowledged} records were acknowledged and ${end} are there`)
    const { topic, partition } = this
    const records = await recordsOf(connection, { topic, partition, offset: this.#checked })
    for (const { offset, value } of records) assert.equal(numberOf(value), offset, `${this}: the record at ${offset}`)
    this.#checked += records.length
  }

  /** As `check`, but from the first record on. */
  async checkAll(connection: BrokerConnection): Promise<void> {
    this.#checked = 0
    await this.check(connection)
  }

  toString(): string {
    return `"${this.topic}-${this.partition}"`
  }
}

/** The value of a record: its number, and padding of different lengths. */
export function recordText(number: number, paddingBytes: number): string {
  return `${number} ${'.'.repeat(paddingBytes)}`
}

function numberOf(value: string): number {
  return Number(value.slice(0, value.indexOf(' ')))
}
