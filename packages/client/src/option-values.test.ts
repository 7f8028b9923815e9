import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EncodeError, encode } from '@ottla/protocol'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { checkGroupTimeouts, checkValues, withFieldName } from './option-values.ts'

const INT32_MAX = 2 ** 31 - 1
const BARE: unknown = Object.create(null)
const INTEGER = 'it must be an integer of at most 2,147,483,647'
const STRING = 'it must be a string'
const JOIN = 'GroupConsumer.join'

/** Returns the message of the RangeError, or null if the options are accepted. */
function outcomeOf(check: () => void): string | null {
  try {
    check()
    return null
  } catch (error) {
    assert.ok(error instanceof RangeError, `${error}`)
    return error.message
  }
}

test('an option is rejected only if its value cannot be sent', () => {
  for (const [of, options, expected] of [
    [JOIN, { fetchWaitMs: INT32_MAX, fetchBytesMin: 0, rack: null, topics: ['t'] }, null],
    [JOIN, { fetchWaitMs: INT32_MAX + 1 }, `Invalid fetchWaitMs 2147483648: ${INTEGER}`],
    [JOIN, { fetchWaitMs: 0.5 }, `Invalid fetchWaitMs 0.5: ${INTEGER}`],
    [JOIN, { fetchWaitMs: '5' }, `Invalid fetchWaitMs '5': ${INTEGER}`],
    [JOIN, { fetchWaitMs: 5n }, `Invalid fetchWaitMs 5n: ${INTEGER}`],
    [JOIN, { fetchWaitMs: Symbol('s') }, `Invalid fetchWaitMs Symbol(s): ${INTEGER}`],
    [JOIN, { fetchWaitMs: BARE }, `Invalid fetchWaitMs [object Object]: ${INTEGER}`],
    [JOIN, { partitionBytesMax: Number.POSITIVE_INFINITY }, null],
    [JOIN, { partitionBytesMax: '1024' }, null],
    [JOIN, { partitionBytesMax: 'large' }, `Invalid partitionBytesMax 'large': ${INTEGER}`],
    [JOIN, { pattern: /t/ }, `Invalid pattern /t/: ${STRING}`],
    [
      JOIN,
      { topics: ['t', BARE] },
      "Invalid topics ['t', [object Object]]: it must be an array of strings: ['NAME', …]",
    ],
    ['Kafka', { clientId: BARE }, `Invalid clientId [object Object]: ${STRING}`],
    ['Producer', { requestTimeoutMs: '5000' }, null],
    ['Producer', { requestTimeoutMs: Number.NaN }, `Invalid requestTimeoutMs NaN: ${INTEGER}`],
    ['Producer', { transactionTimeoutMs: 'none' }, null],
    [
      'Producer',
      { transactionalId: 'p', transactionTimeoutMs: 'none' },
      `Invalid transactionTimeoutMs 'none': ${INTEGER}`,
    ],
    ['ShareConsumer.join', { recordsMax: INT32_MAX }, null],
    ['ShareConsumer.join', { recordsMax: INT32_MAX + 1 }, `Invalid recordsMax 2147483648: ${INTEGER}`],
    ['forEach', { fetchWaitMs: 0.5 }, null],
  ] as const)
    assert.equal(
      outcomeOf(() => checkValues(of, options)),
      expected,
    )
})

test('a timeout of a group is checked only if the protocol sends it', () => {
  const endless = Number.POSITIVE_INFINITY
  for (const [protocol, options, expected] of [
    ['consumer', { sessionTimeoutMs: endless }, null],
    ['classic', { sessionTimeoutMs: endless }, `Invalid sessionTimeoutMs Infinity: ${INTEGER}`],
    ['consumer', { processingTimeoutMs: endless }, `Invalid processingTimeoutMs Infinity: ${INTEGER}`],
    ['consumer', { processingTimeoutMs: endless, rebalanceTimeoutMs: 1000 }, null],
    ['classic', { processingTimeoutMs: '60000' }, null],
  ] as const)
    assert.equal(
      outcomeOf(() => checkGroupTimeouts(options, protocol)),
      expected,
    )
})

test("the encoder's error names the field of the request", () => {
  const odd = 'it must not be a bigint, a symbol or an object without a prototype'
  for (const [fields, field, rule] of [
    [{ name: 5 }, 'name', `${STRING}, not 5`],
    [{ name: {} }, 'name', `${STRING}, not of type object`],
    [{ name: 'n'.repeat(40_000) }, 'name', `${STRING} of at most 32,767 bytes`],
    [{ numPartitions: 'secret' }, 'numPartitions', `${INTEGER}, not of type string`],
    [{ name: BARE }, 'name', odd],
    [{ numPartitions: 3n }, 'numPartitions', odd],
    [{ numPartitions: Symbol('s') }, 'numPartitions', odd],
  ] as const) {
    const topic = { name: 't', numPartitions: 1, replicationFactor: 1, assignments: [], configs: [], ...fields }
    const value = { topics: [topic], timeoutMs: 1000, validateOnly: false }
    assert.throws(
      () => encode(CreateTopics.request.at(4), value as never),
      (error) => {
        const expected = `RangeError: Invalid topics[0].${field} in CreateTopics: ${rule}`
        assert.equal(`${withFieldName(error, { api: CreateTopics, value })}`, expected)
        return true
      },
    )
  }
})

test('an error that no value has caused is left unchanged', () => {
  const unsupported = new EncodeError('this version has no configs', { unsupportedVersion: true })
  for (const error of [new TypeError('other'), new EncodeError('other'), unsupported])
    assert.equal(withFieldName(error, { api: CreateTopics, value: error === unsupported ? BARE : {} }), error)
})

test('a bigint counts as its number where an option is compared before it is sent', () => {
  assert.equal(
    outcomeOf(() => checkGroupTimeouts({ processingTimeoutMs: 5n }, 'classic')),
    null,
  )
})

test('an error names at most three fields with the invalid value, and none within bytes or a cycle', () => {
  const value = { bytes: Uint8Array.of(7), list: [7, { a: 7 }], b: 7, c: 7, cycle: {} }
  const messageOf = (invalid: unknown) => {
    const cause = Object.assign(new EncodeError('Invalid'), { invalid: { type: 'uuid', value: invalid } })
    return `${withFieldName(new EncodeError('Invalid', { cause }), { api: CreateTopics, value: Object.assign(value, { cycle: value }) })}`
  }
  assert.match(messageOf(7), /^RangeError: Invalid list\[0\] or list\[1\]\.a or b in CreateTopics: .*, not 7$/)
  for (const invalid of [null, true, undefined])
    assert.match(messageOf(invalid), new RegExp(`^RangeError: Invalid value in CreateTopics: .*, not ${invalid}$`))
})

test('a null among the fields does not hide the one that cannot be sent', () => {
  const error = new EncodeError('Cannot encode')
  const named = withFieldName(error, { api: CreateTopics, value: { topics: null, timeoutMs: 5n } })
  assert.match(String(named), /^RangeError: Invalid timeoutMs in CreateTopics/)
})
