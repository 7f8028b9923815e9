import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { OauthCluster } from '@ottla/broker/testing/oauth-cluster.ts'
import { Kafka } from '@ottla/client/kafka'
import { MemoryStateDirectory } from '../testing/memory-state-file.ts'
import { COUNTS, counting, WORDS } from '../testing/runtime-fixture.ts'

const SETTINGS = { 'offsets.topic.num.partitions': '1', 'transaction.state.log.num.partitions': '1' }
const TOKEN_SECONDS = 20

test('an application counts each record once, although its identity provider is down for longer than a token lives', async (t) => {
  t.mock.method(process, 'emitWarning', () => {})
  await using cluster = await OauthCluster.start(SETTINGS)
  const { time, brokers } = cluster
  let isDown = false
  const issue = () => cluster.token({ sub: 'root', exp: Math.floor(time.wallMs() / 1000) + TOKEN_SECONDS })
  const open = (host: string, token: () => string | Promise<string>) =>
    new Kafka({
      brokers: 'broker1:9092',
      sasl: { mechanism: 'oauthbearer', token },
      ports: { clock: time, timers: time, random: seededRandom(host.length), network: brokers[0]!.network.join(host) },
    })
  const run = async (): Promise<void> => {
    await using own = open('own', issue)
    await using kafka = open('application', () => (isDown ? Promise.reject(new TypeError('fetch failed')) : issue()))
    await (await own.admin()).createTopics([{ name: WORDS.name }, { name: COUNTS.name }])
    const stop = new AbortController()
    const state = { stateDirectory: 'state', openStateFile: new MemoryStateDirectory().open }
    const running = counting().app.run({ kafka, ...state, signal: stop.signal, onEvent: () => {} })
    let ended: unknown = 'running'
    running.catch((error) => (ended = error))
    for (let count = 1; count <= 20; count++) {
      isDown = count > 2 && count < 19
      await own.send(WORDS.name, { key: 'k', value: 'v' })
      await time.sleep(10_000)
    }
    await time.sleep(20_000)
    const assignments = [{ topic: COUNTS.name, partition: 0, from: 'beginning', until: 'end' } as const]
    const counts = await Array.fromAsync((await own.reader({ assignments, isolation: 'read_committed' })).records())
    assert.deepEqual([ended, `${counts.at(-1)?.value}`], ['running', '20'])
    stop.abort()
    await running.catch(() => {})
  }
  await time.until(run(), { withinMs: 600_000 })
})
