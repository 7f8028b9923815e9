/** Runs each scenario on real kafkajs and on the adapter, each with its own topics and groups, and compares what they have observed. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { inspect } from 'node:util'
import { Broker } from '@ottla/broker'
import { SCENARIOS } from './testing/scenarios.ts'
import { Stage } from './testing/stage.ts'

let broker: Broker

before(async () => {
  const settings = {
    'group.initial.rebalance.delay.ms': '0',
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:ANONYMOUS',
  }
  broker = await Broker.start({ storage: 'memory', port: 0, settings })
})

after(() => broker[Symbol.asyncDispose]())

async function observed(library: 'kafkajs' | 'adapter', title: string): Promise<string> {
  const name = `${library}-${Object.keys(SCENARIOS).indexOf(title)}`
  await using stage = new Stage(library, { bootstrap: broker.bootstrap, name })
  const text = inspect(await SCENARIOS[title]!(stage), {
    depth: null,
    sorted: true,
    maxArrayLength: null,
    compact: false,
  })
  return text.replaceAll(name, 'NAME')
}

describe('the adapter behaves like kafkajs', () => {
  for (const title of Object.keys(SCENARIOS)) {
    test(title, async () => {
      const [actual, expected] = await Promise.all([observed('adapter', title), observed('kafkajs', title)])
      assert.equal(actual, expected)
    })
  }
})
