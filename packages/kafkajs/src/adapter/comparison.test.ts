/**
 * Runs each scenario on real kafkajs and on the adapter, each with its own broker, and compares what they have
 * observed.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { inspect } from 'node:util'
import { SCENARIOS } from './testing/scenarios.ts'
import { staged } from './testing/stage.ts'
import type { LibraryName } from './testing/world.ts'

const SETTINGS = {
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:ANONYMOUS',
}

async function observed(library: LibraryName, title: string): Promise<string> {
  const result = await staged(SCENARIOS[title]!, { library, settings: SETTINGS })
  return inspect(result, { depth: null, sorted: true, maxArrayLength: null, compact: false })
}

describe('the adapter behaves like kafkajs', () => {
  for (const title of Object.keys(SCENARIOS))
    test(title, async () => assert.equal(await observed('adapter', title), await observed('kafkajs', title)))
})
