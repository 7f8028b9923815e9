import assert from 'node:assert/strict'
import { test } from 'node:test'
import { adminRequest, createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { AlterReplicaLogDirs } from '@ottla/protocol/apis/34-alter-replica-log-dirs.ts'
import { SimulatedCluster } from './cluster.ts'
import { DATA_DIRECTORY, SECOND_DIRECTORY } from './machine.ts'

const IDS = [1, 2, 3]

test('the leader and its followers move between log directories under load, without a change of the leader or the ISR', async () => {
  await using cluster = await SimulatedCluster.start({ seed: 'moves', twoDirectories: IDS, hasJournal: () => true })
  const { time } = cluster
  const client = await cluster.client()
  await time.until(createTopics(client, [{ name: 't', assignments: [IDS], configs: { 'min.insync.replicas': '2' } }]))
  const producer = new Producer(client)
  const sent: string[] = []
  let isOver = false
  const load = (async () => {
    for (; !isOver; await time.sleep(5)) {
      sent.push(`${sent.length}`)
      await producer.send('t', { partition: 0, value: sent.at(-1)! })
    }
  })()
  const directoryOn = (id: number) =>
    cluster
      .broker(id)
      .partitions()
      .find(({ topicName }) => topicName === 't')?.log.directory
  for (const path of [SECOND_DIRECTORY, DATA_DIRECTORY]) {
    for (const nodeId of IDS) {
      const request = { dirs: [{ path, topics: [{ name: 't', partitions: [0] }] }] }
      await time.until(adminRequest(client, { api: AlterReplicaLogDirs, request, reads: false, nodeId }, {}))
      await time.untilTrue(() => directoryOn(nodeId) === `${path}/t-0`)
      const count = sent.length
      await time.untilTrue(() => sent.length > count + 5)
    }
  }
  isOver = true
  await time.until(load)
  const { leader, isr, leaderEpoch, partitionEpoch } = cluster.image.topicsByName.get('t')!.partitions[0]!
  assert.deepEqual(
    { leader, isr, leaderEpoch, partitionEpoch },
    { leader: 1, isr: IDS, leaderEpoch: 0, partitionEpoch: 0 },
  )
  assert.deepEqual(await time.until(readValues(client, 't')), sent)
  for (const id of IDS)
    assert.deepEqual(
      cluster.logger(id).lines.filter(({ level }) => level === 'warn' || level === 'error'),
      [],
    )
  await time.until(Promise.resolve(producer[Symbol.asyncDispose]()))
  await time.until(Promise.resolve(client[Symbol.asyncDispose]()))
})
