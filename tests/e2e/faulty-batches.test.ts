/**
 * With `produce.validation=checksum`, the batches of a faulty producer may fail a reader's request, but no process or
 * service.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LocalCluster } from '@ottla/broker/local-cluster'
import { openClient } from '@ottla/client'
import { alterGroupOffsets, createTopics } from '@ottla/client/admin'
import { BATCH_FAULTS, faultyBatch } from '@ottla/protocol/testing/faulty-batches.ts'
import { BrokerProcess } from '../support/broker-process.ts'
import { ottlaAt } from '../support/ottla-command.ts'
import { OTTLA, run } from '../support/processes.ts'
import { produce } from '../support/requests.ts'
import { TempDirectory } from '../support/temp-directory.ts'

/**
 * The faults that make a client's decoder throw. It returns the other records with their wrong offsets or timestamps.
 */
const UNDECODABLE = BATCH_FAULTS.filter((fault) => !/offsets|timestamps/.test(fault))

const gatewayPage = (partition: number): string => `/topics/t/records?partition=${partition}&from=1&limit=1`

/** Creates the topic `t`, and writes one faulty batch to each partition with acks=all. */
async function produceFaulty(bootstrap: string, replicas: readonly number[]): Promise<void> {
  await using client = await openClient({ bootstrap })
  const configs = { 'produce.validation': 'checksum', 'min.insync.replicas': String(replicas.length) }
  await createTopics(client, [{ name: 't', assignments: BATCH_FAULTS.map(() => replicas), configs }])
  const leader = await client.connections.to(replicas[0]!, 'main')
  for (const [partition, fault] of BATCH_FAULTS.entries()) {
    const { error } = await produce(leader, { topic: 't', partition }, faultyBatch(fault, { timestampMs: Date.now() }))
    assert.equal(error, 'NONE', fault)
  }
}

test('a follower replicates faulty batches', async () => {
  await using cluster = await LocalCluster.start({ brokers: 2, storage: 'memory', port: 0 })
  await produceFaulty(cluster.bootstrap, [1, 2])
})

test('recovery keeps faulty batches, and the console, the gateway, SQL and the log tools report or return them', async () => {
  using directory = new TempDirectory('faulty-batches')
  const dataDir = directory.of('data')
  await using killed = await BrokerProcess.start({ dataDir })
  await produceFaulty(killed.bootstrap, [1])
  await killed.kill()
  await using broker = await BrokerProcess.start({ dataDir })
  const textOf = async (path: string): Promise<string> => {
    const response = await fetch(`http://${broker.bootstrap}${path}`)
    return await response.text().catch(() => 'Cannot finish the response')
  }
  for (const [partition, fault] of BATCH_FAULTS.entries()) {
    const isUndecodable = UNDECODABLE.includes(fault)
    // The records before a surplus one are returned.
    const hidesSecond = isUndecodable && fault !== 'too many records'
    assert.match(await textOf(`/api/v1/topics/t/records?from=oldest&partition=${partition}`), /"type":"end"/, fault)
    assert.match(await textOf(`/api/v1/topics/t/records/${partition}/1`), hidesSecond ? /Cannot/ : /faulty/, fault)
    for (const path of hidesSecond ? [`/api/v1/topics/t/records/${partition}/1`, gatewayPage(partition)] : []) {
      const response = await fetch(`http://${broker.bootstrap}${path}`)
      const { code, message } = await response.json()
      assert.deepEqual([response.status, code], [502, 'CORRUPT_MESSAGE'], `${fault}: ${path}`)
      assert.ok(message.endsWith(`(offsets 0 to 2 of "t-${partition}")`), message)
    }
    assert.match(
      await textOf(`/topics/t/records?partition=${partition}`),
      isUndecodable ? /Cannot|faulty/ : /faulty/,
      fault,
    )
  }
  {
    await using client = await openClient({ bootstrap: broker.bootstrap })
    const offsets = BATCH_FAULTS.map((_, partition) => ({ topic: 't', partition, offset: 0 }))
    await alterGroupOffsets(client, 'stuck', { offsets })
  }
  for (const view of ['topic-figures?name=t', 'groups', 'groups/stuck', 'groups-behind']) {
    const response = await fetch(`http://${broker.bootstrap}/api/v1/${view}`)
    assert.equal(response.status, 200, `${view}: ${await response.text()}`)
  }
  assert.deepEqual(
    broker.logLines.filter((line) => line.includes('service.request-failed')),
    [],
  )
  assert.match(
    await ottlaAt(broker.bootstrap)(['sql', 'select count(*) from t'], { code: 1 }),
    /^ottla: Cannot (read|decompress)/,
  )
  assert.deepEqual(await broker.stop(), { exitCode: 0, signal: null })
  const segments = BATCH_FAULTS.map((_, partition) => `${dataDir}/t-${partition}/${'0'.repeat(20)}.log`)
  for (const args of [
    ['verify', '--deep', dataDir],
    ['dump', '--records', ...segments],
  ]) {
    const { exitCode, output } = await run(OTTLA, ['log', ...args])
    const reported = output.toString().match(/the records of the batch cannot be read/g)
    assert.deepEqual([exitCode, reported?.length], [1, UNDECODABLE.length])
  }
})
