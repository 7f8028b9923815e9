import type { Lane } from './lanes.ts'

/** A client that writes to lanes, and continues when its broker comes back. */
export interface CrashProducer {
  readonly name: string
  readonly lanes: readonly Lane[]
  /** Called when the broker has restarted and accepts requests at the same address. */
  brokerIsBack(): void
  /** Creates no more records. Resolves when all records are acknowledged. Rejects if the producer failed. */
  finish(): Promise<void>
}
