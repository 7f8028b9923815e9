/** Reads the newest records of a topic, across all partitions. The result is cached until new records arrive. */
import type { Client } from '@ottla/client'
import { Schemas } from '../formats/schemas.ts'
import type { RecordRow } from '../views.ts'
import { RecordFilter } from './record-filter.ts'
import { RecordReader } from './record-reader.ts'
import { Search } from './search.ts'
import { planOf } from './search-ranges.ts'

interface Wanted {
  /** The partitions that have a leader. */
  readonly partitions: readonly number[]
  /** The maximum number of records to return. */
  readonly limit: number
  readonly signal: AbortSignal
}

const TIME_MS_MAX = 5_000

export class NewestRecords {
  readonly #client: Client
  readonly #topic: string
  #planKey = ''
  #rows: readonly RecordRow[] = []

  constructor(client: Client, topic: string) {
    this.#client = client
    this.#topic = topic
  }

  /** Returns the records, newest first. */
  async read({ partitions, limit, signal }: Wanted): Promise<readonly RecordRow[]> {
    const plan = await planOf(this.#client, this.#topic, { partitions, from: 'newest' })
    const planKey = JSON.stringify([limit, plan])
    if (planKey === this.#planKey) return this.#rows
    const wanted = { topic: this.#topic, plan, filter: new RecordFilter({}), limit }
    // No schemas or masks are used, because the console's settings belong to its broker, and this code reads as an
    // ordinary client.
    const options = { ...wanted, reader: new RecordReader(new Schemas(null), null), timeMsMax: TIME_MS_MAX, signal }
    const rows: RecordRow[] = []
    for await (const line of new Search(this.#client, options).lines()) if (line.type === 'record') rows.push(line)
    this.#planKey = planKey
    this.#rows = rows
    return rows
  }
}
