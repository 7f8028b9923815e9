/** Runs the checks of check-types.ts. Only this file loads the parsers. */
import { createHash } from 'node:crypto'
import { unreachable } from '@ottla/base'
import { InvalidSchemaError, parseDefinition, type SchemaDefinition } from '@ottla/schemas/definition'
import type { Check, CheckOutcome, CheckResults, Source } from './check-types.ts'

/** 128 bits in base64url. */
const FINGERPRINT_LENGTH = 22

export function runCheck(check: Check): CheckOutcome {
  try {
    return { result: resultOf(check) }
  } catch (error) {
    if (error instanceof InvalidSchemaError) return { invalid: error.message }
    throw error
  }
}

function resultOf(check: Check): CheckResults[Check['kind']] {
  const definition = parse(check.source)
  switch (check.kind) {
    case 'parse': {
      const stored = check.normalize ? parse({ ...check.source, text: definition.normalizedText() }) : definition
      return {
        text: check.normalize ? definition.normalizedText() : definition.text,
        fingerprint: hashOf(stored.type, stored.identity()),
        lookupHash: hashOf(stored.type, stored.lookupKey()),
      }
    }
    case 'fields':
      return { names: definition.topLevelFields(), warnings: definition.warnings }
    case 'format':
      return definition.format(check.format)
    case 'can-read':
      return definition.checkCanRead(parse(check.writer), check)
    default:
      return unreachable(check)
  }
}

function parse({ type, text, references, isStored }: Source): SchemaDefinition {
  return parseDefinition(type, text, references, { isStored })
}

function hashOf(type: string, key: string): string {
  const hash = createHash('sha256').update(`${type} `).update(key)
  return hash.digest('base64url').slice(0, FINGERPRINT_LENGTH)
}
