/** Tests an application that copies a topic in transactions while it is killed and restarted. */
import assert from 'node:assert/strict'
import { systemTimers } from '@ottla/base/time'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import type { Command } from '../foreign/toolchains.ts'
import type { TrialPlace } from './basics.ts'
import { Copier } from './copiers.ts'
import { Reading } from './reading.ts'

const PARTITIONS = 3
const RECORDS = 600
const PAUSE_MS = 10
const KILLED_AT = [RECORDS / 3, (2 * RECORDS) / 3]
const WAIT_MS_MAX = 120_000

export async function copyOnce(command: Command, { bootstrap, replicas }: TrialPlace): Promise<string> {
  await using client = await openClient({ bootstrap })
  const [source, target] = ['source', 'target'] as const
  const topics = [source, target].map((name) => ({ name, partitions: PARTITIONS, replicationFactor: replicas }))
  for (const { error } of await createTopics(client, topics)) assert.equal(error, null)
  await using copier = new Copier([...command, bootstrap, source, target, 'copier'])
  await using producer = new Producer(client)
  const wanted: string[][] = Array.from({ length: PARTITIONS }, () => [])
  for (let number = 0; number < RECORDS; number++) {
    const partition = number % PARTITIONS
    wanted[partition]!.push(`${number}`)
    await producer.send(source, { partition, value: `${number}` })
    if (KILLED_AT.includes(number)) copier.kill()
    await systemTimers.sleep(PAUSE_MS)
  }
  const found = new Reading(client, target, PARTITIONS)
  await found.untilCount(RECORDS, WAIT_MS_MAX).catch((error: Error) => {
    throw new Error(`${error.message}\n${copier.events.join('\n')}`)
  })
  assert.deepEqual(found.values, wanted)
  return `${RECORDS} records, ${copier.starts} processes`
}
