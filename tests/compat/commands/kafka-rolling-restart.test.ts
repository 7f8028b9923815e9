/**
 * `ottla cluster restart` and `ottla broker can-stop` on three nodes of Apache Kafka that are both brokers and KRaft
 * controllers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { kafkaObstacle } from '../../support/apache-kafka.ts'
import { Child } from '../../support/child.ts'
import { KafkaCluster } from '../../support/kafka-cluster.ts'
import { ottlaAt } from '../../support/ottla-command.ts'
import { OTTLA } from '../../support/processes.ts'

const IDS = [1, 2, 3]

test('restarts Apache Kafka, and keeps the majority of its controllers', {
  skip: kafkaObstacle() ?? false,
}, async (t) => {
  const settings = () => ({ 'log.cleaner.enable': 'false' })
  await using cluster = await KafkaCluster.start({ brokers: IDS.length, hasQuorum: true, settings })
  const { bootstrap } = cluster
  const ottla = ottlaAt(bootstrap)
  await ottla(['topic', 'create', 'orders', '--partitions', '3', '--replication-factor', '3'])

  const command = 'echo "requested $BROKER_ID"'
  await using run = new Child([OTTLA, 'cluster', 'restart', '--command', command, '--execute', '-b', bootstrap])
  const requests = () => Array.from(run.output.matchAll(/^requested (\d)$/gm), ([, id]) => Number(id))
  for (const step of IDS.keys()) {
    await run.until(`request ${step + 1}`, () => requests().length > step)
    const id = requests()[step]!
    await cluster.broker(id).stop()
    assert.equal(requests().length, step + 1)
    await cluster.restart(id)
  }
  await run.untilPrinted(/^Restarted 3 brokers/m)
  assert.deepEqual(requests().toSorted(), IDS)
  t.diagnostic(run.output)

  // The topic needs only one replica, so only the quorum is in the way.
  await cluster.broker(requests()[2]!).stop()
  const denied = await ottla(['broker', 'can-stop', `${requests()[0]}`, '--wait', '5s'], { code: 1 })
  assert.match(denied, /__cluster_metadata-0 would have too few in-sync replicas/)
})
