/**
 * Shared by the JavaScript test programs: the records to produce, the records that groups must consume, and the result
 * line.
 */
import assert from 'node:assert/strict'
import { deferred } from '@ottla/base'
import { CODECS, type CodecName } from '../../../support/round-trip-clients.ts'
import { expectedRecord, type ForeignRecord, foreignRecord, PARTITIONS, type ShownRecord } from '../records.ts'

export { PARTITIONS } from '../records.ts'

/** The timeout for a member to consume its records. It guards against hangs, and is not a performance bound. */
const MEMBER_MS_MAX = 30_000

export type GroupProtocol = 'classic' | 'consumer'

export interface Trip {
  readonly bootstrap: string
  readonly topic: string
  readonly codec: CodecName
  readonly records: number
}

export interface Membership {
  readonly bootstrap: string
  readonly topic: string
  readonly group: string
  readonly protocol: GroupProtocol
  readonly reading: Reading
}

/** The records that a group's members have consumed together. Each record must be the next one in its partition. */
export class Reading {
  readonly #codec: CodecName
  readonly #next = Array.from({ length: PARTITIONS }, (_, partition) => partition)
  #count = 0
  #wanted = 0
  #enough = deferred<void>()

  constructor(codec: CodecName) {
    this.#codec = codec
  }

  get count(): number {
    return this.#count
  }

  /** The next offset to consume, by partition. */
  get offsets(): number[] {
    return this.#next.map((number) => Math.floor(number / PARTITIONS))
  }

  /** Resolves once `wanted` records have arrived. Rejects on an unexpected record or a timeout. */
  async until(wanted: number): Promise<void> {
    this.#wanted = wanted
    this.#enough = deferred()
    const onTimeout = (): void => this.#enough.reject(new Error(`Received ${this.#count} of ${wanted} records`))
    const guard = setTimeout(onTimeout, MEMBER_MS_MAX)
    try {
      await this.#enough.promise
    } finally {
      clearTimeout(guard)
    }
  }

  /** Verifies a consumed record. Ignores records beyond the expected count. */
  take(partition: number, came: ShownRecord): void {
    if (this.#count === this.#wanted) return
    try {
      assert.deepEqual(came, expectedRecord(this.#next[partition]!, this.#codec))
    } catch (error) {
      this.#enough.reject(error as Error)
      return
    }
    this.#next[partition]! += PARTITIONS
    this.#count++
    if (this.#count === this.#wanted) this.#enough.resolve()
  }
}

export interface Client {
  readonly name: string
  readonly version: string
  readonly protocols: readonly GroupProtocol[]
  readonly produce: (trip: Trip) => Promise<void>
  /** Joins the group, consumes the wanted number of records, commits, and leaves. */
  readonly member: (membership: Membership, wanted: number) => Promise<void>
}

export function recordsOf({ records, codec }: Trip): ForeignRecord[] {
  return Array.from({ length: records }, (_, number) => foreignRecord(number, codec))
}

/** Runs a round trip for each codec. */
export async function main({ name, version, protocols, produce, member }: Client): Promise<void> {
  const [bootstrap = '', prefix = '', count = ''] = process.argv.slice(2)
  const records = Number(count)
  const groups = Object.fromEntries(protocols.map((protocol) => [protocol, 0]))
  const result = { client: name, version, produced: 0, consumed: 0, groups, ok: true, error: '' }
  for (const codec of CODECS) {
    const trip = { bootstrap, topic: `${prefix}-${codec}`, codec, records }
    try {
      await produce(trip)
      result.produced += records
      for (const protocol of protocols) groups[protocol]! += await inGroup(trip, protocol, member)
    } catch (error) {
      result.ok = false
      result.error = `${codec}: ${error}`
      break
    }
  }
  process.stdout.write(`${JSON.stringify(result)}\n`)
}

/** Runs two group members in sequence, each of which consumes half of the records. */
async function inGroup(trip: Trip, protocol: GroupProtocol, member: Client['member']): Promise<number> {
  const { bootstrap, topic, codec, records } = trip
  const reading = new Reading(codec)
  const membership = { bootstrap, topic, group: `${topic}-${protocol}`, protocol, reading }
  await member(membership, Math.floor(records / 2))
  await member(membership, records)
  return reading.count
}
