import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred, seededRandom } from '@ottla/base'
import { MemoryDisk } from '@ottla/base/disk'
import { MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { MemoryStore, memoryContent } from '@ottla/metadata/memory'
import { Broker, type BrokerPorts } from '../broker.ts'

function machine() {
  const time = new FakeTime()
  const disk = new MemoryDisk({ random: seededRandom(1), clock: time })
  const [network, content] = [new MemoryNetwork({ timers: time }).join('broker'), memoryContent()]
  const openStore = async () => new MemoryStore({ content })
  const start = (signal: AbortSignal, own: Partial<BrokerPorts> = {}) => {
    const ports = { clock: time, timers: time, disk, network, logger: new MemoryLogger(), openStore, ...own }
    return Broker.start({ storage: 'memory', dataDirectory: '/data', signal, ports })
  }
  return { time, disk, start }
}

test('a signal ends a startup that waits for the metadata store, and the store is closed if it opens later', async () => {
  const { time, start } = machine()
  const stop = new AbortController()
  const opening = deferred<MemoryStore>()
  const starting = start(stop.signal, { openStore: () => opening.promise })
  await time.run(1000)
  stop.abort(new Error('SIGTERM'))
  await assert.rejects(starting, /SIGTERM/)
  let isClosed = false
  opening.resolve({
    [Symbol.asyncDispose]: async () => {
      isClosed = true
    },
  } as MemoryStore)
  const next = await time.until(start(new AbortController().signal))
  assert.ok(isClosed)
  await time.until(next[Symbol.asyncDispose]())
})

for (const point of ['broker.opening-logs', 'broker.logs-opened']) {
  test(`a clean startup that is interrupted at ${point} ends with a clean shutdown`, async () => {
    const { time, disk, start } = machine()
    const stop = new AbortController()
    const first = await time.until(start(new AbortController().signal))
    await time.until(first[Symbol.asyncDispose]())
    const marker = () => disk.readFile('/data/.kafka_cleanshutdown').toString()
    const before = marker()
    const reach = (reached: string) => reached === point && stop.abort(new Error('SIGTERM'))
    const probes = { reach, buggify: () => false, knob: () => undefined } as unknown as BrokerPorts['probes']
    await assert.rejects(time.until(start(stop.signal, { probes })), /SIGTERM/)
    assert.notEqual(marker(), before, 'The marker has the new broker epoch')
  })
}
