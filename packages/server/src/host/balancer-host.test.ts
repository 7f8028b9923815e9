import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BalancerStatus, Step } from '@ottla/balance'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { configFor, type ServiceTrail } from '@ottla/broker/options'
import { BalancerHost } from './balancer-host.ts'

const MOVE = { topic: 't', partition: 0, from: [1], to: [2], bytes: 700, reason: 'replaces failed broker 1' }

function stepOf(state: BalancerStatus['state'], more: Partial<Step> = {}): Step {
  const status = { state, message: '', running: [], next: [], pendingMoves: 0, pendingBytes: 0 }
  return { status, started: [], observedMs: 0, hasWork: false, pauseMs: 1_000, ...more }
}

/** Runs a host whose thread responds with these steps. After the last, the controller is elsewhere. */
async function hosted(steps: readonly (Step | Error)[], settings: Record<string, string>) {
  const [time, logger] = [new FakeTime(), new MemoryLogger()]
  const { config } = configFor({ storage: 'memory', settings })
  const [urls, audited] = [[] as string[], [] as unknown[]]
  const trail = { isRecording: true, begin: () => (events: readonly unknown[]) => void audited.push(...events) }
  const query = async (url: string): Promise<Step> => {
    const step = steps[urls.push(url) - 1]!
    if (step instanceof Error) throw step
    return step
  }
  const host = new BalancerHost({
    query,
    logger,
    timers: time,
    config: () => (urls.length < steps.length ? config : null),
    trail: () => trail as unknown as ServiceTrail,
  })
  await time.until(host.run(new AbortController().signal))
  return {
    host,
    urls,
    audited,
    events: logger.lines.map(({ fields }) => `${fields['event']}`.replace('balancer.', '')),
  }
}

const [IDLE, BLOCKED, OFF] = [stepOf('idle'), stepOf('blocked'), stepOf('off')]
const MOVING = stepOf('moving', { started: [MOVE], hasWork: true })

const CASES: readonly (readonly [rule: string, isEnabled: boolean, (Step | Error)[], steps: number, events: string])[] =
  [
    ['no step runs outside the controller', true, [], 0, ''],
    ['a state is logged once', true, [IDLE, IDLE, BLOCKED, BLOCKED], 4, 'state-changed blocked'],
    ['each move is logged', true, [MOVING, MOVING], 2, 'move-started state-changed move-started'],
    [
      'a failed thread blocks the balancer until it has restarted',
      true,
      [new Error('Out of memory'), IDLE],
      2,
      'blocked state-changed',
    ],
    [
      'a balancer that is off runs until it has no work',
      false,
      [stepOf('off', { hasWork: true }), OFF, OFF],
      2,
      'state-changed',
    ],
    [
      'a failed thread may have left a throttle',
      false,
      [new Error('Out of memory'), OFF, OFF],
      2,
      'blocked state-changed',
    ],
  ]

for (const [rule, isEnabled, steps, count, expected] of CASES) {
  test(rule, async () => {
    const { urls, events } = await hosted(steps, { 'balancer.enable': `${isEnabled}` })
    assert.deepEqual([urls.length, events.join(' ')], [count, expected])
  })
}

test('the settings reach the step, and its moves reach the metrics and the audit trail', async () => {
  const settings = { 'balancer.enable': 'true', 'balancer.exclude.topics': 'a,b*', 'balancer.broker.failure.ms': '5' }
  const { host, urls, audited } = await hosted([MOVING, MOVING, BLOCKED], settings)
  assert.deepEqual(JSON.parse(new URLSearchParams(urls[0]!.split('?')[1]).get('settings')!), {
    isEnabled: true,
    brokerFailureMs: 5,
    bytesPerSecond: 50 * 2 ** 20,
    excludedTopics: ['a', 'b*'],
    excludedBrokers: [],
  })
  const samples = host.metrics().match(/(?<=^ottla_balancer_).*/gm)
  assert.deepEqual(samples, [
    'blocked 1',
    'pending_moves 0',
    'pending_bytes 0',
    'moves_total 2',
    'moved_bytes_total 1400',
  ])
  const { topic: name, ...data } = MOVE
  const event = { service: 'balancer', operation: 'MovePartition', activity: 'update', status: 'success' }
  assert.deepEqual(audited, Array(2).fill({ ...event, resource: { type: 'topic', name, data } }))
})
