/** kafka-reassign-partitions moves a replica between log directories, while the broker is killed. */
import assert from 'node:assert/strict'
import { existsSync, writeFileSync } from 'node:fs'
import { systemTimers } from '@ottla/base/time'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { reserveAddress } from '../../support/ports.ts'
import { OTTLA } from '../../support/processes.ts'
import { waitUntil } from '../../support/wait-until.ts'
import type { ToolCheck } from './tool-check.ts'
import type { ToolSession } from './tool-session.ts'

const TOPIC = 'reassigned'
const TOOL = 'kafka-reassign-partitions'

export const DIRECTORY_MOVE_CHECKS: readonly ToolCheck[] = [
  { name: 'kafka-reassign-partitions: log directories', run: moveBetweenDirectories },
]

/**
 * Moves a replica to another log directory while a producer writes to it, and kills the broker during and after the
 * move.
 */
async function moveBetweenDirectories(shared: ToolSession): Promise<void> {
  const [from, to] = [shared.directory.of('disk-1'), shared.directory.of('disk-2')]
  const listen = await reserveAddress()
  await using brokers = new AsyncDisposableStack()
  const start = async () => {
    const broker = brokers.use(
      BrokerProcess.of([OTTLA, 'start', '--listen', listen, '--set', `log.dirs=${from},${to}`]),
    )
    await broker.ready()
    return broker
  }
  let broker = await start()
  const session = shared.at(broker, from)
  await using client = await openClient({ bootstrap: listen })
  await createTopics(client, [{ name: TOPIC, partitions: 1, configs: { 'segment.bytes': '4194304' } }])
  await using producer = new Producer(client)
  let sent = 0
  const send = (count: number) =>
    producer.sendBatch(
      TOPIC,
      Array.from({ length: count }, () => ({ value: `${sent++}`.padEnd(1000) })),
    )
  for (let batch = 0; batch < 60; batch++) await send(1000)
  let isOver = false
  const load = (async () => {
    for (; !isOver; await systemTimers.sleep(10)) await send(10)
  })()
  load.catch(() => {})
  try {
    const partitions = [{ topic: TOPIC, partition: 0, replicas: [1], log_dirs: [to] }]
    const plan = ['--reassignment-json-file', fileOf(session, 'directories.json', { version: 1, partitions })]
    const throttle = (bytesPerSecond: number) => ['--replica-alter-log-dirs-throttle', `${bytesPerSecond}`]
    assert.match(
      await session.succeed(TOOL, ['--execute', ...plan, ...throttle(200_000)]),
      /Successfully started moving log directory/,
    )
    assert.match(await session.succeed('kafka-log-dirs', ['--describe', '--topic-list', TOPIC]), /"isFuture":true/)
    await broker.kill()
    session.note('kill -9 the broker, and restart it')
    broker = await start()
    assert.match(await session.succeed(TOOL, ['--verify', ...plan]), /Reassignment of replica .* is still in progress/)
    await session.succeed(TOOL, ['--execute', '--additional', ...plan, ...throttle(30_000_000)])
    await waitUntil('the move to be committed', () => existsSync(`${to}/${TOPIC}-0`), { intervalMs: 1 })
    await broker.kill()
    session.note('kill -9 the broker, and restart it')
    broker = await start()
    const verified = await session.succeed(TOOL, ['--verify', ...plan])
    assert.match(verified, /Reassignment of replica .* completed successfully.*Clearing broker-level throttles/s)
  } finally {
    isOver = true
    await load
  }
  assert.equal(existsSync(`${from}/${TOPIC}-0`), false)
  const values = await readValues(client, TOPIC)
  assert.equal(values.length, sent)
  assert.equal(
    values.findIndex((value, offset) => Number(value) !== offset),
    -1,
  )
  session.note(`read all ${sent} acknowledged records, each once and in order`)
}

function fileOf({ directory }: ToolSession, name: string, content: unknown): string {
  const path = directory.of(name)
  writeFileSync(path, JSON.stringify(content))
  return path
}
