/** kafka-streams-groups shows the groups of Kafka Streams applications, and sets and deletes their offsets. */
import assert from 'node:assert/strict'
import { openClient } from '@ottla/client'
import { alterGroupOffsets } from '@ottla/client/admin'
import { batchOf, connect, createTopic, produce } from '../../support/requests.ts'
import { StreamsMember } from '../../support/streams-member.ts'
import type { ToolCheck } from './tool-check.ts'
import { linesOf, rowsIn } from './tool-output.ts'
import type { ToolSession } from './tool-session.ts'

const TOOL = 'kafka-streams-groups'
const GROUP = 'streams-groups-tool'

export const STREAMS_GROUP_CHECKS: readonly ToolCheck[] = [{ name: TOOL, run: streams }]

async function streams(session: ToolSession): Promise<void> {
  await using connection = await connect(session.address)
  await createTopic(connection, { name: GROUP, partitions: 1 })
  await produce(connection, { topic: GROUP, partition: 0 }, batchOf(['a', 'b', 'c']))
  const { host, port } = session.address
  await using client = await openClient({ bootstrap: `${host}:${port}` })
  const ofGroup = (...args: string[]) => session.succeed(TOOL, [...args, '--group', GROUP])
  // The tool shows the offsets of groups with members, and resets only offsets that were previously committed.
  await alterGroupOffsets(client, GROUP, { offsets: [{ topic: GROUP, partition: 0, offset: 2 }] })
  {
    await using _ = await StreamsMember.join(client, { groupId: GROUP, topic: GROUP })
    assert.ok(linesOf(await session.succeed(TOOL, ['--list'])).includes(GROUP))
    assert.equal(rowsIn(await ofGroup('--describe', '--state'))[0]!['STATE'], 'Stable')
    assert.match(await ofGroup('--describe', '--members', '--verbose'), /ACTIVE: 0:\[0\]/)
    const [row] = rowsIn(await ofGroup('--describe', '--offsets'))
    assert.deepEqual([row!['TOPIC'], row!['OFFSET-LAG']], [GROUP, '1'])
  }
  const reset = await ofGroup('--reset-offsets', '--input-topic', GROUP, '--to-earliest', '--execute')
  assert.deepEqual(rowsIn(reset), [{ GROUP, TOPIC: GROUP, PARTITION: '0', 'NEW-OFFSET': '0' }])
  await ofGroup('--delete-offsets', '--input-topic', GROUP)
  await ofGroup('--delete')
  assert.ok(!linesOf(await session.succeed(TOOL, ['--list'])).includes(GROUP))
}
