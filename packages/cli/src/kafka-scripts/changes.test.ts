/** What the scripts delete and reset. tests/compat/kafka-scripts compares their output with Kafka's. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { alterGroupOffsets, createTopics, listGroups, listQuotas } from '@ottla/client/admin'
import { offsetsOf, onTwoBrokers } from '@ottla/client/testing/two-brokers.ts'
import { commandLine } from '../testing/cli-fixture.ts'

test(
  'kafka-consumer-groups changes only the selected offsets of inactive groups',
  onTwoBrokers(async (fixture) => {
    await fixture.fill('a', 'b')
    await fixture.commit('g', 'a0=1 b0=2')
    await fixture.commit('busy', 'a0=1')
    await fixture.join('busy', 'a')
    const reset = '--reset-offsets --group g'
    const steps: [options: string, output: RegExp, committed: string][] = [
      [`${reset} --all-topics --to-latest`, /^WARN: No action.*g a 0 4/s, 'a0=1 b0=2'],
      [`${reset} --all-topics --to-earliest --dry-run --export`, /^a,0,0\nb,0,0\n/, 'a0=1 b0=2'],
      [`${reset} --topic a --to-current --execute`, /g a 1 4/, 'a0=1 a1=4 b0=2'],
      [`${reset} --topic a:1 --to-offset 3 --execute`, /g a 1 3/, 'a0=1 a1=3 b0=2'],
      [`${reset} --topic b:0 --to-datetime 1970-01-01T01:00:04.000+01:00 --execute`, /g b 0 3/, 'a0=1 a1=3 b0=3'],
      [`${reset} --topic b:0 --by-duration P30000D --dry-run`, /g b 0 0/, 'a0=1 a1=3 b0=3'],
      ['--reset-offsets --all-groups --all-topics --shift-by -1 --execute', /'busy' is inactive/, 'a0=0 a1=2 b0=2'],
      ['--delete-offsets --group g --topic a:1', /^Request succeeded/, 'a0=0 b0=2'],
      ['--delete-offsets --group busy --topic a --topic b', /Error: Encountered some/, 'a0=0 b0=2'],
      ['--delete --group g --group busy', /'busy' could not be deleted.*successfully: 'g'\n$/s, ''],
    ]
    const script = (options: string, code = 0) =>
      commandLine(fixture)(`kafka-script kafka-consumer-groups ${options}`, { code })
    await script('--delete --group g --dry-run', 1)
    for (const [options, output, committed] of steps) {
      assert.match(await script(options), output)
      assert.deepEqual([await fixture.committed('g'), await fixture.committed('busy')], [committed, 'a0=1'], options)
    }
    await fixture.deny('read topic b')
    assert.match(
      await script(`${reset} --topic a --topic b:0 --to-latest --execute`),
      /OFFSET\ng a 0 4\ng a 1 4\n\nError: .*TopicAuthorization/,
    )
  }),
)

test(
  'kafka-topics deletes the topics whose whole name matches, and kafka-configs one credential',
  onTwoBrokers(async (fixture) => {
    const ottla = commandLine(fixture)
    await createTopics(
      fixture.client,
      ['a', 'ab', 'b', 'ba'].map((name) => ({ name, configs: { 'deletion.protection': `${name === 'ba'}` } })),
    )
    for (const [options, code, left] of [
      ['--delete', 1, 'a ab b ba'],
      ['--delete --topic a,b', 0, 'ab ba'],
      ['--delete --topic a', 1, 'ab ba'],
      ['--delete --topic a --if-exists', 0, 'ab ba'],
      ['--alter --topic ab --partitions 2', 0, 'ab ba'],
      ['--delete --topic .*', 1, 'ba'],
    ] as const) {
      await ottla(`kafka-script kafka-topics ${options}`, { code })
      assert.equal(await fixture.topics(), left, options)
    }
    const alter = 'kafka-script kafka-configs --alter --entity-type users --entity-name ann'
    await ottla(`${alter} --add-config SCRAM-SHA-256=[password=x],SCRAM-SHA-512=[password=x]`)
    await ottla(`${alter} --delete-config SCRAM-SHA-512,producer_byte_rate`, { code: 1 })
    for (const code of [0, 1]) await ottla(`${alter} --delete-config SCRAM-SHA-256`, { code })
    assert.equal(await fixture.users(), 'ann:512')
  }),
)

test(
  '--all-groups means every consumer group, and no share group',
  onTwoBrokers(async (fixture) => {
    await fixture.fill('a')
    const groups = ['g', 'h', 'queue']
    for (const group of groups)
      await alterGroupOffsets(fixture.client, group, { offsets: offsetsOf('a0=1'), share: group === 'queue' })
    const script = (options: string, code = 0) =>
      commandLine(fixture)(`kafka-script kafka-consumer-groups --all-groups ${options}`, { code })
    for (const options of [
      '--delete --group g',
      '--delete --topic a',
      '--delete-offsets --topic a',
      '--reset-offsets --to-earliest --execute',
      '--reset-offsets --all-topics --to-earliest --execute --dry-run',
    ])
      await script(options, 1)
    await script('--reset-offsets --all-topics --shift-by 1 --execute')
    assert.deepEqual(await Promise.all(groups.map(fixture.committed)), ['a0=2', 'a0=2', 'a0=1'])
    await script('--delete')
    assert.deepEqual(
      (await listGroups(fixture.client)).map(({ groupId }) => groupId),
      ['queue'],
    )
  }),
)

test(
  'kafka-configs changes only the named entity, and never takes a missing name for the default',
  onTwoBrokers(async (fixture) => {
    const ottla = commandLine(fixture)
    const alter = (options: string, code = 0) => ottla(`kafka-script kafka-configs --alter ${options}`, { code })
    await alter('--broker 2 --add-config message.max.bytes=5000,log.cleaner.backoff.ms=7')
    await alter('--broker 2 --delete-config log.cleaner.backoff.ms')
    await alter('--broker 2 --add-config message.max.bytes=many', 1)
    for (const entity of ['--entity-type brokers', '--entity-type brokers --entity-name ', '--broker 1 --user ann'])
      await alter(`${entity} --add-config message.max.bytes=6000`, 1)
    const dynamic = async (id: number) =>
      `${(await ottla(`broker describe ${id}`)).match(/^(message|log.cleaner).* dynamic-.*/gm)}`
    assert.deepEqual([await dynamic(1), await dynamic(2)], ['null', 'message.max.bytes 5000 dynamic-broker'])

    for (const entity of ['--user ann', '--user-defaults', '--user ann --client c'])
      await alter(`${entity} --add-config producer_byte_rate=1000000`)
    await alter('--user ann --delete-config producer_byte_rate')
    await alter('--user ann --client c --add-config SCRAM-SHA-256=[password=x]', 1)
    const left = (await listQuotas(fixture.client)).map(({ entity }) => `${entity.user} ${entity['client-id']}`)
    assert.deepEqual([left.sort(), await fixture.users()], [['ann c', 'null undefined'], ''])
  }),
)

test(
  "an export of several groups' offsets has no name that a spreadsheet would run",
  onTwoBrokers(async (fixture) => {
    await fixture.fill('a')
    for (const group of ['=f(1)', 'g']) await fixture.commit(group, 'a0=1')
    const reset = '--reset-offsets --all-groups --all-topics --to-earliest --dry-run --export'
    const text = await commandLine(fixture)(`kafka-script kafka-consumer-groups ${reset}`)
    assert.deepEqual(text.trim().split('\n').sort(), ["'=f(1),a,0,0", 'g,a,0,0'])
  }),
)
