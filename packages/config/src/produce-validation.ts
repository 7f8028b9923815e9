/**
 * Decides whether a topic may have `produce.validation=checksum`, with which brokers do not decompress its batches. No
 * I/O.
 */
import { TOPIC_KEYS } from './tables.ts'
import type { TopicSettings } from './topic-keys.ts'

const VALIDATION = 'produce.validation'

/**
 * A broker's own defaults can conflict with a stored setting, as after a restart with another file. It then validates
 * every record.
 */
export function validatesChecksumOnly(topic: TopicSettings): boolean {
  return topic.text(VALIDATION) === 'checksum' && settingThatReadsRecords(topic) === undefined
}

/** Returns why the topic's settings conflict with its `produce.validation`, or null if they do not. */
export function validationProblem(topic: TopicSettings): string | null {
  const name = topic.text(VALIDATION) === 'checksum' ? settingThatReadsRecords(topic) : undefined
  if (name === undefined) return null
  return `${VALIDATION}=checksum is not possible with ${name}=${topic.text(name)}, for which the broker must read each record`
}

function settingThatReadsRecords(topic: TopicSettings): string | undefined {
  return TOPIC_KEYS.values().find(({ readsRecords }) => readsRecords !== false && readsRecords(topic))?.name
}
