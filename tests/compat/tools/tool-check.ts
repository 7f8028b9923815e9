/** The type of a check with Kafka's tools. */
import type { ToolSession } from './tool-session.ts'

interface Runnable {
  /** The name of the tool. If the tool has several checks, a colon and the part of the tool follow. */
  readonly name: string
  /** Throws if a promise does not hold. */
  readonly run: (session: ToolSession) => Promise<void>
}

/** A check that cannot run yet. It is listed, so that nobody forgets it. */
interface Waiting {
  readonly name: string
  readonly waitsFor: string
}

export type ToolCheck = Runnable | Waiting
