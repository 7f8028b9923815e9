/** Runs the chart's CronJob and monitor, and the Job of docs/operate/backup.md, with the values of that page. */
import assert from 'node:assert/strict'
import { BUCKET, S3Server } from '@ottla/base/testing/s3-server.ts'
import { Child } from '../../support/child.ts'
import { manualBlocks } from '../../support/manual-blocks.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { json, PATIENCE, Release, THREE_BROKERS } from './release.ts'
import type { TestCluster } from './test-cluster.ts'

const NAMESPACE = 'backups'
/** Each pod has its own network namespace, in which a relay leads from this port to the bucket. */
const RELAY_PORT = 9000
const RELAY = `const net = require('node:net'), to = new URL(process.argv[1])
net.createServer((socket) => require('node:stream').pipeline(socket, net.connect(to.port, to.hostname), socket, () => {}))
  .listen(${RELAY_PORT}, '127.0.0.1')`

export async function backups(cluster: TestCluster): Promise<string> {
  const { plane } = cluster
  await using stack = new AsyncDisposableStack()
  const directory = stack.use(new TempDirectory('backups'))
  const server = stack.use(await S3Server.start({ address: cluster.hosts.clientAddress }))
  const release = stack.use(await Release.prepare(cluster, NAMESPACE))
  const kubectl = (...args: string[]) => plane.succeed('kubectl', [...args, `--namespace=${NAMESPACE}`])
  stack.defer(async () => void (await kubectl('delete', 'cronjobs,deployments', '--all')))
  const relayed = new Set<string>()
  const until = (what: string, check: () => Promise<boolean>) => {
    const relayAndCheck = () => {
      for (const { host } of ['backup', 'backup-monitor', 'restore'].flatMap((component) => cluster.pods(component))) {
        if (!relayed.has(host.address))
          stack.use(new Child([...host.wrapper, process.execPath, '-e', RELAY, server.endpoint]))
        relayed.add(host.address)
      }
      return check()
    }
    return waitUntil(what, relayAndCheck, PATIENCE)
  }
  const [values, job] = manualBlocks()
    .filter(({ page, language }) => page === 'docs/operate/backup.md' && language === 'yaml')
    .map(({ code }, index) => {
      const text = code
        .replace(/s3:\/\/my-backups\/prod\?/, `s3://${BUCKET}/prod?endpoint=http://127.0.0.1:${RELAY_PORT}&`)
        .replace('NAMESPACE', NAMESPACE)
        .replace('  template:\n', '  template:\n    metadata: { labels: { app.kubernetes.io/component: restore } }\n')
      return directory.write(`${index}.yaml`, [text])
    })
  const stringData = { AWS_ACCESS_KEY_ID: 'key', AWS_SECRET_ACCESS_KEY: 'secret', AWS_EC2_METADATA_DISABLED: 'true' }
  await plane.call(`POST /api/v1/namespaces/${NAMESPACE}/secrets`, { metadata: { name: 'backup-bucket' }, stringData })
  const flags = [THREE_BROKERS, '--set=brokers=1,etcd.enabled=false', `--values=${values}`]
  await release.deploy([...flags, json('apply.topics', [{ name: 'orders' }])])
  await release.ottla(['produce', 'orders'], 'first\n')
  await release.deploy([...flags, '--set=monitoring.enabled=true', json('backup.schedule', '* * * * *')])

  const hasSucceeded = async (kind: string, field: string) =>
    (await kubectl('get', kind, `--output=jsonpath={.status.${field}}`)) !== ''
  await until('a scheduled backup', () => hasSucceeded('cronjob/ottla-backup', 'lastSuccessfulTime'))
  await kubectl('patch', 'cronjob/ottla-backup', '--patch={"spec":{"suspend":true}}')
  const scrape = async () =>
    await (await fetch(`http://${cluster.pods('backup-monitor')[0]!.host.address}:9645/metrics`)).text()
  await until('the metric', async () => /timestamp_seconds\S+ [1-9]/.test(await scrape().catch(() => '')))
  assert.match(await scrape(), /age_max_seconds\S+ 93600\n/)

  await release.ottla(['topic', 'delete', 'orders'])
  await kubectl('create', `--filename=${job}`)
  await until('the restore', async () => {
    assert.ok(!(await hasSucceeded('job/ottla-restore', 'failed')), 'The restore has failed')
    return await hasSucceeded('job/ottla-restore', 'succeeded')
  })
  assert.equal(await release.ottla(['consume', 'orders']), 'first\n')
  return ''
}
