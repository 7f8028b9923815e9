/** Decides whether a topic deletes records by the timestamps that their producer sets. Pure. */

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
