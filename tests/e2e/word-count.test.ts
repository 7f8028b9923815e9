import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Kafka } from '@ottla/client/kafka'
import { TestCluster } from '@ottla/testing'
import { Child } from '../support/child.ts'
import { ottlaAt } from '../support/ottla-command.ts'
import { REPOSITORY, run } from '../support/processes.ts'
import { TempDirectory } from '../support/temp-directory.ts'

const EXAMPLE = `${REPOSITORY}examples/streams/word-count.ts`
const APPLICATION = 'word-count-lines-counts'

test('the word count example resumes after a kill, shuts down cleanly, and can be reset', async (context) => {
  await using cluster = await TestCluster.start({ topics: [{ name: 'lines', partitions: 2 }, { name: 'counts' }] })
  await using kafka = new Kafka({ brokers: cluster.bootstrap })
  using state = new TempDirectory('word-count')
  const [producer, ottla] = [await kafka.producer(), ottlaAt(cluster.bootstrap)]
  const args = [EXAMPLE, '--brokers', cluster.bootstrap, '--from', 'lines', '--to', 'counts', '--state', state.path]
  const counts = async (): Promise<string[]> => {
    const assignments = [{ topic: 'counts', partition: 0, from: 'beginning', until: 'end' } as const]
    await using reader = await kafka.reader({ assignments, isolation: 'read_committed' })
    return (await Array.fromAsync(reader.records(), ({ key, value }) => `${key}=${value}`)).sort()
  }
  const countLine = async (value: string, total: number) => {
    await producer.send('lines', { value })
    const child = new Child([process.execPath, ...args])
    context.after(() => child.kill())
    await child.until(`${total} counts`, async () => (await counts()).length >= total)
    return child
  }

  const killed = await countLine('To be, or not to be', 6)
  await killed.kill()
  const stopped = await countLine('\ufeffBe  café\r\n', 8)
  assert.match((await run(process.execPath, args)).errors, /another instance is using it/)
  assert.match(await ottla(['streams', 'reset', APPLICATION], { code: 1 }), /Stop all instances first/)
  assert.deepEqual(await stopped.stop(), { exitCode: 0, signal: null })
  assert.deepEqual(await counts(), ['be=1', 'be=2', 'be=3', 'café=1', 'not=1', 'or=1', 'to=1', 'to=2'])

  assert.match(await ottla(['streams', 'reset', APPLICATION, '--state', 'count'], { code: 4 }), /It has: counts/)
  assert.match(await ottla(['streams', 'reset', APPLICATION, '--dry-run']), /Would delete group.*Nothing was deleted/s)
  assert.match(await ottla(['streams', 'reset', APPLICATION]), /Deleted topic word-count-lines-counts-catalog/)
  const topics = await (await kafka.admin()).listTopics()
  assert.deepEqual(
    topics.filter(({ isInternal }) => !isInternal).map(({ name }) => name),
    ['counts', 'lines'],
  )
})
