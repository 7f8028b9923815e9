/** The line protocol between a test and its group member processes: see tests/compat/groups/member-process.ts. */
import { createInterface } from 'node:readline'

/**
 * A group member's timeouts and intervals. With KIP-848, the broker sets the session timeout and the heartbeat
 * interval.
 */
export interface MemberTimes {
  readonly sessionTimeoutMs: number
  readonly heartbeatMs: number
  readonly metadataAgeMs: number
}

export interface JoinCommand extends MemberTimes {
  readonly do: 'join'
  readonly member: string
  readonly group: string
  readonly topics: readonly string[]
  /** The client's name for the assignor. */
  readonly assignor: string
}

export type Command =
  | JoinCommand
  | { readonly do: 'subscribe'; readonly member: string; readonly topics: readonly string[] }
  | { readonly do: 'leave'; readonly member: string }

/** Topic, partition, offset, value. */
export type DeliveredRecord = readonly [string, number, number, string]

export type MemberReport =
  | { readonly member: string; readonly record: DeliveredRecord }
  | { readonly member: string; readonly left: true }
  | { readonly member: string; readonly failed: string }

export async function* commandsOfInput(): AsyncGenerator<Command> {
  for await (const line of createInterface({ input: process.stdin })) yield JSON.parse(line) as Command
}

export function printReport(report: MemberReport): void {
  process.stdout.write(`${JSON.stringify(report)}\n`)
}
