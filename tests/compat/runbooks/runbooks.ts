/**
 * Lists the pages of the manual whose output a test compares with a real run. tests/guide.md describes how to add and
 * update one.
 */
import { describe, test } from 'node:test'
import { BrokerProcess } from '../../support/broker-process.ts'
import { needs, type ToolName } from '../../support/debian.ts'
import { ManualPage } from '../../support/manual-page.ts'
import { commandOf, releases } from '../../support/releases.ts'
import * as broker from './broker-pages.ts'
import * as cluster from './cluster-pages.ts'
import * as develop from './develop-pages.ts'
import * as recovery from './recovery-pages.ts'
import { createTopic, startBroker } from './states.ts'

/** The function that follows a page, and the programs that it needs. */
type Runbook = readonly [follow: (page: ManualPage) => Promise<void>, ...tools: ToolName[]]

/** The pages of docs/operate. The slowest come first. */
export const RUNBOOKS: Readonly<Record<string, Runbook>> = {
  backup: [recovery.backup],
  'disk-copies': [recovery.diskCopies],
  'restore-topic': [recovery.restoreTopic],
  'recover-metadata': [cluster.recoverMetadata, 'etcd-server'],
  clusters: [cluster.clusters, 'etcd-server'],
  troubleshooting: [cluster.troubleshooting, 'etcd-server'],
  migration: [broker.migration],
  etcd: [cluster.etcd, 'etcd-server'],
  security: [broker.security, 'openssl'],
  listeners: [broker.listeners, 'openssl'],
  scaling: [broker.scaling],
  'tiered-storage': [broker.tieredStorage],
  'recover-from-bucket': [recovery.recoverFromBucket],
  audit: [broker.audit, 'python3'],
  monitoring: [broker.monitoring],
  clients: [broker.clients],
  'schema-registry': [broker.schemaRegistry],
  apply: [broker.apply],
  'command-line': [broker.commandLine],
  configuration: [broker.configuration],
  quotas: [broker.quotas],
  storage: [broker.storage],
  production: [recovery.newClusterByMistake],
}

/** The pages of docs/develop that show the output of commands. */
export const DEVELOP_RUNBOOKS: Readonly<Record<string, Runbook>> = {
  csv: [develop.csv],
  'consumer-groups': [develop.consumerGroups],
  transactions: [develop.transactions],
  schemas: [develop.schemas],
  tables: [develop.tables],
}

/** These pages need an earlier release, so they belong to the long tier. */
export const RUNBOOKS_WITH_RELEASES: Readonly<Record<string, Runbook>> = { upgrading: [upgrading] }

export async function testRunbooks(runbooks: Readonly<Record<string, Runbook>>, folder = 'operate'): Promise<void> {
  // Each directory and process of the concurrent pages has a listener that removes it when this process exits.
  process.setMaxListeners(100)
  const options = await Array.fromAsync(Object.values(runbooks), ([, ...tools]) => needs(...tools))
  describe(`the runbooks of docs/${folder}`, { concurrency: 3 }, () => {
    for (const [index, [name, [follow]]] of Object.entries(runbooks).entries()) {
      test(`the commands of ${name}.md print what the page shows`, options[index], async () => {
        using page = new ManualPage(`docs/${folder}/${name}.md`)
        await follow(page)
        page.assertAllOutputCompared()
      })
    }
  })
}

async function upgrading(page: ManualPage): Promise<void> {
  const ottla = await commandOf(releases().find(({ name }) => name === '0.2.0')!.commit)
  await using old = await BrokerProcess.start({ ottla, dataDir: page.directory.of('data') })
  await createTopic(old, { name: 'orders' })
  await old.stop()
  await using _upgraded = await startBroker(page)
  await page.run('cluster features')
}
