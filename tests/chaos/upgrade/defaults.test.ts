/** A broker gets an outdated file together with its upgrade from the last release, and is then rolled back. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { BrokerCluster } from '../../support/broker-cluster.ts'
import { reservePorts } from '../../support/ports.ts'
import { OTTLA, run } from '../../support/processes.ts'
import { commandOf, releases } from '../../support/releases.ts'
import { waitUntil } from '../../support/wait-until.ts'

test('an upgraded broker keeps the records that the brokers of the last release keep, and can be rolled back', async () => {
  const released = await commandOf(releases().at(-1)!.commit)
  const ports = await reservePorts(2)
  let retentionMs = -1
  await using cluster = await BrokerCluster.start({
    brokers: 2,
    ottla: released,
    listen: (id) => `127.0.0.1:${ports[id - 1]}`,
    settings: ['log.retention.check.interval.ms=200', 'log.initial.task.delay.ms=0'],
    args: (id) => ['--set', `log.retention.ms=${id === 2 ? retentionMs : -1}`],
  })
  await using client = await openClient({ bootstrap: cluster.bootstrap })
  await using producer = new Producer(client)
  const topics = [
    { name: 'ledger', assignments: [[2]] },
    { name: 'expiring', assignments: [[2]], configs: { 'retention.ms': '1' } },
  ]
  for (const { error } of await createTopics(client, topics)) assert.equal(error, null)
  await producer.send('ledger', { value: 'kept' })
  const restart = async (id: number, ottla: string): Promise<void> => {
    await cluster.broker(id).stop()
    await cluster.restart(id, { ottla })
  }
  /** The second deletion shows that a whole round of retention has passed. */
  const assertKept = async (): Promise<void> => {
    for (const value of ['first', 'second']) {
      await producer.send('expiring', { value })
      // A read fails if the deletion overtakes it.
      await waitUntil('a deletion', async () => (await readValues(client, 'expiring').catch(() => null))?.length === 0)
    }
    assert.deepEqual(await readValues(client, 'ledger'), ['kept'])
  }

  retentionMs = 1
  await restart(2, OTTLA)
  await assertKept()
  const { output } = await run(OTTLA, ['top', '--once', '-b', cluster.bootstrap])
  assert.match(
    `${output}`,
    /different defaults: log.retention.ms=1 on broker 2 \(127.0.0.1\), but log.retention.ms=-1 on/,
  )

  // The last release starts on the metadata with the published defaults of both brokers.
  await restart(1, released)
  retentionMs = -1
  await restart(2, released)
  await assertKept()
})
