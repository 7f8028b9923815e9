/**
 * `ottla cluster restart` upgrades six brokers in two racks from the last release, under load, while one of them dies.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openClient } from '@ottla/client'
import { createTopics, describeTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readTopic } from '@ottla/client/testing/whole-topic.ts'
import { BrokerCluster } from '../../support/broker-cluster.ts'
import { Child } from '../../support/child.ts'
import { reservePorts } from '../../support/ports.ts'
import { OTTLA } from '../../support/processes.ts'
import { commandOf, releases } from '../../support/releases.ts'

const BROKERS = 6
const SEND_INTERVAL_MS = 20
const RECORDS_MAX = 50_000
/** Any two brokers share a partition, so none may stop while another is down. Odd and even ids are the two racks. */
const ASSIGNMENTS = [
  [1, 2, 3],
  [2, 4, 5],
  [3, 4, 6],
  [4, 1, 5],
  [5, 6, 3],
  [6, 1, 2],
]

test('a rolling upgrade loses no record, fails no send, and waits for a dead broker', async (t) => {
  const ports = await reservePorts(BROKERS)
  await using cluster = await BrokerCluster.start({
    brokers: BROKERS,
    ottla: await commandOf(releases().at(-1)!.commit),
    listen: (id) => `127.0.0.${id}:${ports[id - 1]}`,
    args: (id) => ['--set', `broker.rack=rack-${id % 2}`],
  })
  await using client = await openClient({ bootstrap: cluster.bootstrap })
  const configs = { 'min.insync.replicas': '2' }
  const [created] = await createTopics(client, [{ name: 'orders', assignments: ASSIGNMENTS, configs }])
  assert.equal(created!.error, null)
  await using producer = new Producer(client)
  const sends: Promise<unknown>[] = []
  using load = setInterval(() => {
    const record = { partition: sends.length % ASSIGNMENTS.length, value: `${sends.length}` }
    if (sends.length < RECORDS_MAX) sends.push(producer.send('orders', record).then(() => null, String))
  }, SEND_INTERVAL_MS)

  // The command only asks for the restart, as one that deletes a pod does.
  const command = 'echo "requested $BROKER_ID on $HOST in $RACK."'
  const controllerId = await cluster.controllerId()
  await using run = new Child([OTTLA, 'cluster', 'restart', '--command', command, '--execute', '-b', cluster.bootstrap])
  const requests = () =>
    Array.from(run.output.matchAll(/^requested (\d) on 127.0.0.\1 in rack-\d\.$/gm), ([, id]) => Number(id))
  for (let step = 0; step < BROKERS; step++) {
    await run.until(`request ${step + 1}`, () => requests().length > step)
    const id = requests()[step]!
    await cluster.broker(id).stop()
    const dead = step === 1 ? requests()[0]! : null
    if (dead !== null) await cluster.broker(dead).kill()
    assert.equal(requests().length, step + 1)
    await cluster.restart(id)
    if (dead === null) continue
    await run.untilPrinted(new RegExp(`Waiting: without broker \\d, .* because broker ${dead} is down`))
    assert.equal(requests().length, step + 1)
    await cluster.restart(dead)
  }
  await run.untilPrinted(/^Restarted 6 brokers/m)
  assert.equal((await run.exited).exitCode, 0)
  load.close()

  assert.deepEqual([requests().toSorted(), requests().at(-1)], [cluster.ids.toSorted(), controllerId])
  assert.deepEqual(
    (await Promise.all(sends)).filter((error) => error !== null),
    [],
  )
  const stored = (await readTopic(client, 'orders')).map(({ value }) => Number(String(value)))
  assert.deepEqual(
    stored.sort((a, b) => a - b),
    [...sends.keys()],
  )
  const { partitions } = (await describeTopics(client, ['orders']))[0]!
  const displaced = partitions.filter(({ leader, replicas }) => leader !== replicas[0])
  // The command does not return the leaderships of the dead broker, which it has not restarted again.
  assert.ok(displaced.length <= 1, JSON.stringify(displaced))
  t.diagnostic(`${sends.length} records\n${run.output}`)
})
