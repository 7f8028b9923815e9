/**
 * Rules of rules.json that cannot be tested yet, with the prerequisite that each lacks. They are still counted as rules
 * without a scenario. A rule that has a scenario must not be listed here.
 */
const QUOTAS = 'quotas'
const BROKERS = 'several brokers'

export const WAITS_FOR: Readonly<Record<string, string>> = {
  '0.5': QUOTAS,
  '0.6': BROKERS,
  '2.5': BROKERS,
  '4.10': `${BROKERS}; a log directory failure, which cannot be triggered in Apache Kafka from outside`,
  '5.16': 'a directory that fails, and tiered storage',
  '5.17': QUOTAS,
  '6.5': BROKERS,
  '8.2': `${BROKERS}, or a disk failure; the coordinator’s unit tests check this for Ottla only`,
  '9.25': 'a reader of `__consumer_offsets`, which holds the records of all runs',
  '12.3': `${BROKERS}: a single broker writes the transaction markers before another request arrives`,
  '13.6': QUOTAS,
  '16.2': 'scenarios that wait for a retention check; tests/compat/tools checks this with Kafka’s tools',
  '16.3': 'scenarios that wait for a compaction; tests/compat/tools checks this with Kafka’s tools',
  '16.4': BROKERS,
  '16.7': BROKERS,
  '16.8': BROKERS,
  '16.9': BROKERS,
  '16.10': 'scenarios that restart a broker; the crash tests check this for Ottla only',
}
