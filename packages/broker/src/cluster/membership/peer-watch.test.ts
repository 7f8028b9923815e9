import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ConnectOptions, MemoryNetwork, NetworkError } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { FakeBroker } from '@ottla/client/testing/fake-broker.ts'
import { loadConfig } from '@ottla/config'
import { type MetadataImage, unresponsiveReportKey } from '@ottla/metadata'
import { clusterImage } from '../../testing/plan-image.ts'
import { ControllerWatch } from './controller-watch.ts'

const { config } = loadConfig({ overrides: { 'broker.session.timeout.ms': '3000' } })
const START_MS = 50_000

interface State {
  controller: 'responds' | 'refuses' | 'is silent' | 'outlasts an abort'
  image: MetadataImage
}

/** Broker 2 watches broker 1, which is the controller. Times count from the start. */
async function watching(controller: State['controller'], fields: Partial<MetadataImage> = {}) {
  const time = new FakeTime({ isAlone: true })
  const hosts = new MemoryNetwork({ timers: time })
  await FakeBroker.start(hosts.join('host-1'), 9092)
  time.advance(START_MS)
  const state: State = { controller, image: { ...clusterImage([]), controllerId: 1, controllerEpoch: 17, ...fields } }
  const [own, probesMs, calls] = [hosts.join('host-2'), [] as number[], [] as string[]]
  const connect = async (options: ConnectOptions) => {
    assert.ok(probesMs.push(time.monotonicMs() - START_MS) < 100)
    if (state.controller === 'responds') return await own.connect(options)
    if (state.controller === 'is silent') await time.sleep(options.timeoutMs, options)
    if (state.controller === 'outlasts an abort') await time.sleep(300)
    throw new NetworkError('no connection', 'ECONNREFUSED')
  }
  const record = (name: string) => (id: number, role?: string) =>
    void calls.push(`${name} ${role} ${id} at ${time.monotonicMs() - START_MS}`)
  const watch = new ControllerWatch({
    brokerId: 2,
    image: () => state.image,
    config: () => config,
    clock: time,
    timers: time,
    network: { connect, listen: () => assert.fail() },
    reports: { report: record('report'), withdraw: record('withdraw') },
  })
  return { time, hosts, state, watch, probesMs, calls }
}

type Watching = Awaited<ReturnType<typeof watching>>

const [REPORT, WITHDRAW] = ['report controller 1 at', 'withdraw controller 1 at']
const respond = ({ state }: Watching) => Object.assign(state, { controller: 'responds' })
const dispose = ({ watch }: Watching) => watch[Symbol.asyncDispose]()
const elect = (fields: Partial<MetadataImage>) => (one: Watching) => Object.assign(one.state.image, fields)

const CHECKS: [rule: string, State['controller'], atMs: number, change: (one: Watching) => unknown, calls: string[]][] =
  [
    ['that responds within a session timeout is not reported', 'refuses', 2_900, respond, []],
    [
      'is reported after a session timeout, until it responds',
      'refuses',
      3_600,
      respond,
      [`${REPORT} 3000`, `${REPORT} 3500`, `${WITHDRAW} 4000`],
    ],
    ['that is silent gets three attempts', 'is silent', 4_100, respond, [`${REPORT} 4000`, `${WITHDRAW} 4500`]],
    [
      'is no longer reported in its next term',
      'refuses',
      3_100,
      elect({ controllerEpoch: 18 }),
      [`${REPORT} 3000`, `${WITHDRAW} 3500`],
    ],
    ['that is replaced during the last attempt is not reported', 'is silent', 3_900, elect({ controllerId: 3 }), []],
    ['is neither reported nor cleared after a shutdown', 'refuses', 3_100, dispose, [`${REPORT} 3000`]],
  ]

for (const [rule, controller, atMs, change, calls] of CHECKS) {
  test(`a controller ${rule}`, async () => {
    const one = await watching(controller)
    one.watch.check()
    one.time.after(atMs, () => change(one))
    await one.time.run(10_000)
    assert.deepEqual([one.calls, one.hosts.openEnds], [calls, 0])
  })
}

const reported = (id: number) => new Map([[unresponsiveReportKey(id, 3), { sessionRevision: 20, revision: 21 }]])

const DOUBTS: [rule: string, fields: Partial<MetadataImage>, probesMs: number[]][] = [
  ['probes a reported controller, with a pause between probes', { silentReports: reported(1) }, [0, 600]],
  ['does not probe without a report', {}, []],
  ['does not probe after a report about another broker', { silentReports: reported(2) }, []],
  ['does not probe itself', { silentReports: reported(2), controllerId: 2 }, []],
  ['does not probe an unregistered controller', { silentReports: reported(9), controllerId: 9 }, []],
  ['cannot probe a listener that the controller lacks', { silentReports: reported(1), controllerListener: 'NEW' }, []],
]

for (const [rule, fields, expected] of DOUBTS) {
  test(`a broker ${rule}`, async () => {
    const { time, state, watch, probesMs } = await watching('responds', fields)
    for (let count = 0; count < 3; count++) {
      watch.publish(state.image)
      await time.run(300)
    }
    assert.deepEqual(probesMs, expected)
  })
}

test('a controller without a usable listener is reported', async () => {
  const { time, watch, calls } = await watching('responds', { controllerListener: 'NEW' })
  watch.check()
  await time.run(3_000)
  assert.deepEqual(calls, [`${REPORT} 3000`])
})

test('a shutdown aborts a probe', async () => {
  const { time, watch } = await watching('is silent')
  watch.check()
  await time.run(100)
  await time.until(watch[Symbol.asyncDispose](), { withinMs: 1 })
  assert.deepEqual([time.monotonicMs() - START_MS, time.pendingTimers], [100, 0])
})

test('a shutdown waits until the aborted probe has ended', async () => {
  const { time, watch } = await watching('outlasts an abort')
  watch.check()
  await time.run(100)
  await time.until(watch[Symbol.asyncDispose](), { withinMs: 1_000 })
  assert.equal(time.monotonicMs() - START_MS, 300)
})
