import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { avro, RegistryFixture } from '../testing/registry-fixture.ts'

const REFERRING = { schema: '["null","P"]', references: [{ name: 'P', subject: 'p', version: 1 }] }

test('a lookup by id ignores an alias, even if another context has that id under the target name', async () => {
  await using registry = await RegistryFixture.start()
  const id = await registry.register('old', avro('P', 'x', 'y'))
  await registry.register('new', avro('P', 'x', 'y', 'z?'))
  await registry.ok('PUT /config/old', { alias: 'new' })
  await registry.ok('PUT /mode/:.eu:new', { mode: 'IMPORT' })
  await registry.register(':.eu:new', { ...avro('P', 'y', 'x'), id })
  assert.equal((await registry.ok(`GET /schemas/ids/${id}?subject=old`))['schema'], avro('P', 'x', 'y').schema)
})

test('an alias in the default context cannot share its name with a subject in another context', async () => {
  await using registry = await RegistryFixture.start()
  await registry.register(':.eu:a', avro('P', 'x'))
  assert.match(await registry.fails(42205, 'PUT /config/a', { alias: 'new' }), /resolve to subject ':.eu:a'/)
  await registry.ok('PUT /config/b', { alias: 'new' })
  assert.match(await registry.fails(42205, 'POST /subjects/:.eu:b/versions', avro('P', 'x')), /name of the alias 'b'/)
})

test('an alias and its target must be in the same context', async () => {
  await using registry = await RegistryFixture.start()
  assert.match(await registry.fails(42205, 'PUT /config/a', { alias: ':.eu:a' }), /same context/)
  assert.match(await registry.fails(42205, 'PUT /config/:.eu:a', { alias: ':.:a' }), /same context/)
  for (const alias of ['b', ':.eu:b']) await registry.ok('PUT /config/:.eu:a', { alias })
})

test('rejects a chain of aliases in either order of creation', async () => {
  await using registry = await RegistryFixture.start()
  await registry.ok('PUT /config/b', { alias: 'c' })
  assert.match(await registry.fails(42205, 'PUT /config/a', { alias: 'b' }), /itself an alias of 'c'/)
  assert.match(await registry.fails(42205, 'PUT /config/c', { alias: 'd' }), /target of the alias 'b'/)
  await registry.ok('PUT /config/b', { alias: '' })
  await registry.ok('PUT /config/c', { alias: 'd' })
})

test('the alias of a context has no effect, and a context cannot be the target of an alias', async () => {
  await using registry = await RegistryFixture.start()
  for (const path of ['/config', '/config/:.us:']) {
    await registry.ok(`PUT ${path}`, { alias: 'target' })
    assert.equal((await registry.ok(`GET ${path}`))['alias'], 'target')
  }
  for (const subject of ['b', ':.us:b']) {
    await registry.register(subject, avro('P', 'x'))
    assert.equal((await registry.ok(`GET /subjects/${subject}/versions/1`))['subject'], subject)
    assert.equal((await registry.ok(`GET /config/${subject}?defaultToGlobal=true`))['alias'], undefined)
  }
  await registry.fails(42208, 'PUT /config/a', { alias: ':.eu:' })
  await registry.ok('PUT /config', { alias: '' })
})

test('a compatibility test rejects a reference to an alias, as a registration does', async () => {
  await using registry = await RegistryFixture.start()
  await registry.register('p', avro('P', 'x'))
  await registry.ok('PUT /config/p', { alias: 'q' })
  assert.match(await registry.fails(42201, 'POST /compatibility/subjects/a/versions', REFERRING), /is an alias/)
})

test('random aliases never change which schema an id, a GUID or a reference resolves to', async () => {
  const random = seededRandom(1)
  const pick = (items: readonly string[]): string => items[random.below(items.length)]!
  const names = ['a', 'b', 'c']
  const subjects = names.flatMap((name) => [`:.:${name}`, `:.eu:${name}`])
  const accepted = { aliases: 0, references: 0 }
  for (let round = 0; round < 16; round++) {
    await using registry = await RegistryFixture.start()
    await registry.ok('PUT /config/:.__GLOBAL:', { compatibility: 'NONE' })
    const resolve = async (url: string): Promise<unknown> => {
      const { schema, context } = JSON.parse((await registry.send(`GET ${url}`)).text)
      return [schema, context]
    }
    const urls = new Set<string>()
    const resolveAll = (): Promise<unknown[]> => Promise.all([...urls].map(resolve))
    for (let step = 0; step < 16; step++) {
      const [subject, other] = [pick(subjects), pick(subjects)]
      if (random.below(2) === 0) {
        const before = await resolveAll()
        const alias = pick(['', other, ...names])
        const { status } = await registry.send(`PUT /config/${subject}`, { alias })
        assert.deepEqual(await resolveAll(), before, `${subject} as an alias of '${alias}'`)
        if (status === 200 && alias !== '') accepted.aliases++
        continue
      }
      const references = random.below(2) === 0 ? [] : [{ name: 'P', subject: other, version: 1 }]
      const body = { ...avro(references.length === 0 ? 'P' : `R${step}`, `f${step}`), references }
      const { status, text } = await registry.send(`POST /subjects/${subject}/versions`, body)
      if (status !== 200) continue
      const { id, guid } = JSON.parse(text)
      assert.equal((await registry.ok(`GET /schemas/ids/${id}?subject=${subject}`))['schema'], body.schema)
      for (const one of [subject, other])
        urls.add(`/schemas/ids/${id}?subject=${one}`).add(`/schemas/guids/${guid}?subject=${one}`)
      if (references.length > 0) urls.add(`/subjects/${other}/versions/1`)
      accepted.references += references.length
    }
  }
  assert.ok(accepted.aliases >= 5 && accepted.references >= 5, JSON.stringify(accepted))
})
