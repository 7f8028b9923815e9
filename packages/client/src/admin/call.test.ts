import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NetworkError } from '@ottla/base/network'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { fakeCluster, metadataResponse } from '../testing/fake-broker.ts'
import { adminRequest } from './call.ts'

for (const [unknownMs, outcome] of [
  [1_000, 'succeeds'],
  [10_000, 'fails'],
] as const) {
  test(`a read ${outcome} if the broker's host name is unknown for ${unknownMs} ms`, async () => {
    const { time, broker, ports, open } = await fakeCluster()
    const response = metadataResponse({ names: [], partitions: 0 })
    broker.on(Metadata, () => ({ ...response, brokers: [{ nodeId: 1, host: 'new', port: 9092 }] }))
    const client = await open()
    await time.run(5_000)
    const knownMs = time.monotonicMs() + unknownMs
    const { connect } = ports.network
    ports.network.connect = async (options) => {
      if (time.monotonicMs() < knownMs) throw new NetworkError('Cannot connect to new:9092', 'ENOTFOUND')
      return await connect.call(ports.network, { ...options, host: 'broker' })
    }
    const reading = time.until(
      adminRequest(client, { api: Metadata, request: { topics: [] }, reads: true, nodeId: 1 }, {}),
    )
    if (outcome === 'succeeds') assert.equal((await reading).clusterId, 'c')
    else await assert.rejects(reading, { code: 'ENOTFOUND' })
  })
}
