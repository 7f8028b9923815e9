/** A cluster in fake time, with a client and its memory. */
import { seededRandom } from '@ottla/base'
import { MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { Broker } from '@ottla/broker'
import { loadedApis } from '@ottla/broker/testing/loaded-apis.ts'
import { openClient } from '@ottla/client'
import { MemoryStore, StoreView } from '@ottla/metadata/memory'
import { readCluster } from '../cluster/cluster-state.ts'
import { ClusterMemory } from '../cluster-memory.ts'

/** Starts a broker on each of the hosts, in fake time. The event loop of broker N is busy for N tenths of the time. */
export async function startCluster(
  stack: AsyncDisposableStack,
  hosts: string[],
  settings: Record<string, string> = {},
) {
  await loadedApis()
  const [time, store] = [new FakeTime({ isAlone: true }), new MemoryStore()]
  const network = new MemoryNetwork({ timers: time })
  const stop = (part: AsyncDisposable) => time.until(Promise.resolve(part[Symbol.asyncDispose]()))
  const portsOn = (host: string, seed: number) => {
    const random = seededRandom(seed)
    return { clock: time, timers: time, random, logger: new MemoryLogger(), network: network.join(host) }
  }
  const brokers: Broker[] = []
  for (const [index, host] of hosts.entries()) {
    const id = index + 1
    const eventLoopBusyMs = () => (time.monotonicMs() * id) / 10
    const ports = { ...portsOn(host, id), eventLoopBusyMs, openStore: async () => new StoreView(store) }
    const options = { host, port: 9092 + index, settings: { ...settings, 'node.id': `${id}` }, ports }
    brokers.push(stack.adopt(await time.until(Broker.start({ storage: 'memory', ...options })), stop))
  }
  const client = stack.adopt(await time.until(openClient({ bootstrap: 'a:9092', ports: portsOn('own', 9) })), stop)
  const memory = new ClusterMemory(time)
  const read = async () => {
    await time.until(time.sleep(5_000))
    return await time.until(readCluster({ client, memory }))
  }
  return { time, client, memory, brokers, stop, read }
}
