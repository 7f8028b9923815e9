/** `ottla group` with the group of a Kafka Streams application. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryDisk } from '@ottla/base/disk'
import { systemClock } from '@ottla/base/time'
import { Broker } from '@ottla/broker'
import { fakeStreams } from '@ottla/cli/testing/cli-fixture.ts'
import { runCommand } from '@ottla/cli/testing/internals.ts'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { StreamsMember } from '../../support/streams-member.ts'

test('a streams group can be listed and described, and its offsets can be reset when it is empty', async () => {
  const settings = { 'group.streams.initial.rebalance.delay.ms': '0' }
  await using broker = await Broker.start({ storage: 'memory', port: 0, settings })
  await using client = await openClient({ bootstrap: broker.bootstrap })
  await createTopics(client, [{ name: 'in', partitions: 2 }])
  const run = async (...args: string[]): Promise<string> => {
    const out: string[] = []
    const code = await runCommand(['group', ...args, '--bootstrap', broker.bootstrap], {
      streams: fakeStreams({
        write: (bytes) => {
          out.push(Buffer.from(bytes as string).toString())
          return null
        },
      }),
      clock: systemClock,
      disk: new MemoryDisk(),
      signal: new AbortController().signal,
      openClient: async (bootstrap) => await openClient({ bootstrap }),
    })
    assert.equal(code, 0, args.join(' '))
    return out.join('')
  }
  {
    await using _ = await StreamsMember.join(client, { groupId: 'app', topic: 'in' })
    assert.match(await run('list', '--type', 'streams'), /app +Stable +streams +streams/)
    const [group] = JSON.parse(await run('describe', 'app', '--json'))
    const partitions = group.partitions.map((row: { topic: string; partition: number; memberId: string }) => [
      row.topic,
      row.partition,
      row.memberId,
    ])
    assert.deepEqual([group.type, group.assignor, group.members], ['streams', 'sticky', 1])
    assert.deepEqual(partitions, [
      ['in', 0, 'member'],
      ['in', 1, 'member'],
    ])
    assert.match(await run('members', 'app'), /member .*in:0,1/)
  }
  await run('reset-offsets', 'app', '--topic', 'in', '--to', 'earliest', '--execute')
  assert.equal(JSON.parse(await run('describe', 'app', '--json'))[0].partitions[1].committed, 0)
  assert.equal(await run('delete', 'app'), 'Deleted group app\n')
})
