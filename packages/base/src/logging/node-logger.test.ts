import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { FakeTime } from '../testing/fake-time.ts'
import { MemoryLogger } from '../testing/memory-logger.ts'
import { lineWriter, NodeLogger, type NodeLoggerOptions } from './node-logger.ts'

function logger(options: Partial<NodeLoggerOptions> = {}): { log: NodeLogger; lines: string[] } {
  const lines: string[] = []
  const clock = new FakeTime({ wallMs: Date.parse('2026-03-01T12:00:00.000Z') })
  const write = (line: string) => void lines.push(line)
  return { log: new NodeLogger({ clock, level: 'info', format: 'json', write, ...options }), lines }
}

describe('NodeLogger', () => {
  test('writes each log entry as one JSON object with time, level, message and fields', () => {
    const { log, lines } = logger()
    log.child({ topic: 't' }).warn('It is "late"\n', { partition: 3, offset: 2n ** 60n })
    assert.equal(lines.length, 1)
    assert.equal(lines[0]!.indexOf('\n'), lines[0]!.length - 1)
    assert.deepEqual(JSON.parse(lines[0]!), {
      time: '2026-03-01T12:00:00.000Z',
      level: 'warn',
      message: 'It is "late"\n',
      topic: 't',
      partition: 3,
      offset: String(2n ** 60n),
    })
  })

  test('client input cannot forge a log line through the message, a field or an error', () => {
    const name = 'x\n2026-03-01T12:00:00.000Z ERROR All is lost\r\x1b[31m\u202e'
    for (const format of ['human', 'json'] as const) {
      const { log, lines } = logger({ format })
      log.info(`Refused ${name}`, { name, names: [name], error: new Error(name) })
      log.error('Failed', { error: new Error(name) })
      const [info, error] = lines.map((line) => line.trimEnd().split('\n')) as [string[], string[]]
      assert.equal(info.length, 1, format)
      assert.ok(
        error.slice(1).every((line) => line.startsWith('  ')),
        format,
      )
      assert.equal(lines.join('').includes('\x1b') || lines.join('').includes('\r'), false, format)
    }
  })

  test('truncates long strings, and counts control characters by their escaped length', () => {
    for (const format of ['human', 'json'] as const) {
      for (const name of ['a'.repeat(32_000), '\x01'.repeat(32_000)]) {
        const { log, lines } = logger({ format })
        log.info(name, { name, names: [name], error: new Error(name) })
        log.warn('Failed', { error: new Error(name) })
        assert.ok(
          lines[0]!.length < 5000 && lines[1]!.length < 15_000,
          `${format}: ${lines.map(({ length }) => length)}`,
        )
        assert.match(lines[0]!, /…/)
      }
    }
  })

  test('omits lines below the configured level', () => {
    const { log, lines } = logger({ level: 'warn' })
    log.debug('a')
    log.info('b')
    log.warn('c')
    log.error('d')
    assert.deepEqual(
      lines.map((line) => JSON.parse(line).message),
      ['c', 'd'],
    )
  })

  test('an error is written with its message, stack, own fields and causes', () => {
    const { log, lines } = logger()
    const cause = Object.assign(new Error('no space'), { code: 'ENOSPC' })
    log.error('Write failed', { error: new TypeError('outer', { cause }) })
    const { error } = JSON.parse(lines[0]!)
    assert.deepEqual(
      [error.name, error.message, error.cause.message, error.cause.code],
      ['TypeError', 'outer', 'no space', 'ENOSPC'],
    )
    assert.match(error.stack, /node-logger\.test/)
  })

  test('omits the stack trace of an error logged at info level, unless debug logging is enabled', () => {
    const error = new TypeError('refused', { cause: new Error('ECONNREFUSED') })
    const people = logger({ format: 'human' })
    people.log.info('Trying again', { error, leader: 1 })
    assert.deepEqual(people.lines, ['2026-03-01T12:00:00.000Z INFO  Trying again error=refused leader=1\n'])
    const programs = logger()
    programs.log.info('Trying again', { error })
    assert.deepEqual(JSON.parse(programs.lines[0]!).error, { name: 'TypeError', message: 'refused' })
    const details = logger({ format: 'human', level: 'debug' })
    details.log.info('Trying again', { error })
    assert.match(details.lines[0]!, /ECONNREFUSED/)
  })

  test('writes a log entry even if a field contains a circular reference', () => {
    const { log, lines } = logger()
    const self: { self?: unknown } = {}
    self.self = self
    log.info('Round', { self })
    assert.equal(JSON.parse(lines[0]!).message, 'Round')
  })

  test('the human-readable format includes fields and full error details', () => {
    const { log, lines } = logger({ format: 'human' })
    log.info('Started', { port: 9092, name: 'b' })
    log.error('Broken', { error: new Error('why'), topic: 't' })
    assert.equal(lines[0], '2026-03-01T12:00:00.000Z INFO  Started port=9092 name=b\n')
    assert.match(lines[1]!, /^2026-03-01T12:00:00\.000Z ERROR Broken topic=t\n {2}Error: why\n/)
  })
})

test('drops log lines while the pipe is full, and writes later lines intact', () => {
  let written = ''
  let freeBytes = 0
  const write = lineWriter((bytes, start) => {
    if (freeBytes === 0) throw Object.assign(new Error('full'), { code: 'EAGAIN' })
    const taken = bytes.subarray(start, start + Math.min(freeBytes, 4))
    written += Buffer.from(taken).toString()
    freeBytes -= taken.length
    return taken.length
  })
  for (const [line, freeBytesBefore] of [
    ['whole line\n', 100],
    ['cut line\n', 6],
    ['lost\n', 0],
    ['next\n', 100],
    ['last\n', 100],
  ] as const) {
    freeBytes = freeBytesBefore
    write(line)
  }
  assert.equal(written, 'whole line\ncut li\nnext\nlast\n')
})

describe('MemoryLogger', () => {
  test('records the entries of child loggers together with the fields of their parents', () => {
    const log = new MemoryLogger()
    log.info('a')
    log.child({ x: 1 }).child({ y: 2 }).debug('b', { x: 3 })
    assert.deepEqual(log.lines, [
      { level: 'info', message: 'a', fields: {} },
      { level: 'debug', message: 'b', fields: { x: 3, y: 2 } },
    ])
  })
})
