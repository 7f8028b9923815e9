/** The settings that Kafka does not have, for the comparison with its responses. */
import { OTTLA_BROKER_KEYS } from '../ottla-keys.ts'
import { OTTLA_TOPIC_KEYS } from '../topic-keys.ts'

export const OWN_SETTINGS: readonly string[] = [...OTTLA_BROKER_KEYS, ...OTTLA_TOPIC_KEYS].map(({ name }) => name)
