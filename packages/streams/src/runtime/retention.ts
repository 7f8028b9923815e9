/** Decides whether a topic would delete a record at once, because of the timestamp that its producer has set. Pure. */
import { formatIsoTime } from '@ottla/base/time'

export interface Retention {
  readonly retentionMs: number
  /** How to keep older records. */
  readonly advice: string
}

/** Returns null if the age of a timestamp does not matter. */
export function retentionOf(configs: ReadonlyMap<string, string | null>): Retention | null {
  const retentionMs = Number(configs.get('retention.ms') ?? -1)
  const agesByTimestamp =
    configs.get('cleanup.policy')?.includes('delete') === true &&
    configs.get('message.timestamp.type') !== 'LogAppendTime' &&
    configs.get('retention.time.basis') !== 'append'
  if (!agesByTimestamp || retentionMs < 0) return null
  const setting = configs.has('retention.time.basis')
    ? 'retention.time.basis=append'
    : 'message.timestamp.type=LogAppendTime'
  return { retentionMs, advice: `Set ${setting} on the topic, or raise retention.ms (now ${retentionMs})` }
}

/** Returns why the topic would lose a record with this timestamp, and the remedy. Null if it keeps the record. */
export function expiryOf(
  retention: Retention | null,
  { topic, timeMs, nowMs }: { readonly topic: string; readonly timeMs: number; readonly nowMs: number },
): string | null {
  if (retention === null || timeMs >= nowMs - retention.retentionMs) return null
  return `topic "${topic}" would delete a record of ${formatIsoTime(timeMs)} at once, because it counts retention from the timestamp. ${retention.advice}`
}
