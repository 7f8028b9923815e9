import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type Format, formats } from './formats.ts'

const ID = '1800000000004194305'

/** Decodes the texts, and returns the fields that each warning names. */
function warnedFields(t: TestContext, texts: readonly string[], format: Format<unknown> = formats.json()): unknown[] {
  const { mock } = t.mock.method(process, 'emitWarning', () => {})
  for (const text of texts) assert.deepEqual(format.decode(Buffer.from(text)), JSON.parse(text))
  mock.restore()
  return mock.calls.map((call) => / in (.*), so .*,OTTLA_ROUNDED_INTEGER$/.exec(call.arguments.join())?.[1])
}

test('a JSON format warns once of rounded integers, and names their fields', (t) => {
  const cases = {
    [`{"id":${ID},"cents":5,"note":null,"text":"no ${ID}"}`]: '"id"',
    [`{"ts_ns":${ID},"after":{"id":\r\n-${ID}}}`]: '"ts_ns", "after.id"',
    [`{"items":[{"id":1},{"id":${ID}},{"id":${ID}}]}`]: '"items[].id"',
    [`{"ids":[1,-${ID}]}`]: '"ids[]"',
    [`{"__proto__":{"a\\n":${ID}}}`]: '"__proto__.a\\n"',
    [ID]: 'the key or value itself',
    '[9007199254740993]': '"[]"',
    // A number holds 2^60 exactly, but prints it with other digits.
    [`{"id":${2n ** 60n}}`]: '"id"',
    [`{"id":${'9'.repeat(400)}}`]: '"id"',
  }
  for (const [text, fields] of Object.entries(cases)) assert.deepEqual(warnedFields(t, ['1', text, text]), [fields])
  const validated = formats.json({ '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } })
  assert.deepEqual(warnedFields(t, [`{"id":${ID}}`], validated), ['"id"'])
})

test('strings, floating-point numbers and integers that keep their digits cause no warning', (t) => {
  const integers = ['1800000000000001', '9007199254740992', `${2 ** 60}`, `${15n * 10n ** 29n}`]
  const others = [`"${ID}"`, `"id: ${ID}"`, `{"${ID}":null}`, `0.${ID}`, `${ID}.5`, `${ID}e3`]
  const texts = [...integers, ...others].map((text) => `[6.02e23,${text}]`)
  assert.deepEqual(warnedFields(t, texts), [])
})

test('a huge record is decoded, and its warning is short', (t) => {
  const fields = Array.from({ length: 100 }, (_, index) => `"${index}${'x'.repeat(1000)}":${ID}`)
  assert.match(`${warnedFields(t, [`{${fields}}`])}`, /^("\dx{199}"(, )?){8}$/)
  const deep = `${'['.repeat(100_000)}${ID}${']'.repeat(100_000)}`
  assert.ok(Array.isArray(formats.json().decode(Buffer.from(deep))))
})
