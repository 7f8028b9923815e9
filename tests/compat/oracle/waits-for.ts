/**
 * Rules of rules.md that cannot be tested yet, with what they wait for. They still count as rules without a
 * scenario. A rule with a scenario must not be here.
 */
const QUOTAS = 'quotas'
const BROKERS = 'several brokers'

export const WAITS_FOR: Readonly<Record<string, string>> = {
  '0.5': QUOTAS,
  '0.6': BROKERS,
  '2.5': BROKERS,
  '4.10': `${BROKERS}; a directory that fails, which Apache Kafka cannot be brought to from outside`,
  '5.16': 'a directory that fails, and tiered storage',
  '5.17': QUOTAS,
  '6.5': BROKERS,
  '8.2': `${BROKERS}, or a disk that fails; the coordinator’s own tests ask it of Ottla alone`,
  '9.25': 'a reader of `__consumer_offsets`, which holds the records of all runs',
  '12.3': `${BROKERS}: on a single one the markers of a transaction are written before another request comes`,
  '13.6': QUOTAS,
  '16.2': 'scenarios that wait for a check of what logs keep; tests/compat/tools asks it with Kafka’s own tools',
  '16.3': 'scenarios that wait for a compaction; tests/compat/tools asks it with Kafka’s own tools',
  '16.4': BROKERS,
  '16.7': BROKERS,
  '16.8': BROKERS,
  '16.9': BROKERS,
  '16.10': 'scenarios that stop and start a broker; the crash suites ask it of Ottla alone',
}
