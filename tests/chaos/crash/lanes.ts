/**
 * The invariant of a partition in a crash test. Each partition is a lane: one idempotent producer writes records
 * numbered 0, 1, 2 … and retries each until it is acknowledged. The record at offset n therefore always has the number
 * n. Lost, duplicated or reordered records and offset gaps all violate this rule, so the test needs no other state.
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
  /** The records below this offset have been verified. */
  #checked = 0

  constructor(topic: string, partition: number) {
    this.topic = topic
    this.partition = partition
  }

  get acknowledged(): number {
    return this.#acknowledged
  }

  /** Records that the broker has acknowledged `count` records, numbered from `first` and starting at `offset`. */
  acknowledge({ first, count, offset }: { first: number; count: number; offset: number }): void {
    assert.equal(offset, first, `${this}: record ${first} is acknowledged at its own offset`)
    this.#acknowledged = Math.max(this.#acknowledged, first + count)
  }

  /**
   * Checks that every record acknowledged before this call is present, and verifies all records since the last check.
   */
  async check(connection: BrokerConnection): Promise<void> {
    const acknowledged = this.#acknowledged
    const end = await endOffset(connection, this.topic, this.partition)
    assert(end >= acknowledged, `${this}: ${acknowledged} records were acknowledged, but the log has ${end}`)
    const { topic, partition } = this
    const records = await recordsOf(connection, { topic, partition, offset: this.#checked })
    for (const { offset, value } of records) assert.equal(numberOf(value), offset, `${this}: the record at ${offset}`)
    this.#checked += records.length
  }

  /** Like `check`, but starts at the first record. */
  async checkAll(connection: BrokerConnection): Promise<void> {
    this.#checked = 0
    await this.check(connection)
  }

  toString(): string {
    return `"${this.topic}-${this.partition}"`
  }
}

/** Returns a record value that consists of the record's number and variable-length padding. */
export function recordText(number: number, paddingBytes: number): string {
  return `${number} ${'.'.repeat(paddingBytes)}`
}

function numberOf(value: string): number {
  return Number(value.slice(0, value.indexOf(' ')))
}
