/**
 * Pure rules that protect the audit topic (audit/README.md). They do not depend on who sends a command: the controller
 * permits only what the static settings of a registered broker ask for, and each broker publishes those with its
 * registration.
 */
import type { BrokerConfig } from '@ottla/config'
import { AUDIT_MARK, isAuditTopic, type MetadataImage, type TopicImage } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import type { CreateTopic } from '../commands/controller-client.ts'
import { independentCount } from './broker-hosts.ts'

export const AUDIT_TOPIC = 'audit.topic.name'
export const AUDIT_RETENTION = 'audit.retention.ms'
const REPLICAS_MAX = 3

/** Every setting through which a changed default of the brokers could delete, lose or reject events. */
const PINNED = {
  [AUDIT_MARK]: 'true',
  'cleanup.policy': 'delete',
  'retention.bytes': '-1',
  'segment.bytes': '134217728',
  'segment.ms': '86400000',
  'message.timestamp.type': 'LogAppendTime',
  'max.message.bytes': '2097152',
  'compression.type': 'producer',
  'unclean.leader.election.enable': 'false',
  'write.caching': 'false',
}
/** The settings that a reassignment needs, and one that cannot remove an event. */
const CHANGEABLE = /^(?:leader|follower)\.replication\.throttled\.replicas$|^min\.insync\.replicas$/

type Values = ReadonlyMap<string, string>
type Image = Pick<MetadataImage, 'supports'>

/** The entries that a broker adds to its published security settings. */
export function publishedAuditSettings(config: BrokerConfig): [name: string, value: string][] {
  if (!config.boolean('audit.enable')) return []
  return [AUDIT_TOPIC, AUDIT_RETENTION].map((name) => [name, config.text(name)!.trim()])
}

export function isAuditing({ supports }: Image, brokerId: number): boolean {
  return supports.get(brokerId)?.protection?.has(AUDIT_TOPIC) === true
}

export function auditReplicas(brokerCount: number): number {
  return Math.max(1, Math.min(REPLICAS_MAX, brokerCount))
}

/**
 * Returns the command to execute for a new topic. The audit topic is always created in the same way, and no other topic
 * gets its mark.
 */
export function withAuditRules(image: MetadataImage, command: CreateTopic): CreateTopic {
  const { name } = command
  const retention = longestAuditRetention(image, name)
  const isMarked = command.configs.some((setting) => setting.name === AUDIT_MARK)
  if (retention === undefined && isMarked) throw reservedMark()
  if (retention === undefined) return command
  if (!isMarked) throw new ProtocolError('POLICY_VIOLATION', `The name "${name}" is reserved for the audit trail`)
  const configs = Object.entries({ ...PINNED, 'retention.ms': retention }).map(([key, value]) => ({ name: key, value }))
  return {
    name,
    partitionCount: 1,
    replicationFactor: auditReplicas(independentCount(image)),
    assignments: [],
    configs,
  }
}

export function checkAuditSettings(image: Image, { name, configs: before }: TopicImage, after: Values): void {
  if (!isAuditTopic(before) && after.has(AUDIT_MARK)) throw reservedMark()
  if (!isAuditTopic(before)) return
  const retentions = retentionsFor(image, name)
  const isPermitted = (key: string): boolean => {
    if (before.get(key) === after.get(key) || CHANGEABLE.test(key)) return true
    return key === 'retention.ms' && (retentions.length === 0 || retentions.includes(after.get(key)!))
  }
  const key = [...before.keys(), ...after.keys()].find((one) => !isPermitted(one))
  if (key === undefined) return
  const advice = key === 'retention.ms' ? `: set ${AUDIT_RETENTION} on the brokers` : ''
  throw new ProtocolError('POLICY_VIOLATION', `Cannot change ${key} of the audit topic${advice}`)
}

/** Returns null if the topic may be deleted. */
export function auditDeletionError(image: Image, { name, configs }: TopicImage): ProtocolError | null {
  if (!isAuditTopic(configs) || retentionsFor(image, name).length === 0) return null
  const advice = 'restart every broker without audit.enable first'
  return new ProtocolError('POLICY_VIOLATION', `Cannot delete the audit topic "${name}": ${advice}`)
}

/** Returns the longest retention time of the brokers that write to this topic, or undefined if there are none. */
export function longestAuditRetention(image: Image, topic: string): string | undefined {
  const retentions = retentionsFor(image, topic)
  return retentions.find((ms) => Number(ms) < 0) ?? retentions.sort((left, right) => Number(right) - Number(left))[0]
}

/** The retention times of the brokers that write to this topic, including those that are stopped. */
function retentionsFor({ supports }: Image, topic: string): string[] {
  const writers = supports.values().filter(({ protection }) => protection?.get(AUDIT_TOPIC) === topic)
  return writers.map(({ protection }) => protection!.get(AUDIT_RETENTION)!).toArray()
}

function reservedMark(): ProtocolError {
  return new ProtocolError('INVALID_CONFIG', `${AUDIT_MARK} is reserved for the topic that ${AUDIT_TOPIC} names`)
}
