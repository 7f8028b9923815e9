import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formats, TypedTopic } from '@ottla/client'
import { StreamsApp, type StreamsRunOptions } from '../index.ts'
import { COUNTS, counting, openClientOn, RuntimeFixture, WORDS } from '../testing/runtime-fixture.ts'
import { Activation } from './activation.ts'
import { readCatalog } from './catalog.ts'
import { Committer } from './committer.ts'
import { InstanceContext } from './context.ts'
import { prepareLayout } from './layout.ts'
import { settingsOf } from './options.ts'
import { planReset } from './reset.ts'
import { LocalState } from './state/local-state.ts'

function stateless(): StreamsApp {
  const app = new StreamsApp({ id: 'app' })
  app.stream(WORDS).to(COUNTS)
  return app
}

/** Returns the hash that the error prints, or null if the application has run. */
function tryRun(app: StreamsApp, options: StreamsRunOptions): Promise<string | null> {
  return app.run({ ...options, until: 'end' }).then(
    () => null,
    (error: Error) => /confirmChange: '(.+)'$/.exec(error.message)![1]!,
  )
}

test('the printed hash confirms one change, and no later change of the same state', () =>
  RuntimeFixture.run(async (fixture) => {
    let confirmChange = ''
    for (const app of [
      counting('sums').app,
      counting().app,
      stateless(),
      counting().app,
      stateless(),
      counting().app,
    ]) {
      await fixture.send(['a'])
      const hash = await tryRun(app, { ...fixture.options(), confirmChange })
      assert.equal(hash === null, !app.diagram().includes('totals'))
      confirmChange = hash ?? confirmChange
      assert.equal(await tryRun(app, { ...fixture.options(), confirmChange }), null)
    }
  }))

test('a key format that produces other bytes than before needs a confirmation', () =>
  RuntimeFixture.run(async (fixture) => {
    const keyed = (schemaId: string): StreamsApp => {
      const key = { encode: (text: string) => schemaId + text, decode: (bytes: Buffer) => bytes.toString('utf8', 1) }
      const app = new StreamsApp({ id: 'app' })
      app.table('rows', new TypedTopic(WORDS.name, { key, value: formats.text }))
      return app
    }
    await fixture.send(['1a'])
    for (const _ of [1, 2]) assert.equal(await tryRun(keyed('1'), fixture.options()), null)
    await assert.rejects(keyed('2').start(fixture.options()), {
      message: /"words" encodes the keys of the state store "rows" differently/,
    })
    const confirmChange = (await tryRun(keyed('2'), fixture.options()))!
    await fixture.send(['2a'])
    assert.equal(await tryRun(keyed('2'), { ...fixture.options(), confirmChange }), null)
    assert.equal(await tryRun(keyed('2'), fixture.options()), null)
  }))

test('an instance that is no longer a member cannot mark the state of its successor as stale', () =>
  RuntimeFixture.run(async (fixture) => {
    await using _running = await counting().app.start(fixture.options())
    await fixture.send(['a'])
    await fixture.untilOutput(1)
    const options = fixture.options('zombie')
    const context = new InstanceContext(fixture.client, {
      topology: stateless().compile(),
      settings: settingsOf(options),
    })
    await using committer = new Committer(context, new LocalState(options.openStateFile!()))
    const identity = () => ({ memberId: 'expelled', epoch: 1, groupInstanceId: null })
    const closing = new AbortController()
    const { signal } = closing
    const layout = await prepareLayout(context, signal)
    const offsets = [{ topic: WORDS.name, partition: 0, offset: 0, topicId: layout.topics.get(WORDS.name)!.topicId }]
    const activating = assert.rejects(
      new Activation(context, { committer, identity }).ensure({ layout, offsets, signal }),
    )
    await fixture.broker.time.sleep(1000)
    closing.abort()
    await activating
    const catalog = await readCatalog(fixture.client, { applicationId: 'app', signal: new AbortController().signal })
    assert.partialDeepStrictEqual(catalog.get('app-totals-changelog'), { status: 'active' })
  }))

test('an instance that was cut off during a reset fails when it returns, and writes nothing', () =>
  RuntimeFixture.run(async (fixture) => {
    const { network, time } = fixture.broker
    await using client = await openClientOn(fixture.broker, 'instance')
    const options = { ...fixture.options(), kafka: { client: async () => client }, sessionTimeoutMs: 6_000 }
    await using running = await counting().app.start(options)
    const failing = assert.rejects(running.closed, { code: 'lost-state', message: /for example by a reset/ })
    await fixture.send(['a'])
    await fixture.untilOutput(1)
    network.cut('instance')
    await time.sleep(8000)
    await (await planReset(fixture.client, { applicationId: 'app', signal: new AbortController().signal })).execute()
    await counting().app.run({ ...fixture.options('second'), until: 'end' })
    network.heal('instance')
    await failing
    assert.deepEqual(await fixture.output(), ['a=1', 'a=1'])
  }))
