/** The console's tasks on brokers and schemas, on two brokers of Apache Kafka. on-kafka.ts runs them. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { serveStandalone } from '@ottla/server/standalone'
import { KafkaCluster } from '../../support/kafka-cluster.ts'
import { moveTasks } from './move-tasks.ts'
import { createSchemasTopic, OPERATED_SETTINGS, type OperatedCluster } from './operated-cluster.ts'
import { schemaTasks } from './schema-tasks.ts'
import { SecuredConsole } from './secured-console.ts'

describe('the console on two brokers of Apache Kafka, with a registry', () => {
  const stack = new AsyncDisposableStack()
  let cluster: OperatedCluster

  before(async () => {
    const brokers = { brokers: 2, settings: () => OPERATED_SETTINGS, moreListener: 'LOGIN' }
    const first = stack.use(await KafkaCluster.start(brokers)).broker(1)
    const [plaintext, login] = [first.bootstrap, `${first.host}:${first.morePort}`]
    const serve = async (name: string, bootstrap: string, mechanisms: 'SCRAM-SHA-256'[]): Promise<string> => {
      const options = { host: '127.0.0.1', port: 0, settings: {}, logger: new MemoryLogger() }
      const { port } = stack.use(
        await serveStandalone(name, { ...options, cluster: { bootstrap, mechanisms, tls: null, shortcuts: [] } }),
      )
      return `http://127.0.0.1:${port}`
    }
    const registry = {
      'console.schema.registry.url': await serve('registry', plaintext, []),
      'console.shared.changes': 'schemas',
    }
    const console = stack.use(await SecuredConsole.start({ kind: 'kafka', plaintext, login, settings: registry }))
    await createSchemasTopic(console)
    cluster = { console, origins: [console.browser.origin, await serve('console', login, ['SCRAM-SHA-256'])] }
  })
  after(() => stack.disposeAsync())

  moveTasks(() => cluster)
  schemaTasks('external', () => ({ console: cluster.console, origin: cluster.origins[0] }))

  test('no page fails, contacts another host, or violates the content security policy', () => {
    assert.deepEqual(cluster.console.browser.problems, [])
  })
})
