/** Checks the settings of groups and of client metrics subscriptions. */

import { nearest } from '@ottla/base'
import type { ProtocolError } from '@ottla/protocol'
import { STREAMS_ASSIGNOR } from './assignor-names.ts'
import type { BrokerConfig } from './broker-config.ts'
import { clientPattern } from './client-pattern.ts'
import type { ConfigKey } from './key.ts'
import { CLIENT_METRICS_RESOURCE_KEYS, GROUP_RESOURCE_KEYS, LINK_RESOURCE_KEYS } from './tables.ts'
import { items, matchesType, violation } from './values.ts'

/**
 * Returns the effective value of a group setting: the group's override, otherwise the broker's setting for all groups,
 * otherwise the default.
 */
export function groupValue(key: ConfigKey, own: ReadonlyMap<string, string>, broker: BrokerConfig): string {
  return own.get(key.name) ?? (key.defaultFrom === undefined ? null : broker.text(key.defaultFrom)) ?? key.defaultValue!
}

/** Validates a group's overrides. Returns the first error message, or null if they are valid. */
export function groupConfigProblem(own: ReadonlyMap<string, string>, broker: BrokerConfig): string | null {
  for (const [name, value] of own) {
    const key = GROUP_RESOURCE_KEYS.get(name)
    if (key === undefined) return `Unknown group config name: ${name}`
    const wrong = violation(key, value) ?? boundProblem(key, Number(value), broker)
    if (wrong !== null) return `Invalid value ${value} for configuration ${name}: ${wrong}`
  }
  if (own.get('errors.deadletterqueue.topic.name')?.startsWith('__') === true)
    return 'errors.deadletterqueue.topic.name must not begin with __, which is reserved for internal topics'
  const assignor = own.get('streams.assignor.name')
  if (assignor !== undefined && assignor !== STREAMS_ASSIGNOR)
    return `streams.assignor.name must be ${STREAMS_ASSIGNOR}, the only assignor of streams groups`
  return heartbeatProblem(own, broker)
}

function boundProblem(key: ConfigKey, value: number, broker: BrokerConfig): string | null {
  if (key.minFrom !== undefined && value < broker.int(key.minFrom))
    return `less than ${key.minFrom}=${broker.text(key.minFrom)}`
  if (key.maxFrom !== undefined && value > broker.int(key.maxFrom))
    return `more than ${key.maxFrom}=${broker.text(key.maxFrom)}`
  return null
}

function heartbeatProblem(own: ReadonlyMap<string, string>, broker: BrokerConfig): string | null {
  for (const kind of ['consumer', 'share', 'streams']) {
    const session = GROUP_RESOURCE_KEYS.get(`${kind}.session.timeout.ms`)!
    const heartbeat = GROUP_RESOURCE_KEYS.get(`${kind}.heartbeat.interval.ms`)!
    if (Number(groupValue(heartbeat, own, broker)) >= Number(groupValue(session, own, broker))) {
      return `${heartbeat.name} must be less than ${session.name}`
    }
  }
  return null
}

/**
 * Like `groupConfigProblem`, but also returns the error code, because Kafka uses a different code for a wrong type or
 * an invalid `match`.
 */
export function clientMetricsConfigProblem(
  own: ReadonlyMap<string, string>,
): { error: 'INVALID_CONFIG' | 'INVALID_REQUEST'; message: string } | null {
  for (const [name, value] of own) {
    const key = CLIENT_METRICS_RESOURCE_KEYS.get(name)
    if (key === undefined) return { error: 'INVALID_REQUEST', message: `Unknown client metrics configuration: ${name}` }
    const wrong = violation(key, value) ?? (name === 'match' ? patternProblem(value) : null)
    if (wrong === null) continue
    const error = name === 'match' || !matchesType(key, value) ? 'INVALID_CONFIG' : 'INVALID_REQUEST'
    return { error, message: `Invalid value ${value} for configuration ${name}: ${wrong}` }
  }
  return null
}

/** Validates a value such as `client_id=orders.*,client_software_name=librdkafka`. */
function patternProblem(matches: string): string | null {
  for (const item of items(matches)) {
    try {
      clientPattern(item.slice(item.indexOf('=') + 1).trim(), 'The pattern')
    } catch (error) {
      return (error as ProtocolError).message
    }
  }
  return null
}

/**
 * Validates a cluster link's settings. Returns the first error message, or null if they are valid. The message never
 * includes a sensitive value.
 */
export function linkConfigProblem(own: ReadonlyMap<string, string>): string | null {
  for (const [name, value] of own) {
    const key = LINK_RESOURCE_KEYS.get(name)
    if (key === undefined) {
      const meant = nearest(name, LINK_RESOURCE_KEYS.keys())
      return `Unknown link configuration: ${name}${meant === null ? '' : ` (did you mean ${meant}?)`}`
    }
    const wrong = violation(key, value)
    if (wrong !== null) return `Invalid value${key.sensitive ? '' : ` ${value}`} for configuration ${name}: ${wrong}`
  }
  if (!own.has('bootstrap.servers')) return 'A cluster link requires bootstrap.servers'
  if (own.get('sasl.mechanism')?.trim() === 'GSSAPI' && !own.has('sasl.kerberos.service.name'))
    return 'sasl.mechanism=GSSAPI needs sasl.kerberos.service.name'
  const isLoggingIn = own.get('security.protocol')?.startsWith('SASL') === true
  const missing = isLoggingIn ? ['sasl.mechanism', 'sasl.jaas.config'].find((name) => !own.has(name)) : undefined
  return missing === undefined ? null : `security.protocol=${own.get('security.protocol')} needs ${missing}`
}
