/** Decides whether a topic may have `produce.validation=checksum`, with which brokers do not decompress its batches. No I/O. */
import { TOPIC_KEYS } from './tables.ts'

/** The effective settings of a topic: see topic-config.ts. */
interface TopicSettings {
  text(name: string): string | null
  number(name: string): number
  boolean(name: string): boolean
  readonly compacted: boolean
}

const VALIDATION = 'produce.validation'
const SCHEMA_VALIDATION = ['confluent.key.schema.validation', 'confluent.value.schema.validation']

/** A broker's own defaults can conflict with a stored setting, as after a restart with another file. It then validates every record. */
export function validatesChecksumOnly(topic: TopicSettings): boolean {
  return topic.text(VALIDATION) === 'checksum' && settingThatReadsRecords(topic) === undefined
}

/** Returns why the topic's settings conflict with its `produce.validation`, or null if they do not. */
export function validationProblem(topic: TopicSettings): string | null {
  const name = topic.text(VALIDATION) === 'checksum' ? settingThatReadsRecords(topic) : undefined
  if (name === undefined) return null
  return `${VALIDATION}=checksum is not possible with ${name}=${topic.text(name)}, for which the broker must read each record`
}

/** `message.timestamp.after.max.ms` is not among these settings, because the header has the largest timestamp of a batch. */
function settingThatReadsRecords(topic: TopicSettings): string | undefined {
  const isLimited = (name: string): boolean => topic.number(name) < Number(TOPIC_KEYS.get(name)!.defaultValue)
  const keepsTimestamps = topic.text('message.timestamp.type') !== 'LogAppendTime'
  if (topic.compacted) return 'cleanup.policy'
  if (topic.text('compression.type') !== 'producer') return 'compression.type'
  if (topic.number('share.delivery.delay.ms') > 0) return 'share.delivery.delay.ms'
  if (isLimited('max.decompressed.message.bytes')) return 'max.decompressed.message.bytes'
  if (keepsTimestamps && isLimited('message.timestamp.before.max.ms')) return 'message.timestamp.before.max.ms'
  return SCHEMA_VALIDATION.find((name) => topic.boolean(name))
}
