/** Registering, configuring and deleting schemas, as users with and without the permissions. */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { createTopics } from '@ottla/client/admin'
import type { ConsumerRecord } from '@ottla/client/consumer'
import { readTopic } from '@ottla/client/testing/whole-topic.ts'
import avsc from 'avsc'
import type { Locator, Page } from 'playwright-core'
import { commandIn, dialogOf, goTo, refusalOf, type SecuredConsole } from './secured-console.ts'

const HOSTILE = `-"it's" <img src=x> $HOME/账单`

interface Place {
  readonly console: SecuredConsole
  readonly origin: string
}

function order(...fields: readonly object[]): string {
  return JSON.stringify({ type: 'record', name: 'Order', fields: [{ name: 'id', type: 'long' }, ...fields] })
}

function registryUrlOf({ cluster: { settings = {} } }: SecuredConsole): string {
  const [url, login] = [settings['console.schema.registry.url']!, settings['console.schema.registry.user.info']]
  return login === undefined ? url : url.replace('//', `//${login}@`)
}

async function check(dialog: Locator, schema: string, verdict: string): Promise<void> {
  await dialog.getByRole('textbox', { name: 'Schema' }).fill(schema)
  await dialog.getByRole('button', { name: 'Register', disabled: true }).waitFor()
  await dialog.getByRole('button', { name: 'Check and compare' }).click()
  await dialog.getByRole('status').getByText(verdict).waitFor()
}

async function confirm(dialog: Locator, button: string): Promise<void> {
  await dialog.getByRole('button', { name: button, exact: true }).click()
  await dialog.waitFor({ state: 'detached' })
}

async function newSubject(page: Page, { subject, type }: { subject: string; type: string }): Promise<Locator> {
  await goTo(page, '/schemas')
  const dialog = await dialogOf(page, 'New subject')
  await dialog.getByRole('textbox', { name: /^Subject/ }).fill(subject)
  await dialog.getByText(type, { exact: true }).click()
  return dialog
}

/** Checks the records of the test of "Send a record" with another Avro library. */
function assertSent(records: readonly ConsumerRecord[], schemas: { key: string; value: string }): void {
  const [byCommand, sent, plain, edited, ...others] = records
  const decoded = (schema: string, bytes: Buffer | null) =>
    avsc.Type.forSchema(JSON.parse(schema)).fromBuffer(bytes!.subarray(5))
  assert.deepEqual(
    [decoded(schemas.key, sent!.key), { ...decoded(schemas.value, sent!.value) }],
    [7, { id: 4503599627370000, book: 'Emma' }],
  )
  assert.deepEqual(
    sent!.headers.map(({ key, value }) => [key, String(value)]),
    [['trace', HOSTILE]],
  )
  assert.deepEqual([byCommand!.key, byCommand!.value, byCommand!.headers], [sent!.key, sent!.value, sent!.headers])
  assert.deepEqual(
    [edited!.key, decoded(schemas.value, edited!.value).book, edited!.headers],
    [sent!.key, 'Ulysses', sent!.headers],
  )
  assert.deepEqual([String(plain!.value), others], ['{}', []])
}

export function schemaTasks(kind: 'built-in' | 'external', started: () => Place): void {
  describe(`with the ${kind} registry`, () => {
    test('a new record starts from a sample of the chosen message, and a resend keeps its schema and message', async () => {
      const { console, origin } = started()
      const topic = `${kind}-refunds`
      await createTopics(console.client, [{ name: topic, assignments: [[1]] }])
      await console.addUser(topic, ['write', 'topic', topic], ['read', 'topic', topic])
      const registry = `--registry ${registryUrlOf(console)}`
      for (const more of ['', 'string note = 3;']) {
        const fields = `{ int64 cents = 1; bytes digest = 2; ${more} }`
        const proto = `syntax = "proto3"; message Created ${fields} message Refunded ${fields}`
        await console.run(`ottla schema register ${topic}-value o.proto ${registry}`, { 'o.proto': proto })
      }
      const page = await console.open(topic, `${origin}/topics/${topic}`)
      const dialog = await dialogOf(page, 'Send a record')
      const value = dialog.getByRole('textbox', { name: 'Value', exact: true })
      const sendTwice = async () => {
        await console.run((await commandIn(dialog)).replace(/ --registry URL|$/, ` ${registry}`))
        await confirm(dialog, 'Send')
      }
      await dialog.getByRole('combobox', { name: 'Value message' }).selectOption('Refunded')
      await dialog.getByRole('combobox', { name: 'Value version' }).selectOption('1')
      await dialog.getByText(/version 1 of .* \(schema \d+\)/).waitFor()
      assert.deepEqual(JSON.parse(await value.inputValue()), { cents: 0, digest: '' })
      await value.fill('{"cents": "500", "digest": "AQID"}')
      await dialog.getByRole('checkbox', { name: 'Bytes are base64' }).check()
      await sendTwice()

      await page.getByRole('row', { name: '0x010203' }).first().getByRole('link').first().click()
      await page.getByText('Message Refunded', { exact: true }).waitFor()
      await dialogOf(page, 'Resend')
      await dialog.getByText(/like the original: schema \d+, message Refunded/).waitFor()
      await dialog.getByRole('checkbox', { name: 'Bytes are base64' }).check()
      await dialog.getByText('The original is not shown in that JSON').waitFor()
      await dialog.getByRole('checkbox', { name: 'Bytes are base64' }).uncheck()
      await value.fill((await value.inputValue()).replace('500', '1'))
      await sendTwice()
      await page.context().close()

      const values = (await readTopic(console.client, topic)).map((record) => record.value!.toString('hex'))
      const [sent, edited] = ['08f403', '0801'].map((cents) => `${values[0]!.slice(0, 10)}0202${cents}1203010203`)
      assert.deepEqual(values, [sent, sent, edited, edited])
    })

    test('"Send a record" encodes JSON with the schemas of the topic, adds headers, and can still send text', async () => {
      const { console, origin } = started()
      const topic = `${kind}-typed`
      await createTopics(console.client, [{ name: topic, assignments: [[1]] }])
      await console.addUser(topic, ['write', 'topic', topic], ['read', 'topic', topic])
      const page = await console.open(topic, `${origin}/schemas`)
      const schemas = { key: '"int"', value: order({ name: 'book', type: 'string' }) }
      for (const [part, schema] of Object.entries(schemas)) {
        const editor = await newSubject(page, { subject: `${topic}-${part}`, type: 'Avro' })
        await check(editor, schema, 'This will be the first version')
        await confirm(editor, 'Register')
      }
      await goTo(page, `/topics/${topic}`)
      const dialog = await dialogOf(page, 'Send a record')
      const choose = (part: string, form: string) =>
        dialog
          .getByRole('group', { name: `${part} format` })
          .getByText(form, { exact: true })
          .click()
      const type = (name: string, text: string) => dialog.getByRole('textbox', { name, exact: true }).fill(text)
      const hint = dialog.getByText(`encoded with the latest schema of ${topic}-value`)
      await hint.waitFor()
      await type('Topic', kind)
      await hint.waitFor({ state: 'detached' })
      await type('Topic', topic)
      await choose('Key', 'Schema')
      // `fill` selects the text and then types, so a sample that arrived in between would stay in the field.
      for (const part of ['key', 'value']) await dialog.getByText(`of ${topic}-${part} (schema `).waitFor()
      await type('Key', '7')
      for (const _ of [1, 2]) await dialog.getByRole('button', { name: 'Add a header' }).click()
      await type('Header 2 name', 'trace')
      await type('Header 2', HOSTILE)
      await dialog.getByRole('button', { name: 'Remove header 1' }).click()
      await type('Value', '{"id": 1, "book": 5}')
      await dialog.getByRole('button', { name: 'Send', exact: true }).click()
      await dialog.getByRole('alert').getByText('book: expected a string, got 5').waitFor()
      await type('Value', '{\n  "id": 4503599627370000,\n  "book": "Emma"\n}')
      await console.run((await commandIn(dialog)).replace(/ --registry URL|$/, ` --registry ${registryUrlOf(console)}`))
      await confirm(dialog, 'Send')

      await dialogOf(page, 'Send a record')
      await choose('Value', 'Text')
      await dialog.getByText('is sent as typed').waitFor()
      await type('Value', '{}')
      await confirm(dialog, 'Send')

      await page.getByRole('row', { name: 'Emma' }).first().getByRole('link').first().click()
      await dialogOf(page, 'Resend')
      await choose('Value', 'Schema')
      const json = await dialog.getByRole('textbox', { name: 'Value', exact: true }).inputValue()
      await type('Value', json.replace('Emma', 'Ulysses'))
      await confirm(dialog, 'Send')
      await page.context().close()

      assertSent(await readTopic(console.client, topic), schemas)

      const body = { key: null, value: { text: '{}' }, encode: ['value'] }
      const denied = await console.request(
        'guest',
        new URL(`${origin}/api/v1/topics/${topic}/records`, page.url()).href,
        { method: 'POST', body },
      )
      assert.equal(denied.status, 403)
      assert.doesNotMatch(await denied.text(), /schema/)
    })

    test('the owner of a topic evolves its schema, sets its compatibility, and deletes it', async () => {
      const { console, origin } = started()
      const [topic, subject] = [`${kind}-orders`, `${kind}-orders-value`]
      await createTopics(console.client, [{ name: topic, assignments: [[1]] }])
      await console.addUser(
        topic,
        ['write', 'topic', topic],
        ['alterConfigs', 'topic', topic],
        ['delete', 'topic', topic],
      )
      const page = await console.open(topic, `${origin}/schemas`)
      const dialog = await newSubject(page, { subject, type: 'Avro' })
      await check(dialog, '{"type":"record"}', 'Invalid')
      await check(dialog, order(), 'This will be the first version')
      await confirm(dialog, 'Register')

      await page.locator('.schema-text').waitFor()
      await dialogOf(page, 'New version')
      await check(dialog, order(), 'Already registered as version 1')
      await check(dialog, order({ name: 'total', type: 'int' }), 'Incompatible')
      await dialog.getByRole('listitem').getByText('total').first().waitFor()
      await dialog.getByRole('button', { name: 'Register', disabled: true }).waitFor()
      await check(dialog, order({ name: 'note', type: 'string', default: HOSTILE }), 'Compatible.')
      await dialog.locator('ins').getByText(JSON.stringify(HOSTILE)).waitFor()
      await confirm(dialog, 'Register')
      await page.getByText('Registered as version 2').waitFor()

      for (const [level, option, shown] of [
        ['NONE', '--set NONE', /^NONE$/],
        ['', '--reset', /\(inherited\)$/],
      ] as const) {
        await dialogOf(page, 'Compatibility')
        await dialog.getByLabel('Level').selectOption(level)
        assert.ok((await commandIn(dialog)).startsWith(`ottla schema compatibility ${subject} ${option}`))
        await confirm(dialog, 'Save')
        await page.locator('.facts').getByText(shown).waitFor()
      }

      const remove = async (button: string, what: string): Promise<void> => {
        await dialogOf(page, button)
        await dialog.getByText(what).waitFor()
        await dialog.getByLabel('to confirm').fill(subject)
        await confirm(dialog, button.includes('permanently') ? 'Delete permanently' : 'Delete')
      }
      await remove('Delete this version', 'This soft-deletes version 2.')
      await page.getByRole('combobox', { name: 'Version' }).selectOption({ label: '2 (deleted)' })
      await remove('Delete this version permanently', 'This permanently deletes version 2.')
      await page.getByRole('option', { name: '2 (deleted)' }).first().waitFor({ state: 'detached' })
      await remove('Delete', 'This soft-deletes version 1.')
      await goTo(page, '/schemas?deleted=true')
      await page.getByRole('link', { name: new RegExp(`^deleted ?${subject}$`) }).click()
      await remove('Delete permanently', 'This permanently deletes version 1.')
      assert.deepEqual(await (await page.request.get(`${origin}/api/v1/subjects?deleted=true`)).json(), [])
      assert.equal(await page.locator('img[src=x]').count(), 0)
      await page.context().close()
    })

    test('Protobuf with a reference and JSON Schema are registered, and only an administrator sets the global level', async () => {
      const { console, origin } = started()
      // Users of an external registry see only the subjects of topics.
      const topics = [`${kind}-money`, `${kind}-bills`]
      const [money, bills] = [kind === 'built-in' ? HOSTILE : `${topics[0]}-value`, `${topics[1]}-value`]
      await createTopics(
        console.client,
        topics.map((name) => ({ name, assignments: [[1]] })),
      )
      const page = await console.open('admin', `${origin}/schemas`)
      const dialog = await newSubject(page, { subject: money, type: 'Protobuf' })
      await check(dialog, 'syntax = "proto3";\r\nmessage Money { int64 cents = 1; }', 'first version')
      await confirm(dialog, 'Register')
      await page.getByRole('heading', { name: money }).waitFor()

      await newSubject(page, { subject: bills, type: 'Protobuf' })
      const bill = 'syntax = "proto3";\nimport "money.proto";\nmessage Bill { Money total = 1; }'
      await check(dialog, bill, 'Invalid')
      await dialog.getByRole('button', { name: 'Add a reference' }).click()
      await dialog.getByLabel('Type or import').fill('money.proto')
      await dialog.getByLabel('Its subject').fill(money)
      await check(dialog, bill, 'first version')
      const command = (await commandIn(dialog)).replace(/ --registry URL|$/, ` --registry ${registryUrlOf(console)}`)
      await confirm(dialog, 'Register')
      await page.getByRole('link', { name: `${money} (1)` }).waitFor()
      // Registering is idempotent, so the same version shows that the command sends the same schema.
      assert.match(await console.run(command, { 'schema.proto': bill }), new RegExp(`${bills} +1 `))

      await newSubject(page, { subject: `${topics[1]}-key`, type: 'JSON Schema' })
      await check(dialog, '\ufeff{"type":"string"}', 'first version')
      await confirm(dialog, 'Register')
      await page.locator('.facts').getByText('JSON Schema').waitFor()

      await goTo(page, '/schemas')
      const level = kind === 'built-in' ? 'FULL' : 'FULL_TRANSITIVE'
      await (await dialogOf(page, 'Global compatibility')).getByLabel('Level').selectOption(level)
      await confirm(dialog, 'Save')
      await page.locator('.facts').getByText(level, { exact: true }).waitFor()
      assert.equal(await page.locator('img[src=x]').count(), 0)
      await page.context().close()

      await console.addUser(`${kind}-reader`, ['read', 'topic', topics[1]!], ['describe', 'cluster'])
      const reader = await console.open(`${kind}-reader`, `${origin}/schemas/${bills}`)
      const needs = (what: string): string => `You need the ${what} permission on the topic ${topics[1]}.`
      assert.equal(await refusalOf(reader, 'New version'), needs('Write'))
      assert.equal(await refusalOf(reader, 'Compatibility'), needs('AlterConfigs'))
      assert.equal(await refusalOf(reader, 'Delete'), needs('Delete'))
      assert.equal(await refusalOf(reader, 'Delete this version'), needs('Delete'))
      await (await newSubject(reader, { subject: bills, type: 'Avro' })).getByText(needs('Write')).waitFor()
      await reader.keyboard.press('Escape')
      assert.equal(
        await refusalOf(reader, 'Global compatibility'),
        'You need the AlterConfigs permission on the cluster.',
      )
      for (const [method, path, data] of [
        ['POST', `subjects/${bills}/versions`, { type: 'PROTOBUF', schema: bill }],
        ['PATCH', `subjects/${bills}`, { compatibility: 'NONE' }],
        ['PATCH', 'registry', { compatibility: 'NONE' }],
        ['DELETE', `subjects/${bills}/versions/1`, undefined],
        ['DELETE', `subjects/${bills}`, undefined],
      ] as const)
        assert.equal((await reader.request.fetch(`${origin}/api/v1/${path}`, { method, data })).status(), 403, path)
      await reader.context().close()
    })
  })
}
