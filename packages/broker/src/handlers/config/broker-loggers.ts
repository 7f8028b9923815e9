/**
 * Changes the log levels of this broker (KIP-412), with Kafka's checks. They are not stored, so a restart of the
 * process resets them.
 */

import { LEVEL_NAMES, type LevelName, LOGGER_NAMES, type Logger, ROOT_LOGGER } from '@ottla/base/logging'
import { ProtocolError } from '@ottla/protocol'
import type { ConfigChange } from '../../cluster/commands/controller-client.ts'
import { invalidRequest } from '../request/reply-errors.ts'

/** Applies all changes, or none if one is invalid. */
export function alterLoggers(
  { levels }: Logger,
  changes: readonly ConfigChange[],
  { validateOnly }: { validateOnly: boolean },
): ProtocolError | null {
  if (levels === undefined)
    return new ProtocolError('INVALID_CONFIG', 'This broker logs through its application, which sets the log levels')
  const problem = changes.map(problemOf).find((one) => one !== null) ?? null
  if (problem !== null || validateOnly) return problem
  for (const { key, operation, value } of changes) {
    if (operation === 'set') levels.set(key, value as LevelName)
    else levels.unset(key)
  }
  return null
}

function problemOf({ key, operation, value }: ConfigChange): ProtocolError | null {
  if (operation !== 'set' && operation !== 'delete')
    return invalidRequest(`${operation.toUpperCase()} operation is not allowed for the BROKER_LOGGER resource`)
  if (!LOGGER_NAMES.includes(key))
    return new ProtocolError(
      'INVALID_CONFIG',
      `Logger ${key} does not exist! The loggers are ${LOGGER_NAMES.join(', ')}`,
    )
  if (operation === 'delete')
    return key === ROOT_LOGGER ? invalidRequest('Removing the log level of the root logger is not allowed') : null
  if (LEVEL_NAMES.includes(value as LevelName)) return null
  const valid = LEVEL_NAMES.join(', ')
  return new ProtocolError('INVALID_CONFIG', `Cannot set the log level of ${key} to ${value}: the levels are ${valid}`)
}
