import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fakeCluster } from '@ottla/client/testing/fake-broker.ts'
import { errorCode } from '@ottla/protocol'
import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { alterTopicConfigs } from './topic-configs.ts'

test('thousands of topics are changed in requests of 500, and only a deleted topic is no failure', async () => {
  const { time, broker, open } = await fakeCluster()
  const sizes: number[] = []
  const codes: Record<string, number> = {
    gone: errorCode('UNKNOWN_TOPIC_OR_PARTITION'),
    secret: errorCode('TOPIC_AUTHORIZATION_FAILED'),
  }
  broker.on(IncrementalAlterConfigs, ({ resources }) => {
    sizes.push(resources.length)
    return {
      responses: resources.map((one) => ({ ...one, errorCode: codes[one.resourceName] ?? 0, errorMessage: null })),
    }
  })
  const client = await open()
  const alter = (topics: string[]) => time.until(alterTopicConfigs(client, new Map(topics.map((topic) => [topic, []]))))
  await alter(['gone', ...Array.from({ length: 999 }, (_, i) => `t${i}`)])
  assert.deepEqual(sizes, [500, 500])
  await assert.rejects(alter(['secret']), { error: 'TOPIC_AUTHORIZATION_FAILED', message: /alter .* "secret"/ })
})
