/** The type of a check with Kafka's tools. */
import type { ToolSession } from './tool-session.ts'

interface Runnable {
  /** The name of the tool. If the tool has several checks, a colon and the part of the tool follow. */
  readonly name: string
  /** Throws if the check fails. */
  readonly run: (session: ToolSession) => Promise<void>
}

/** A check that cannot run yet. It is listed as a reminder. */
interface Waiting {
  readonly name: string
  readonly waitsFor: string
}

export type ToolCheck = Runnable | Waiting
