/**
 * Finds the options of an instance that have no effect. They are warnings and not errors, because earlier releases
 * accepted them.
 */
import { checkOptions } from '@ottla/client'
import type { InstanceContext } from './context.ts'
import { REQUIRED_CONFIGS } from './layout.ts'

/** The committer sets these options of its producer. */
const PRODUCER_FIXED = [
  ...['transactionalId', 'transactionTimeoutMs', 'deliveryTimeoutMs', 'requestTimeoutMs'],
  ...['autoCreateTopics', 'isRelay'],
]

export function reportIgnoredOptions(context: InstanceContext): void {
  const { topology, settings } = context
  const { producer, topicConfigs, showsProgress, until } = settings
  const fixed = Object.keys(producer ?? {}).filter((name) => PRODUCER_FIXED.includes(name))
  const messages = [
    ...topology.ignoredOptions,
    ...checkOptions('Producer', producer ?? {}).map((name) => `"producer" has no option "${name}"`),
    ...fixed.map((name) => `"${name}" in "producer" has no effect, because the instance manages its transactions`),
    ...Object.entries(topicConfigs ?? {})
      .filter(([name, value]) => REQUIRED_CONFIGS.some((configs) => (configs[name] ?? value) !== value))
      .map(([name]) => `"${name}" in "topicConfigs" does not apply to the internal topics that need their own value`),
    ...(showsProgress === true && until === undefined ? ['"showsProgress" has no effect without "until"'] : []),
  ]
  for (const message of messages) context.warn('OTTLA_IGNORED_OPTION', message)
}
