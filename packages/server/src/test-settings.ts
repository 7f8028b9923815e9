/**
 * The broker settings that make tests fast, for `ottla start --memory` and `ottla/testing`. The user's own settings
 * override them.
 */

const REPLICAS_MAX = 3

export function testSettings(brokers: number): Record<string, string> {
  return {
    'default.replication.factor': String(Math.min(brokers, REPLICAS_MAX)),
    'offsets.topic.num.partitions': '3',
    'transaction.state.log.num.partitions': '3',
    'share.coordinator.state.topic.num.partitions': '3',
    // The minimum ISR is 1, as for other topics. With 2, transactions and share groups would stall when one of two
    // brokers is stopped.
    'transaction.state.log.min.isr': '1',
    'share.coordinator.state.topic.min.isr': '1',
    'group.initial.rebalance.delay.ms': '0',
    'group.streams.initial.rebalance.delay.ms': '0',
    ...groupSettings('consumer'),
    ...groupSettings('share'),
    ...groupSettings('streams'),
  }
}

/** Shortens the heartbeat interval, because members receive a new assignment only with their next heartbeat. */
function groupSettings(type: string): Record<string, string> {
  return {
    [`group.${type}.min.heartbeat.interval.ms`]: '100',
    [`group.${type}.heartbeat.interval.ms`]: '100',
  }
}
