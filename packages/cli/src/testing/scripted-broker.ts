/** A command line for one scripted broker, which leads the two partitions of the topic `t`. */
import { MemoryDisk } from '@ottla/base/disk'
import { FakeBroker, fakeCluster, metadataResponse } from '@ottla/client/testing/fake-broker.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { DescribeCluster } from '@ottla/protocol/apis/60-describe-cluster.ts'
import { runInMemory } from './cli-fixture.ts'

/** Every command is interrupted after this time. */
export const INTERRUPT_MS = 10_000

export async function scriptedBroker() {
  const { time, network } = await fakeCluster({ isAlone: true })
  const broker = await FakeBroker.start(network.join('own'), 9092)
  const address = { host: 'own', port: 9092 }
  const metadata = metadataResponse({ names: ['t'], partitions: 2 })
  broker.on(Metadata, () => ({ ...metadata, brokers: [{ nodeId: 1, ...address }] }))
  broker.on(DescribeCluster, () => ({
    errorCode: 0,
    clusterId: 'c',
    controllerId: 1,
    brokers: [{ brokerId: 1, ...address }],
  }))
  const files = new MemoryDisk()
  const run = async (line: string) => {
    const interrupting = new AbortController()
    const startMs = time.monotonicMs()
    time.after(INTERRUPT_MS, () => interrupting.abort())
    const outcome = await runInMemory({ time, network, signal: interrupting.signal }, line.split(' '), files)
    return { ...outcome, tookMs: time.monotonicMs() - startMs }
  }
  return { broker, files, run }
}
