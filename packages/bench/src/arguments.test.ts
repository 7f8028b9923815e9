import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseBenchArguments, UsageError } from './arguments.ts'

test('without arguments, runs every workload three times and writes no file', () => {
  const places = { json: null, markdown: null, data: null }
  const numbers = { repeat: 3, historyGigabytes: null, minutes: null, page: null }
  const expected = { against: [], quick: false, only: null, ...numbers, ...places, list: false, modules: false }
  assert.deepEqual(parseBenchArguments([]), expected)
})

test('a quick run defaults to one repetition', () => {
  assert.equal(parseBenchArguments(['--quick']).repeat, 1)
  assert.equal(parseBenchArguments(['--quick', '--repeat', '4']).repeat, 4)
})

test('parses all command-line options', () => {
  const places = ['--json', 'a.json', '--markdown', 'a.md', '--data', '/mnt', '--history-gb', '2.5']
  const options = parseBenchArguments([
    'page',
    '--minutes',
    '9',
    '--against',
    'earlier',
    '--only',
    '^raw',
    ...places,
    '--list',
    '--modules',
  ])
  assert.deepEqual(options, {
    page: 'measure',
    minutes: 9,
    against: ['kafka', 'earlier'],
    quick: false,
    only: /^raw/,
    repeat: 3,
    historyGigabytes: 2.5,
    json: 'a.json',
    markdown: 'a.md',
    data: '/mnt',
    list: true,
    modules: true,
  })
})

test('rejects an invalid option with an error message that includes the option name', () => {
  const rejected: [string[], RegExp][] = [
    [['--repeat', '0'], /--repeat "0"/],
    [['--repeat', '101'], /--repeat "101"/],
    [['--repeat', '2.5'], /--repeat "2.5"/],
    [['--only', '('], /--only "\("/],
    [['--history-gb', '0'], /--history-gb "0"/],
    [['--history-gb', '31'], /--history-gb "31"/],
    [['--history-gb', 'all'], /--history-gb "all"/],
    [['--against', 'kafka,rabbit'], /--against "rabbit"/],
    [['--against', 'ottla'], /--against "ottla"/],
    [['--against', ''], /--against ""/],
    [['--minutes', 'soon'], /--minutes "soon"/],
    [['--render'], /--render/],
    [['--fast'], /--fast/],
    [['latency'], /latency/],
  ]
  for (const [argv, message] of rejected) {
    assert.throws(
      () => parseBenchArguments(argv),
      (error) => error instanceof UsageError && message.test(error.message),
    )
  }
})
