import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Broker } from '@ottla/broker'
import { openClient } from '@ottla/client'
import { alterGroupOffsets, createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { needs } from '../../support/debian.ts'
import { ottlaAt } from '../../support/ottla-command.ts'
import { OTTLA, PYTHON, REPOSITORY, succeed } from '../../support/processes.ts'
import { waitUntil } from '../../support/wait-until.ts'

test('without a terminal, ottla top prints one snapshot, which shows consumer group lag and lists the largest topic first', async () => {
  await using broker = await Broker.start({ storage: 'memory', port: 0 })
  const { bootstrap } = broker
  await using client = await openClient({ bootstrap })
  await createTopics(client, [
    { name: 'quiet', partitions: 2 },
    { name: 'orders', partitions: 1 },
  ])
  await using producer = new Producer(client)
  for (let i = 0; i < 5; i++) await producer.send('orders', { value: `${i}` })
  await alterGroupOffsets(client, 'billing', { offsets: [{ topic: 'orders', partition: 0, offset: 2 }] })
  const ottla = ottlaAt(bootstrap)
  assert.match(
    await ottla(['top']),
    /All systems healthy\.[\s\S]*TOPIC[\s\S]*\norders [\s\S]*\nquiet [\s\S]*GROUP[\s\S]*\nbilling .* 3 .*fine\n[\s\S]*BROKER/,
  )
  const [group] = JSON.parse(await ottla(['top', 'groups', '--json']))
  assert.deepEqual([group.name, group.lag, group.verdict], ['billing', 3, 'fine'])
  const topics = JSON.parse(await ottla(['top', 'topics', '--json']))
  assert.deepEqual(
    topics.map(({ name, recordsIn }: { name: string; recordsIn: number }) => [name, recordsIn]),
    [
      ['orders', 0],
      ['quiet', 0],
    ],
  )
  // The utilization is null if the broker has taken over 2 s to respond.
  const utilization = await waitUntil<unknown>('the utilization', async () => {
    const [{ utilization: found }] = JSON.parse(await ottla(['top', 'brokers', '--json']))
    return found !== null && { found }
  })
  assert.ok(typeof utilization === 'number' && utilization >= 0 && utilization <= 1, `${utilization}`)
  assert.match(await ottla(['top', 'elsewhere'], { code: 2 }), /overview, topics, groups, brokers/)
})

test('ottla top restores the terminal on Ctrl-Z and on exit', await needs('python3'), async () => {
  await using broker = await Broker.start({ storage: 'memory', port: 0 })
  const prompt = 'PROMPT> '
  const { output } = await succeed(
    PYTHON,
    [
      `${REPOSITORY}tests/support/clients/terminal_user.py`,
      ...[prompt, `${OTTLA} top -b ${broker.bootstrap}\n`],
      ...['All systems healthy', '\x1a'],
      ...[prompt, 'fg\n'],
      ...['All systems healthy', 'q'],
      ...[prompt, 'echo code $?; stty -a; exit\n'],
    ],
    { env: { PS1: prompt, TERM: 'xterm' } },
  )
  const text = output.toString()
  assert.match(text, /Stopped[\s\S]*code 0[\s\S]* icanon[\s\S]* echo /)
  for (const [taken, givenBack] of [
    ['\x1b[?1049h', '\x1b[?1049l'],
    ['\x1b[?25l', '\x1b[?25h'],
  ] as const) {
    assert.deepEqual([text.split(taken).length, text.split(givenBack).length], [3, 3])
  }
})
