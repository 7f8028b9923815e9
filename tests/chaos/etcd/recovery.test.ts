/** Tests `ottla cluster recover` with real processes and a real etcd. The simulator covers the faults around it. */
import assert from 'node:assert/strict'
import { statSync } from 'node:fs'
import { test } from 'node:test'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { needs } from '../../support/debian.ts'
import { EtcdMember } from '../../support/etcd-process.ts'
import { openStore } from '../../support/etcd-store.ts'
import { ottlaAt } from '../../support/ottla-command.ts'
import { OTTLA, run, succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { Load } from './load.ts'

const options = await needs('etcd-server')

/** A broker logs its hold before it binds its listeners, so only a connection shows that it serves. */
function untilServing(bootstrap: string): Promise<void> {
  return waitUntil('the listener', () =>
    openClient({ bootstrap }).then(
      async (client) => ({ found: await client[Symbol.asyncDispose]() }),
      (error: Error) => ({ missing: error.message }),
    ),
  )
}

test(
  'a standalone broker moves into etcd with its data, and can then be put on hold and recovered',
  options,
  async () => {
    await using etcd = await EtcdMember.start()
    using directory = new TempDirectory('recovery')
    const dataDir = directory.path
    const store = `etcd://${etcd.address}/grown`
    const args = ['--set', `metadata.store=${store}`, '--http', '127.0.0.1:0']

    await using standalone = await BrokerProcess.start({ dataDir })
    const listen = standalone.bootstrap
    const ottla = ottlaAt(listen)
    await using client = await openClient({ bootstrap: listen })
    await createTopics(client, [{ name: 't', partitions: 1, configs: { 'retention.ms': '-1' } }])
    await using load = new Load(client, 't')
    await load.more(5)
    await standalone.kill()

    await using stopped = BrokerProcess.launch({ dataDir, listen, args })
    await untilServing(listen)
    assert.match(await ottla(['top', '--once']), /PROBLEM: The cluster is on hold.*\n.*ottla cluster recover/)
    assert.equal((await stopped.stop()).exitCode, 0)

    await using broker = BrokerProcess.launch({ dataDir, listen, args })
    const plan = await ottlaAt(null)(['cluster', 'recover', store])
    assert.match(plan, /the copy of broker 1: 1 topic, 1 partition.*Nothing was changed/s)
    await succeed(OTTLA, ['cluster', 'recover', store, '--execute'])
    await broker.ready()
    await load.more(5)
    assert.equal(statSync(directory.of('.ottla_metadata_0')).mode & 0o777, 0o600)

    await using direct = await openStore({ addresses: [etcd.address], prefix: '/grown' })
    await direct.commit({ ifRevision: [], puts: [], deletes: (await direct.read('')).entries.map(({ key }) => key) })
    const readiness = await waitUntil('the reason', async () => {
      const response = await fetch(`${broker.httpUrl}/ready`).catch(() => null)
      const text = (await response?.text()) ?? ''
      return text.includes('on hold') ? { found: response!.status } : { missing: text }
    })
    assert.equal(readiness, 503)
    assert.match(await (await fetch(`${broker.httpUrl}/metrics`)).text(), /^ottla_cluster_on_hold 1$/m)
    const { plan: second } = JSON.parse(await ottlaAt(null)(['cluster', 'recover', store, '--execute', '--json']))
    assert.equal(second.timeline, 2)
    await load.more(5)
    await load.stop()
    assert.deepEqual(await readValues(client, 't'), load.acknowledged)
    assert.match(await ottla(['topic', 'describe', 't']), /retention\.ms\W+-1/)

    await broker.stop()
    const { errors } = await run(OTTLA, ['start', '--data', dataDir, '--listen', listen])
    assert.match(errors, /without etcd or PostgreSQL: its cluster keeps its metadata in one of them/)
  },
)
