/** The descriptions of group settings. */
export const GROUP_DESCRIPTIONS: Readonly<Record<string, string>> = {
  'consumer.assignment.interval.ms': 'The minimum time between two assignments of a consumer group.',
  'consumer.assignor.offload.enable': 'Whether the assignment of a consumer group is computed in the background.',
  'consumer.heartbeat.interval.ms': 'The heartbeat interval of the members of a consumer group (KIP-848).',
  'consumer.session.timeout.ms':
    'A member of a consumer group (KIP-848) is removed after this time without a heartbeat.',
  'errors.deadletterqueue.copy.record.enable':
    'Whether a dead letter includes the key, value and headers of the original record.',
  'errors.deadletterqueue.topic.name': 'The dead-letter topic of a share group; empty for none.',
  'share.assignment.interval.ms': 'The minimum time between two assignments of a share group.',
  'share.assignor.offload.enable': 'Whether the assignment of a share group is computed in the background.',
  'share.auto.offset.reset': 'Where a share group starts in a partition that it has not consumed before.',
  'share.delivery.count.limit':
    'The maximum number of delivery attempts of a record. After the last one, the record goes to the dead-letter topic. Without such a topic, it is dropped if this setting or its default is set, and otherwise delivered again.',
  'share.heartbeat.interval.ms': 'The heartbeat interval of the members of a share group.',
  'share.isolation.level': 'With read_committed, a share group receives no records of open or aborted transactions.',
  'share.partition.max.record.locks': 'The maximum number of record locks in a share-partition.',
  'share.record.lock.duration.ms':
    'The duration of the acquisition lock. A record that is not acknowledged in this time is delivered again.',
  'share.renew.acknowledge.enable': 'Whether a member of a share group may renew the acquisition lock of a record.',
  'share.session.timeout.ms': 'A member of a share group is removed after this time without a heartbeat.',
  'streams.acceptable.recovery.lag':
    'The maximum lag at which a Kafka Streams client is considered caught up with a task. It is only sent to the members: the assignor does not use it.',
  'streams.assignment.interval.ms': 'The minimum time between two assignments of a streams group.',
  'streams.assignor.name': 'The task assignor of a streams group. Only the built-in assignor is accepted.',
  'streams.assignor.offload.enable': 'Whether the assignment of a streams group is computed in the background.',
  'streams.heartbeat.interval.ms': 'The heartbeat interval of the members of a streams group.',
  'streams.initial.rebalance.delay.ms':
    'How long a new streams group waits for more members before its first rebalance.',
  'streams.num.standby.replicas': 'The number of standby replicas of each task.',
  'streams.num.warmup.replicas': 'The maximum number of warm-up tasks.',
  'streams.rack.aware.assignment.tags':
    'The client tags that each member should have; a member is notified of missing tags. The tags do not affect the placement of standby tasks.',
  'streams.session.timeout.ms': 'A member of a streams group is removed after this time without a heartbeat.',
  'streams.task.offset.interval.ms': 'How often the members of a streams group report the offsets of their tasks.',
}
