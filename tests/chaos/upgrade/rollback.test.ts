/** The last release changes a log without its segment markers, which must not look like a loss afterwards. */
import assert from 'node:assert/strict'
import { readdirSync, rmSync } from 'node:fs'
import { test } from 'node:test'
import { Kafka } from '@ottla/client/kafka'
import { BrokerProcess } from '../../support/broker-process.ts'
import { OTTLA, run, succeed } from '../../support/processes.ts'
import { commandOf, releases } from '../../support/releases.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'

const TOPICS = {
  compacted: { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0.01', 'file.delete.delay.ms': '0' },
  expiring: { 'retention.bytes': '2000000', 'file.delete.delay.ms': '0' },
  whole: {},
}
/** Each record fills a segment. */
const VALUE = 'x'.repeat(600_000)
const OFTEN = ['log.initial.task.delay.ms', 'log.retention.check.interval.ms', 'log.cleaner.backoff.ms']
const NEVER = ['--set', 'log.initial.task.delay.ms=3600000', '--set', 'log.cleaner.backoff.ms=3600000']

for (const stop of ['stop', 'kill'] as const) {
  test(`a rollback, its compaction and retention, a ${stop} and another upgrade leave no segment missing`, async () => {
    await using directory = new TempDirectory('rollback')
    const dataDir = directory.of('data')
    const segmentsOf = (topic: string) => readdirSync(`${dataDir}/${topic}-0`).filter((name) => name.endsWith('.log'))
    {
      await using broker = await BrokerProcess.start({ dataDir, args: NEVER })
      await using kafka = new Kafka({ brokers: broker.bootstrap })
      const topics = Object.entries(TOPICS).map(([name, configs]) => ({
        name,
        partitions: 1,
        configs: { ...configs, 'segment.bytes': '1048576' },
      }))
      await (await kafka.admin()).createTopics(topics)
      const producer = await kafka.producer()
      for (let sent = 0; sent < 6; sent++)
        for (const { name } of topics) await producer.send(name, { key: 'key', value: VALUE })
      await succeed(OTTLA, ['topic', 'alter', 'compacted', '--set', 'segment.bytes=9000000', '-b', broker.bootstrap])
      await kafka.close()
      await broker.stop()
    }
    assert.deepEqual(
      Object.keys(TOPICS).map((topic) => segmentsOf(topic).length),
      [6, 6, 6],
    )
    {
      const args = OFTEN.flatMap((name) => ['--set', `${name}=200`])
      await using old = await BrokerProcess.start({ dataDir, args, ottla: await commandOf(releases().at(-1)!.commit) })
      await waitUntil(
        'the deletions',
        () => segmentsOf('compacted').length === 2 && segmentsOf('expiring').length === 4,
      )
      await old[stop]()
    }
    // The one real loss shows that the logs were checked.
    rmSync(`${dataDir}/whole-0/${segmentsOf('whole').toSorted()[2]}`)
    await using broker = await BrokerProcess.start({ dataDir, args: NEVER })
    await broker.untilPrinted(/log\.segment-missing/)
    const { output } = await run(OTTLA, ['top', '--once', '-b', broker.bootstrap])
    assert.match(
      String(output).replaceAll(/\s+/g, ' '),
      /whole-0 with the offsets 2 to 2 are missing.* Put their files back/,
    )
    await broker.stop()
    assert.equal(broker.logLines.filter((line) => /\berror\b|segment-missing/i.test(line)).length, 1, broker.errors)
  })
}
