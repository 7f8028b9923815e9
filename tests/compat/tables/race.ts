/**
 * Three `ottla table sync` race for one table while a producer writes, and are killed in turn. Iceberg's Java library
 * rewrites the table and expires its snapshots meanwhile. Then that library and pyiceberg must read exactly the
 * committed records.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { seededRandom } from '@ottla/base'
import { useVariables } from '@ottla/base/testing/s3-fixture.ts'
import { type Client, openClient } from '@ottla/client'
import { Producer } from '@ottla/client/producer'
import { BrokerProcess } from '../../support/broker-process.ts'
import { assertAtLeast } from '../../support/least-work.ts'
import { OTTLA, succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { icebergOracles } from './oracles.ts'
import { Background, compiled, startRestCatalog, startS3 } from './servers.ts'

const PARTITIONS = 3
const DAY_MS = 86_400_000
const READ_MS_MAX = 600_000

const { values, positionals } = parseArgs({
  options: { kills: { type: 'string', default: '50' }, seed: { type: 'string', default: 'tables' } },
  allowPositionals: true,
})
const places = positionals.length > 0 ? positionals : ['directory', 'rest']
assert.ok(
  places.every((place) => place === 'directory' || place === 'rest'),
  'The places are "directory" and "rest"',
)
const kills = Number(values.kills)
assert.ok(Number.isSafeInteger(kills) && kills > 0, '--kills must be a positive integer')

const random = seededRandom(values.seed)
const { python, classPath } = await icebergOracles()
using directory = new TempDirectory('tables')
const engine = await compiled('Engine', { classPath, folder: directory.path })
useVariables({ AWS_ACCESS_KEY_ID: 'key', AWS_SECRET_ACCESS_KEY: 'secret', AWS_REGION: 'us-east-1' })
await using broker = await BrokerProcess.start({ dataDir: directory.of('data') })
await using client = await openClient({ bootstrap: broker.bootstrap })

if (places.includes('directory')) await race('directory', directory.of('lake'), ['--warehouse', directory.of('lake')])
if (places.includes('rest')) {
  await using s3 = await startS3(python)
  await using server = await startRestCatalog(engine, directory.path)
  await race('rest', server.url, [
    '--catalog',
    server.url,
    '--namespace',
    'shop',
    '--warehouse',
    `s3://lake?endpoint=${s3.url}`,
  ])
}

async function race(topic: string, place: string, flags: readonly string[]): Promise<void> {
  const bootstrap = ['--bootstrap', broker.bootstrap]
  await succeed(OTTLA, ['topic', 'create', topic, '--partitions', String(PARTITIONS), ...bootstrap])
  const sync = ['table', 'sync', topic, ...flags, ...bootstrap]
  const tables = [topic, `${topic}_rejected`]
  const stopping = new AbortController()
  const producing = produce(client, topic, stopping.signal)
  await using java = new Background(['java', ...engine, 'maintain', place, ...tables])
  await java.ready()

  let [started, logs] = [0, '']
  const killInTurn = async (): Promise<void> => {
    while (started++ < kills) {
      await using writer = new Background([OTTLA, ...sync, '--commit-every', '200'])
      // A writer that is killed during its startup would test nothing.
      await writer.ready(/event=table\.committed/)
      await sleep(random.below(1_000))
      assert.equal(writer.child.exitCode, null, writer.output)
      logs += writer.output
    }
  }
  const killing = Promise.all([killInTurn(), killInTurn(), killInTurn()]).finally(() => stopping.abort())
  const [expected] = await Promise.all([producing, killing])
  assertAtLeast(10 * kills, { 'committed records': expected.length })
  java.child.stdin.end('\n')
  await java.ended
  const { output: last } = await succeed(OTTLA, [...sync, '--until', 'caught-up'])

  const operations = Map.groupBy(java.output.match(/^(rewrote|expired|saw|failed) .*/gm) ?? [], (line) => line)
  const counts = Array.from(operations, ([line, all]) => `${line} ${all.length} times`).sort()
  const events = Map.groupBy(logs.match(/table\.[a-z-]+/g) ?? [], (event) => event)
  console.log(`${topic}: ${kills} kills. Java ${counts.join(', ')}`)
  console.log(`The writers logged ${Array.from(events, ([event, all]) => `${event} ${all.length} times`).join(', ')}`)
  for (const line of new Set(logs.match(/ (WARN|ERROR) (?!.*event=table\.rejected).*/g))) console.log(line)
  console.log(`The last run:\n${last}`)
  for (const operation of ['rewrote manifests', 'rewrote files', 'expired snapshots', 'saw a cleaning'])
    assert.ok(operations.has(operation), java.output)
  assert.doesNotMatch(logs, /table\.stopped/)

  const options = { timeoutMs: READ_MS_MAX }
  const readers = {
    Java: [await succeed('java', [...engine, 'read', place, ...tables], options)],
    pyiceberg: await Promise.all(
      tables.map((name) => succeed(python, [join(import.meta.dirname, 'read-records.py'), place, name], options)),
    ),
  }
  for (const [reader, runs] of Object.entries(readers)) {
    const rows = runs.flatMap(({ output }) => String(output).trimEnd().split('\n'))
    assert.deepEqual(rows.sort(), expected.sort(), reader)
    console.log(
      `${reader} has read exactly the ${rows.length} committed records, ${rows.filter((row) => row.endsWith('rejected')).length} of them rejected`,
    )
  }
}

/**
 * Returns "partition offset id" for each committed record. Some transactions abort, some values do not fit, and some
 * times are old.
 */
async function produce(client: Client, topic: string, signal: AbortSignal): Promise<string[]> {
  await using producer = new Producer(client, { transactionalId: topic })
  const committed: string[] = []
  const abort = new Error('aborted on purpose')
  for (let id = 0; !signal.aborted; await sleep(100)) {
    const isAborted = random.below(5) === 0
    const transaction = producer.transaction(async (open) => {
      const sending = Array.from({ length: 30 }, async () => {
        const own = ++id
        const isRejected = own > 1_000 && random.below(50) === 0
        const value = JSON.stringify({
          id: isRejected ? { not: 'a number' } : own,
          [`field${Math.min(5, Math.floor(own / 2_000))}`]: 'x',
        })
        const timestampMs = Date.now() - (random.below(200) === 0 ? DAY_MS : 0)
        const { partition, offset } = await open.send(topic, { value, partition: own % PARTITIONS, timestampMs })
        return `${partition} ${offset} ${isRejected ? 'rejected' : own}`
      })
      const lines = await Promise.all(sending)
      if (isAborted) throw abort
      return lines
    })
    committed.push(...(await transaction.catch((error: unknown) => (error === abort ? [] : Promise.reject(error)))))
  }
  return committed
}
