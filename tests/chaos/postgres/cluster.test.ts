/**
 * Tests a broker process on PostgreSQL: the moves between all stores, and a failover that loses commits. `run.ts` has
 * three brokers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { needs } from '../../support/debian.ts'
import { EtcdMember } from '../../support/etcd-process.ts'
import { ottlaAt } from '../../support/ottla-command.ts'
import { reserveAddress } from '../../support/ports.ts'
import { PostgresServer, ROLE } from '../../support/postgres-process.ts'
import { postgresUrl } from '../../support/postgres-store.ts'
import { OTTLA, succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { Load } from '../etcd/load.ts'
import { TcpProxy } from '../etcd/tcp-proxy.ts'

test(
  'a cluster moves between the stores, and survives lost commits',
  await needs('postgresql', 'etcd-server'),
  async () => {
    await using stack = new AsyncDisposableStack()
    const etcd = stack.use(await EtcdMember.start())
    const primary = stack.use(await PostgresServer.start())
    const schema = await primary.createSchema()
    const link = stack.use(await TcpProxy.to(primary.port))
    const standby = stack.use(await primary.startStandby(link.port))
    const postgres = `${postgresUrl(`${primary.address},${standby.address}`, schema)}&connect_timeout=5`
    const dataDir = stack.use(new TempDirectory('moves')).path

    // The brokers must outlive the load, which waits for its last record.
    const brokers = stack.use(new AsyncDisposableStack())
    // Another process could take an ephemeral port while the broker restarts.
    const listen = await reserveAddress()
    let broker = brokers.use(await BrokerProcess.start({ dataDir, listen }))
    const ottla = ottlaAt(listen)
    const client = stack.use(await openClient({ bootstrap: listen }))
    await createTopics(client, [{ name: 't', partitions: 1 }])
    const load = stack.use(new Load(client, 't'))
    const recover = async (store: string): Promise<string> => {
      const { output } = await succeed(OTTLA, ['cluster', 'recover', store, '--execute'])
      await load.more(5)
      return output.toString()
    }
    const moveTo = async (store: string): Promise<string> => {
      assert.equal((await broker.stop()).exitCode, 0)
      const args = ['--set', `metadata.store=${store}`, '--http', '127.0.0.1:0']
      broker = brokers.use(BrokerProcess.launch({ dataDir, listen, args }))
      return await recover(store)
    }

    await load.more(5)
    assert.match(await moveTo(postgres), /PostgreSQL has: +none.*timeline 1/s)
    assert.match(broker.logLines.join('\n'), /the PostgreSQL schema \\?"postgres\.cluster_1\\?" has no metadata/)
    assert.match(await moveTo(`etcd://${etcd.address}/moved`), /etcd has: +none.*timeline 2/s)
    assert.match(await moveTo(postgres), /PostgreSQL has: +timeline 1.*timeline 3/s)

    await standby.caughtUpWith(primary)
    link.disconnect()
    await createTopics(client, [{ name: 'lost', partitions: 1, configs: { 'retention.ms': '-1' } }])
    await primary.crash()
    await load.more(5)
    // The command starts before the broker can notice the loss.
    broker.signal('SIGSTOP')
    await standby.promote()
    const resume = async (): Promise<void> => {
      const asked = "SELECT FROM pg_stat_activity WHERE application_name = 'recover' AND query LIKE '%\"seen\":{%'"
      const hasAsked = async () => (await standby.sql(asked)).length > 0
      await waitUntil('the command to wait for the hold', hasAsked).finally(() => broker.signal('SIGCONT'))
    }
    const [plan] = await Promise.all([recover(`${postgres}&application_name=recover`), resume()])
    assert.match(plan, /metadata in PostgreSQL is older than the disk of broker 1.*2 topics/s)
    assert.match(await ottla(['topic', 'describe', 'lost']), /retention\.ms\W+-1/)
    await load.stop()
    assert.deepEqual(await readValues(client, 't'), load.acknowledged)

    await broker.ready()
    const metrics = await (await fetch(`${broker.httpUrl}/metrics`)).text()
    assert.ok(![...broker.logLines, metrics].join().includes(ROLE.password))
  },
)
