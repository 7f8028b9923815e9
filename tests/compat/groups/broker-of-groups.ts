/** Starts a broker with the settings for consumer group tests. */
import { BrokerProcess } from '../../support/broker-process.ts'
import { HEARTBEAT_MS, SESSION_MS } from './test-group.ts'

/** How long a new group waits for more members. Each new member restarts this delay. */
const INITIAL_REBALANCE_DELAY_MS = 2000

const SETTINGS = {
  // With a single offsets partition, an observer can read all groups from one log.
  'offsets.topic.num.partitions': 1,
  'group.initial.rebalance.delay.ms': INITIAL_REBALANCE_DELAY_MS,
  'group.min.session.timeout.ms': SESSION_MS,
  'group.consumer.min.session.timeout.ms': SESSION_MS,
  'group.consumer.session.timeout.ms': SESSION_MS,
  'group.consumer.min.heartbeat.interval.ms': HEARTBEAT_MS,
  'group.consumer.heartbeat.interval.ms': HEARTBEAT_MS,
}

/** `listen` is the address of a broker that was killed. The new broker reuses that address. */
export async function startBrokerOfGroups(options: { dataDir: string; listen?: string }): Promise<BrokerProcess> {
  const args = Object.entries(SETTINGS).flatMap(([name, value]) => ['--set', `${name}=${value}`])
  return await BrokerProcess.start({ ...options, args })
}
