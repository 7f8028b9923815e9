import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TaskHealth } from '@ottla/base/logging'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import type { MetadataImage, SupportsImage } from '@ottla/metadata'
import { clusterImage } from '../testing/plan-image.ts'
import { SecurityDifferences } from './security-differences.ts'

type Published = Partial<SupportsImage>

const PAUSE_MS = 600_000
const having = (settings: Record<string, string>): Published => ({ protection: new Map(Object.entries(settings)) })
const users = (text: string) => having({ 'super.users': text })
const reads = (...topics: string[]): Published => ({
  ...having({}),
  auditedAccess: new Map(topics.map((topic) => ['audit.access.topics', topic])),
})
const restarted = (one: Published, incarnation = 'second'): Published => ({ ...one, incarnation })
const [A, B] = [users('User:a'), users('User:b')]

/** Builds a metadata image in which broker 1 is the local broker. */
function imageOf(published: readonly Published[], options: { fenced?: number[] } = {}): MetadataImage {
  const image = clusterImage([{}], { ...options, brokers: published.map((_, i) => i + 1) })
  const supports = published.map((one, i) => [i + 1, { incarnation: 'first', ranges: new Map(), ...one }] as const)
  return { ...image, supports: new Map(supports) }
}

function fixture(incarnation = 'first') {
  const clock = new FakeTime({ isAlone: true })
  const health = new TaskHealth(clock)
  const logger = new MemoryLogger()
  const differences = new SecurityDifferences({ brokerId: 1, incarnation, clock, logger: health.observing(logger) })
  const problemAfter = (ms: number, ...images: MetadataImage[]) => {
    for (const image of images) differences.publish(image)
    clock.advance(ms)
    differences.check()
    return health.failures()[0]?.message.replace(/^.* from those of (.*)\. Give .*/, '$1') ?? null
  }
  return { differences, logger, problemAfter }
}

function loggedAfter(...images: readonly MetadataImage[]): unknown[] {
  const { differences, logger } = fixture()
  for (const image of images) differences.publish(image)
  return logger.lines.map(({ fields: { event: _, ...fields } }) => fields)
}

test('a difference is logged when it appears or changes, but not when that broker restarts', () => {
  const settings = 'super.users: User:a on this broker, User:b on the other broker'
  const unequal = imageOf([A, B])
  assert.deepEqual(loggedAfter(unequal, imageOf([A, B], { fenced: [2] }), unequal), [{ brokers: '2', settings }])
  assert.deepEqual(loggedAfter(imageOf([A, A])), [])
  assert.deepEqual(loggedAfter(unequal, imageOf([A, A]), unequal), Array(2).fill({ brokers: '2', settings }))
})

const SSL = { 'listener SSL': 'SSL' }
const RULES = { ...SSL, 'listener SSL ssl.principal.mapping.rules': 'RULE:a' }
// biome-ignore format: a table
const CASES: [name: string, published: Published[], problem: string | null][] = [
  ['equal settings', [A, A], null],
  ['other super users', [A, B, B, A], 'broker 2, 3: super.users'],
  ['no audit of reads', [reads('salaries'), reads()], 'broker 2: audit.access.topics'],
  ['a release that does not publish which reads it audits', [reads('salaries'), having({})], null],
  ['a further listener', [having({}), having(RULES)], null],
  ['a listener that the other broker lacks', [having(RULES), having({})], null],
  ['a listener with another protocol', [having(SSL), having({ 'listener SSL': 'SASL_SSL' })], null],
  ['a listener with other principals', [having(SSL), having(RULES)], 'broker 2: ssl.principal.mapping.rules of listener SSL'],
]

for (const [name, published, problem] of CASES) {
  test(`a broker that joins with ${name} is ${problem === null ? 'no problem' : 'a problem at once'}`, () => {
    assert.equal(fixture().problemAfter(0, imageOf(published.slice(0, 1)), imageOf(published)), problem)
  })
}

test('a rollout is no problem for as long as it continues, and is one when it has stopped halfway', () => {
  const { problemAfter, logger } = fixture()
  assert.equal(problemAfter(0), null)
  assert.equal(problemAfter(PAUSE_MS - 1, imageOf([A, A, A]), imageOf([A, restarted(B), A])), null)
  assert.equal(problemAfter(PAUSE_MS - 1, imageOf([A, restarted(B), restarted(B)])), null)
  assert.equal(problemAfter(1), 'broker 2, 3: super.users')
  const logged = logger.lines.length
  assert.deepEqual([problemAfter(1), logger.lines.length], ['broker 2, 3: super.users', logged])
  assert.equal(problemAfter(0, imageOf([A, restarted(B), restarted(B)], { fenced: [2, 3] })), null)
})

test('a broker that restarts without a change hides no problem', () => {
  const { problemAfter } = fixture()
  assert.equal(problemAfter(0, imageOf([A, B]), imageOf([A, restarted(B)])), 'broker 2: super.users')
})

test('a broker that restarts ignores the settings of its earlier process, and takes its restart for a rollout', () => {
  const { problemAfter, logger } = fixture('second')
  assert.deepEqual([problemAfter(0, imageOf([A, B])), logger.lines], [null, []])
  assert.equal(problemAfter(PAUSE_MS - 1, imageOf([restarted(A), B])), null)
  assert.equal(problemAfter(1), 'broker 2: super.users')
})

test('the log shortens long values, names missing ones, and ends a problem at a lower level', () => {
  const [full, long] = ['a'.repeat(100), 'b'.repeat(101)]
  const settings = `x: ${full} on this broker, ${long.slice(1)}… on the other broker; y: 1 on this broker, nothing on the other broker`
  assert.deepEqual(loggedAfter(imageOf([having({ x: full, y: '1' }), having({ x: long })])), [
    { brokers: '2', settings },
  ])
  assert.deepEqual(loggedAfter(imageOf([having({}), reads('salaries')]), imageOf([])), [])
  const { problemAfter, logger } = fixture()
  problemAfter(0, imageOf([A, B]))
  problemAfter(0, imageOf([A, A]))
  assert.deepEqual(
    logger.lines.map(({ level }) => level),
    ['warn', 'warn', 'info'],
  )
})

test('a difference is logged when the other broker is unfenced', () => {
  const fenced = imageOf([A, B], { fenced: [2] })
  assert.equal(loggedAfter(fenced, { ...imageOf([A, B]), supports: fenced.supports }).length, 1)
})
