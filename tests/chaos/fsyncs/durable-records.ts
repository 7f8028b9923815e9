/** Observes from outside which brokers have fsynced a record, with the library durable-records.c. */
import { closeSync, ftruncateSync, openSync, readSync } from 'node:fs'
import { join } from 'node:path'
import { compileC } from '../../support/c-compiler.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

/** The size of the library's `struct record`, which starts with `is_durable`. */
const RECORD_BYTES = 40

export function valueOfRecord(number: number): string {
  return `#R${String(number).padStart(7, '0')}.`
}

export function numberOfRecord(value: Buffer | null): number {
  return Number(String(value).slice(2, -1))
}

export class DurableRecords implements Disposable {
  readonly #directory = new TempDirectory('durable-records')
  readonly #descriptors = new Map<number, number>()
  /** It must be preloaded before a library that delays fsyncs, so that it sees when each call begins. */
  readonly library = this.#directory.of('durable-records.so')

  static async build(brokerIds: readonly number[], recordsMax: number): Promise<DurableRecords> {
    const records = new DurableRecords()
    const source = join(import.meta.dirname, 'durable-records.c')
    await compileC(['-O2', '-shared', '-fPIC', '-o', records.library, source, '-ldl', '-pthread'])
    for (const id of brokerIds) {
      const descriptor = openSync(records.fileOf(id), 'w+')
      ftruncateSync(descriptor, recordsMax * RECORD_BYTES)
      records.#descriptors.set(id, descriptor)
    }
    return records
  }

  private constructor() {}

  /** The value of the broker's variable DURABLE_RECORDS. */
  fileOf(brokerId: number): string {
    return this.#directory.of(`broker-${brokerId}`)
  }

  /** The brokers on which the record is durable now. */
  holdersOf(number: number): number[] {
    const isDurable = new BigUint64Array(1)
    return [...this.#descriptors].flatMap(([id, descriptor]) => {
      readSync(descriptor, isDurable, { position: number * RECORD_BYTES })
      return isDurable[0] === 0n ? [] : [id]
    })
  }

  [Symbol.dispose](): void {
    for (const descriptor of this.#descriptors.values()) closeSync(descriptor)
    this.#directory[Symbol.dispose]()
  }
}
