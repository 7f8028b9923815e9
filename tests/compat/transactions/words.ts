/**
 * The Kafka Streams test: application instances count words and join lines with names under `exactly_once_v2`, while
 * lines are produced. One instance is killed and restarted. Another instance joins later, and then stops.
 */
import assert from 'node:assert/strict'
import { systemTimers } from '@ottla/base/time'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { TempDirectory } from '../../support/temp-directory.ts'
import type { Step } from '../../support/transcript.ts'
import { jvmProgram } from '../foreign/toolchains.ts'
import type { TrialPlace } from './basics.ts'
import { Copier } from './copiers.ts'
import { Reading } from './reading.ts'

const PARTITIONS = 3
const LINES = 600
const WORDS = ['ein', 'zwei', 'drei', 'vier', 'fünf', 'sechs', 'sieben']
const KEYS = ['a', 'b', 'c', 'd', 'e']
const PAUSE_MS = 10
/** The fractions of the input at which one instance is killed, and at which another instance joins and leaves. */
const KILLED_AT = [0.3, 0.6]
const [JOINS_AT, LEAVES_AT] = [0.2, 0.5]
const WAIT_MS_MAX = 120_000

export interface WordsOptions {
  /** The group protocol of the instances. `streams` is KIP-1071. */
  readonly protocol: 'classic' | 'streams'
  readonly kafkaVersion: string
  /** Enables static membership, so that each instance keeps its tasks across a restart. */
  readonly isStatic?: boolean
}

export async function countWords(
  { bootstrap, replicas }: TrialPlace,
  steps: Step[],
  { protocol, kafkaVersion, isStatic = false }: WordsOptions,
): Promise<string> {
  const command = await jvmProgram('Words', steps, kafkaVersion)
  using directory = new TempDirectory('words')
  await using client = await openClient({ bootstrap })
  const [lines, names, counts, joined] = ['lines', 'names', 'counts', 'joined'].map((name) => `words-${name}`)
  const topics = [lines, names, counts, joined].map((name) => ({ name: name!, partitions: PARTITIONS }))
  for (const { error } of await createTopics(
    client,
    topics.map((topic) => ({ ...topic, replicationFactor: replicas })),
  ))
    assert.equal(error, null)
  await using producer = new Producer(client)
  const place = (key: string) => ({ key, partition: KEYS.indexOf(key) % PARTITIONS })
  for (const key of KEYS) await producer.send(names!, { ...place(key), value: key.toUpperCase() })

  const instance = (name: string) =>
    new Copier([...command, bootstrap, 'words', directory.of(name), protocol, ...(isStatic ? [name] : [])])
  await using first = instance('first')
  await using second = instance('second')
  await using visitors = new AsyncDisposableStack()
  let visitor: Copier | null = null
  const wanted = { counts: [] as string[], joined: [] as string[] }
  const counted = new Map<string, number>()
  for (let number = 0; number < LINES; number++) {
    const key = KEYS[number % KEYS.length]!
    const words = [WORDS[number % WORDS.length]!, WORDS[(number * number) % WORDS.length]!, `${number}`]
    const line = words.join(' ')
    for (const word of words) {
      const count = (counted.get(word) ?? 0) + 1
      counted.set(word, count)
      wanted.counts.push(`${word} ${count}`)
    }
    wanted.joined.push(`${key.toUpperCase()}: ${line}`)
    await producer.send(lines!, { ...place(key), value: line })
    if (KILLED_AT.includes(number / LINES)) second.kill()
    if (number === JOINS_AT * LINES) visitor = visitors.use(instance('visitor'))
    if (number === LEAVES_AT * LINES) await visitor?.stop()
    await systemTimers.sleep(PAUSE_MS)
  }

  const found = { counts: new Reading(client, counts!, PARTITIONS), joined: new Reading(client, joined!, PARTITIONS) }
  await found.counts.untilCount(wanted.counts.length, WAIT_MS_MAX)
  await found.joined.untilCount(LINES, WAIT_MS_MAX)
  assert.deepEqual(found.joined.values.flat().sort(), wanted.joined.sort())
  // Every update of a word's count must be emitted exactly once.
  assert.deepEqual(found.counts.values.flat().sort(), wanted.counts.sort())
  const all = [first, second, visitor!]
  const events = all.flatMap((each) => each.events)
  const starts = all.reduce((sum, each) => sum + each.starts, 0)
  return `${LINES} lines, ${starts} processes, ${events.length} errors seen by them`
}
