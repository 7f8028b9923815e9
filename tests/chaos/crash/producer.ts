import type { Lane } from './lanes.ts'

/** A client that produces to the test's partitions (lanes), and resumes after a broker restart. */
export interface CrashProducer {
  readonly name: string
  readonly lanes: readonly Lane[]
  /** Called when the broker has restarted and accepts requests at the same address. */
  brokerIsBack(): void
  /** Stops producing. Resolves when all records are acknowledged. Rejects if the producer failed. */
  finish(): Promise<void>
}
