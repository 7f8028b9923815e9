/**
 * A broker whose package is replaced while it runs, as happens when configuration management installs first and
 * restarts later.
 */
import assert from 'node:assert/strict'
import { cpSync, readdirSync, renameSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { RawClient } from '@ottla/broker/testing/raw-client.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import { BrokerProcess } from '../support/broker-process.ts'
import { ottlaAt } from '../support/ottla-command.ts'
import { REPOSITORY } from '../support/processes.ts'
import { TempDirectory } from '../support/temp-directory.ts'

/** Starts a copy of the package, and then gives its files the names of another build. */
async function startAndReplace(directory: TempDirectory, args: readonly string[] = []): Promise<BrokerProcess> {
  const dist = directory.of('ottla/dist')
  cpSync(join(REPOSITORY, 'dist'), dist, { recursive: true })
  symlinkSync(join(REPOSITORY, 'node_modules'), directory.of('node_modules'))
  const broker = await BrokerProcess.start({
    dataDir: directory.of('data'),
    ottla: join(dist, 'ottla.cjs'),
    wrapper: [process.execPath],
    args,
  })
  for (const name of readdirSync(dist))
    renameSync(join(dist, name), join(dist, name.replace(/-[0-9a-f]{8}(?=\d*\.cjs$)/, '-00000000')))
  return broker
}

test('a broker loads no code of a newly installed version, asks for a restart, and still serves and stops cleanly', async () => {
  using directory = new TempDirectory('replaced-installation')
  await using broker = await startAndReplace(directory, ['--http', '127.0.0.1:0'])
  using admin = await RawClient.connect(broker.port)
  assert.equal(await admin.call(ListGroups, 0, {}), null)
  const rejected = await fetch(`http://${broker.bootstrap}/registry/subjects`)
  assert.match(`${rejected.status} ${await rejected.text()}`, /^503 .*restart this broker/)
  assert.match(await (await fetch(`${broker.httpUrl}/metrics`)).text(), /^ottla_build_info\{version=/m)
  using producer = await RawClient.connect(broker.port)
  const { topics } = await producer.request(Metadata, 4, { topics: [{ name: 't' }], allowAutoTopicCreation: true })
  assert.equal(topics.length, 1)
  assert.deepEqual(await broker.stop(), { exitCode: 0, signal: null })
  const errors = broker.logLines.map((line) => JSON.parse(line)).filter(({ level }) => level === 'error')
  assert.equal(errors.length, 1)
  assert.match(errors[0].message, /^Another version of Ottla was installed .* must be restarted\. .*ListGroups/)
})

test('after an installation, a supervisor says how to get a dead broker back, and exits when none is left', async () => {
  using directory = new TempDirectory('replaced-installation')
  await using supervisor = await startAndReplace(directory, ['--brokers', '2'])
  const logged = (event: string) =>
    supervisor.logLines
      .filter((line) => line.startsWith('{'))
      .map((line) => JSON.parse(line))
      .filter((line) => line.event === event)
  for (const { pid } of logged('supervisor.broker-started')) process.kill(pid, 'SIGKILL')
  assert.deepEqual(await supervisor.exited, { exitCode: 1, signal: null })
  assert.match(
    logged('supervisor.broker-exited')[0].message,
    /^Another version of Ottla was installed .* cannot be restarted automatically\. Stop "ottla start"/,
  )
  assert.equal(logged('supervisor.broker-started').length, 2)
})

test('after an installation, the brokers of a cluster still plan a rolling restart, and hand over their leaders', async () => {
  using directory = new TempDirectory('replaced-installation')
  await using supervisor = await startAndReplace(directory, ['--brokers', '3'])
  const lines = () => supervisor.logLines.filter((line) => line.startsWith('{')).map((line) => JSON.parse(line))
  const ottla = ottlaAt(supervisor.bootstrap)
  await ottla(['topic', 'create', 'orders', '--partitions', '12', '--replication-factor', '3'])
  await ottla(['produce', 'orders'], { file: 'v\n' })
  assert.match(await ottla(['cluster', 'restart']), /Nothing was restarted\. To restart/)
  process.kill(lines().findLast(({ event }) => event === 'supervisor.broker-started').pid, 'SIGTERM')
  await supervisor.untilPrinted(/supervisor\.broker-exited/)
  assert.deepEqual(
    lines().filter(({ level, event }) => level === 'error' && event !== 'supervisor.broker-exited'),
    [],
  )
})
