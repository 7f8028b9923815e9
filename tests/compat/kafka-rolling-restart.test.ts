/** `ottla cluster restart` and `ottla broker can-stop` on three nodes of Apache Kafka that are both brokers and KRaft controllers. */
import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { test } from 'node:test'
import { ApacheKafka, kafkaObstacle, reserveKafkaPorts, TOOL_JVM } from '../support/apache-kafka.ts'
import { Child } from '../support/child.ts'
import { ottlaAt } from '../support/ottla-command.ts'
import { OTTLA } from '../support/processes.ts'
import { TempDirectory } from '../support/temp-directory.ts'

const IDS = [1, 2, 3]

test('restarts Apache Kafka, and keeps the majority of its controllers', {
  skip: kafkaObstacle() ?? false,
}, async (t) => {
  using directory = new TempDirectory('kafka-restart')
  await using stack = new AsyncDisposableStack()
  const ports = await Array.fromAsync(IDS, reserveKafkaPorts)
  const voters = IDS.map((id) => `${id}@127.0.0.1:${ports[id - 1]!.controllerPort}`).join(',')
  const nodes = new Map<number, ApacheKafka>()
  const start = async (id: number): Promise<void> => {
    mkdirSync(directory.of(`${id}`), { recursive: true })
    const settings = { 'node.id': `${id}`, 'controller.quorum.voters': voters, 'log.cleaner.enable': 'false' }
    const options = { directory: directory.of(`${id}`), ports: ports[id - 1], settings, jvm: TOOL_JVM }
    nodes.set(id, stack.use(await ApacheKafka.start(options)))
  }
  await Promise.all(IDS.map(start))
  const bootstrap = Array.from(nodes.values(), (node) => node.bootstrap).join(',')
  const ottla = ottlaAt(bootstrap)
  await ottla(['topic', 'create', 'orders', '--partitions', '3', '--replication-factor', '3'])

  const command = 'echo "requested $BROKER_ID"'
  await using run = new Child([OTTLA, 'cluster', 'restart', '--command', command, '--execute', '-b', bootstrap])
  const requests = () => Array.from(run.output.matchAll(/^requested (\d)$/gm), ([, id]) => Number(id))
  for (const step of IDS.keys()) {
    await run.until(`request ${step + 1}`, () => requests().length > step)
    const id = requests()[step]!
    await nodes.get(id)!.stop()
    assert.equal(requests().length, step + 1)
    await start(id)
  }
  await run.untilPrinted(/^Restarted 3 brokers/m)
  assert.deepEqual(requests().toSorted(), IDS)
  t.diagnostic(run.output)

  // The topic needs only one replica, so only the quorum is in the way.
  await nodes.get(requests()[2]!)!.stop()
  const denied = await ottla(['broker', 'can-stop', `${requests()[0]}`, '--wait', '5s'], { code: 1 })
  assert.match(denied, /__cluster_metadata-0 would have too few in-sync replicas/)
})
