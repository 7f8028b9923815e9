import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { Broker } from '@ottla/broker'
import { loadedApis } from '@ottla/broker/testing/loaded-apis.ts'
import { openClient } from '@ottla/client'
import { MemoryStore, StoreView } from '@ottla/metadata/memory'
import { brokerHosts } from './broker-hosts.ts'

const CASES: [rule: string, seen: string[], hosts: string[]][] = [
  ['each name that the client sees is a host', ['x', 'y', 'z'], ['x', 'y', 'z']],
  ['the brokers of a host keep the name that the client sees', ['X.', 'x', 'y'], ['x', 'x', 'y']],
  ['hosts behind one name are separated by their inter-broker endpoints', ['lb', 'lb', 'lb'], ['a', 'a', 'b']],
  ['a broker that does not respond keeps its name', ['lb', 'lb', 'lb', 'lb'], ['a', 'a', 'b', 'lb']],
]

for (const [rule, seen, hosts] of CASES) {
  test(rule, async () => {
    await loadedApis()
    const [time, store] = [new FakeTime({ isAlone: true }), new MemoryStore()]
    const network = new MemoryNetwork({ timers: time })
    await using stack = new AsyncDisposableStack()
    const stop = (part: AsyncDisposable) => time.until(Promise.resolve(part[Symbol.asyncDispose]()))
    const portsOn = (host: string, seed: number) => {
      const random = seededRandom(seed)
      return { clock: time, timers: time, random, logger: new MemoryLogger(), network: network.join(host) }
    }
    for (const [id, host] of ['a', 'a', 'b'].entries()) {
      const ports = { ...portsOn(host, id), openStore: async () => new StoreView(store) }
      const options = { host, port: 9092 + id, settings: { 'node.id': `${id}` }, ports }
      stack.adopt(await time.until(Broker.start({ storage: 'memory', ...options })), stop)
    }
    const client = stack.adopt(await time.until(openClient({ bootstrap: 'a:9092', ports: portsOn('own', 9) })), stop)
    const listed = seen.map((host, nodeId) => ({ nodeId, host }))
    assert.deepEqual([...(await time.until(brokerHosts(client, listed))).values()], hosts)
  })
}
