/**
 * Compares the brokers' defaults that delete data or lower durability, and chooses the safer value of each one that
 * differs. Pure. The invariant is in packages/broker/src/partition/README.md.
 */
import type { MetadataImage } from '@ottla/metadata'
import { type BrokerConfig, NO_OVERRIDES } from './broker-config.ts'
import { dynamicOverrides } from './dynamic-config.ts'
import { brokerSynonyms, TOPIC_KEYS } from './tables.ts'
import { TopicConfig } from './topic-config.ts'

/** Of two brokers, the one with the higher rank has the safer value. Equal ranks have the same effect. */
type Rank = (broker: BrokerConfig, name: string) => number

const POLICY = 'log.cleanup.policy'
const UNLIMITED = Number.POSITIVE_INFINITY
/** A local retention of −2 is the topic's whole retention, which no valid local limit exceeds. */
const AS_RETENTION = Number.MAX_VALUE

const plainTopic = (broker: BrokerConfig) => new TopicConfig(broker, new Map())
const higher: Rank = (broker, name) => broker.int(name)
const off: Rank = (broker, name) => Number(!broker.boolean(name))
const limit = (value: number): number => (value < 0 ? UNLIMITED : value)
const localLimit: Rank = (broker, name) => (broker.int(name) === -2 ? AS_RETENTION : limit(broker.int(name)))
/** For a setting whose absence means more than its default. */
const higherOrUnset =
  (unsetRank: number): Rank =>
  (broker, name) =>
    broker.isSet(name) ? broker.int(name) : unsetRank
/** Without a replication factor, a topic gets up to three replicas. */
const replicas = higherOrUnset(3)

/** By the first of each setting's synonyms. */
const RANKS: ReadonlyMap<string, Rank> = new Map<string, Rank>([
  ['log.retention.ms', (broker) => limit(plainTopic(broker).retentionMs)],
  ['log.retention.bytes', (broker, name) => limit(broker.int(name))],
  ['log.retention.time.basis', (broker, name) => Number(broker.text(name)!.trim() === 'append')],
  ['log.local.retention.ms', localLimit],
  ['log.local.retention.bytes', localLimit],
  [POLICY, (broker) => -(Number(plainTopic(broker).deleted) + 2 * Number(plainTopic(broker).compacted))],
  ['log.cleaner.delete.retention.ms', higher],
  ['log.cleaner.min.compaction.lag.ms', higher],
  ['log.cleaner.max.compaction.lag.ms', higher],
  ['log.cleaner.min.cleanable.ratio', higher],
  // Unless it is set, offsets are kept as long as there is memory for them.
  ['offsets.retention.minutes', higherOrUnset(UNLIMITED)],
  ['producer.id.expiration.ms', higher],
  ['transactional.id.expiration.ms', higher],
  // Unless it is set, a share group drops no record.
  ['group.share.delivery.count.limit', higherOrUnset(UNLIMITED)],
  ['delete.topic.enable', off],
  // Unless it is set, topics with three replicas need two, and the others one.
  ['min.insync.replicas', higherOrUnset(1.5)],
  ['transaction.state.log.min.isr', higher],
  ['share.coordinator.state.topic.min.isr', higher],
  ['default.replication.factor', replicas],
  ['offsets.topic.replication.factor', replicas],
  ['transaction.state.log.replication.factor', replicas],
  ['share.coordinator.state.topic.replication.factor', replicas],
  ['unclean.leader.election.enable', off],
  ['unclean.recovery.timeout.ms', higher],
  ['log.write.caching', off],
  ['log.flush.interval.messages', (broker, name) => -broker.int(name)],
  ['log.flush.interval.ms', (broker) => -plainTopic(broker).number('flush.ms')],
])

/** The settings of which the safer value holds on all brokers, with their synonyms. */
export const GUARDED_DEFAULTS: readonly string[] = [...RANKS.keys()].flatMap(brokerSynonyms)

export interface DifferingDefault {
  /** The first of the setting's synonyms. */
  readonly name: string
  /** Has the value that holds on all brokers. */
  readonly safer: BrokerConfig
  /** The brokers in groups of equal values, the safest first. */
  readonly groups: readonly (readonly BrokerConfig[])[]
}

/** Returns what a broker publishes with its registration: the guarded defaults in its static settings. */
export function publishedDefaults(config: BrokerConfig): ReadonlyMap<string, string> {
  const written = config.withDynamic(NO_OVERRIDES)
  return new Map(GUARDED_DEFAULTS.filter((name) => written.isSet(name)).map((name) => [name, written.text(name)!]))
}

/**
 * Compares this broker with every other registered one that has published its defaults, whether or not it is running.
 * The image may still have the defaults of this broker's previous process, so those in `own` count instead.
 */
export function differingDefaults(own: BrokerConfig, image: MetadataImage): DifferingDefault[] {
  const others = [...image.supports].flatMap(([nodeId, { defaults }]) =>
    nodeId === own.nodeId || defaults === undefined
      ? []
      : [own.ofOtherBroker({ nodeId, written: defaults }, dynamicOverrides(image, nodeId))],
  )
  const brokers = [own, ...others].sort((left, right) => left.nodeId - right.nodeId)
  return [...RANKS].flatMap(([name, rankOf]) => {
    const byRank = Map.groupBy(brokers, (broker) => rankOf(broker, name))
    if (byRank.size === 1) return []
    const groups = [...byRank].sort(([left], [right]) => right - left).map(([, group]) => group)
    return [{ name, groups, safer: name === POLICY ? withCommonPolicy(brokers) : groups[0]![0]! }]
  })
}

/** Neither `delete` nor `compact` is safer than the other, so only what all brokers have applies. */
function withCommonPolicy(brokers: readonly BrokerConfig[]): BrokerConfig {
  const policies = TOPIC_KEYS.get('cleanup.policy')!.valid.list!.itemOneOf!
  const common = policies.filter((policy) => brokers.every((broker) => broker.list(POLICY).includes(policy)))
  const [first] = brokers as [BrokerConfig]
  return first.ofOtherBroker({ nodeId: first.nodeId, written: new Map([[POLICY, common.join()]]) }, NO_OVERRIDES)
}

/** Returns the setting or synonym that gives a broker its value, as `name=value`, or `no name` if none is set. */
export function defaultText(broker: BrokerConfig, name: string): string {
  const set = brokerSynonyms(name).find((one) => broker.isSet(one))
  return set === undefined ? `no ${name}` : `${set}=${broker.text(set)!.trim()}`
}
