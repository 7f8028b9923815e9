/**
 * The Kafka Connect test: a worker with `exactly.once.source.support=enabled` writes the lines of a file to a topic,
 * and is killed and restarted meanwhile.
 */
import assert from 'node:assert/strict'
import { appendFileSync, writeFileSync } from 'node:fs'
import { systemTimers } from '@ottla/base/time'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { reservePort } from '../../support/ports.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import type { Step } from '../../support/transcript.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { jvmProgram } from '../foreign/toolchains.ts'
import type { TrialPlace } from './basics.ts'
import { Copier } from './copiers.ts'
import { Reading } from './reading.ts'

const TOPIC = 'lines'
const LINES = 900
const LINES_PER_POLL = 7
const KILLED_AT = [LINES / 3, (2 * LINES) / 3]
const WAIT_MS_MAX = 180_000

export async function writeLines({ bootstrap, replicas }: TrialPlace, steps: Step[]): Promise<string> {
  const command = await jvmProgram('FileLines', steps)
  using directory = new TempDirectory('connect')
  const port = await reservePort()
  const [file, properties] = [directory.of('lines.txt'), directory.of('worker.properties')]
  writeFileSync(file, '')
  writeFileSync(properties, workerSettings({ bootstrap, replicas, port }))
  await using client = await openClient({ bootstrap })
  const [made] = await createTopics(client, [{ name: TOPIC, partitions: 1, replicationFactor: replicas }])
  assert.equal(made!.error, null)

  // The connector's class is found on the class path.
  const javaArgs = [...command.slice(0, -1), 'org.apache.kafka.connect.cli.ConnectDistributed', properties]
  await using worker = new Copier(javaArgs as unknown as typeof command)
  await configure(`http://127.0.0.1:${port}`, file)
  const found = new Reading(client, TOPIC, 1)
  const wanted: string[] = []
  for (const until of [...KILLED_AT, LINES]) {
    while (wanted.length < until) {
      wanted.push(`line ${wanted.length}`)
      appendFileSync(file, `${wanted.at(-1)}\n`)
      await systemTimers.sleep(2)
    }
    // Wait until the worker is partway through the file.
    await found.untilCount(until - LINES / 6, WAIT_MS_MAX)
    if (until < LINES) worker.kill()
  }
  await found.untilCount(LINES, WAIT_MS_MAX)
  assert.deepEqual(found.values[0], wanted)
  return `${LINES} lines, ${worker.starts} processes`
}

function workerSettings({ bootstrap, replicas, port }: TrialPlace & { readonly port: number }): string {
  const topics = ['config', 'offset', 'status'].flatMap((name) => [
    `${name}.storage.topic=connect-${name}`,
    `${name}.storage.replication.factor=${replicas}`,
  ])
  return [
    `bootstrap.servers=${bootstrap}`,
    'group.id=connect',
    'exactly.once.source.support=enabled',
    `listeners=http://127.0.0.1:${port}`,
    'key.converter=org.apache.kafka.connect.storage.StringConverter',
    'value.converter=org.apache.kafka.connect.storage.StringConverter',
    'plugin.discovery=only_scan',
    'session.timeout.ms=6000',
    'heartbeat.interval.ms=500',
    'scheduled.rebalance.max.delay.ms=0',
    ...topics,
  ].join('\n')
}

async function configure(rest: string, file: string): Promise<void> {
  const config = {
    'connector.class': 'FileLines',
    'tasks.max': '1',
    'transaction.boundary': 'poll',
    file,
    topic: TOPIC,
    'lines.max': String(LINES_PER_POLL),
  }
  const request = { method: 'PUT', headers: { 'content-type': 'application/json' }, body: JSON.stringify(config) }
  const check = async () => {
    const response = await fetch(`${rest}/connectors/lines/config`, request).catch(() => null)
    if (response === null) return { missing: 'the worker does not respond' }
    return response.ok ? { found: true } : { missing: await response.text() }
  }
  await waitUntil('Connect to accept the connector', check, { timeoutMs: WAIT_MS_MAX })
}
