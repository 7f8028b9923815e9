import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import type { MetadataImage } from '@ottla/metadata'
import { clusterImage } from '../testing/plan-image.ts'
import { logBrokerChanges, SecurityMismatchLog } from './current-image.ts'

function levelsAfter(before: MetadataImage, image: MetadataImage): string[] {
  const logger = new MemoryLogger()
  logBrokerChanges({ before, image, ownId: 1 }, logger)
  return logger.lines.map(({ level }) => level)
}

test('logs a warning when another broker fails, but not when it shuts down cleanly', () => {
  const [before, after] = [clusterImage([{}]), clusterImage([{}], { fenced: [2] })]
  assert.deepEqual(levelsAfter(before, after), ['info'])
  assert.deepEqual(levelsAfter({ ...before, sessions: after.sessions }, after), ['warn'])
  assert.deepEqual(levelsAfter(after, before), ['info'])
})

type Published = { readonly protection?: ReadonlyMap<string, string>; readonly controlsAccess?: boolean }

const users = (text: string): Published => ({ protection: new Map([['super.users', text]]) })

/** Builds a metadata image in which broker 1 is the local broker. */
function imageOf(published: readonly Published[], options: { fenced?: number[] } = {}): MetadataImage {
  const image = clusterImage([{}], options)
  const supports = published.map((one, i) => {
    const { incarnation } = image.brokers.get(i + 1)!
    return [i + 1, { ...one, incarnation, ranges: new Map() }] as const
  })
  const brokers = new Map(published.map((_, i) => [i + 1, image.brokers.get(i + 1)!] as const))
  return { ...image, brokers, supports: new Map(supports) }
}

function loggedAfter(...images: readonly MetadataImage[]): unknown[] {
  const logger = new MemoryLogger()
  const watch = new SecurityMismatchLog(logger)
  for (const image of images) watch.publish(image, 1)
  return logger.lines.map(({ fields: { event: _, ...fields } }) => fields)
}

test('a security settings mismatch with another broker is logged when it appears or changes, but not when that broker restarts', () => {
  const [a, b] = [users('User:a'), users('User:b')]
  const settings = 'super.users: User:a on this broker, User:b on the other broker'
  const unequal = imageOf([a, b])
  assert.deepEqual(loggedAfter(unequal, imageOf([a, b], { fenced: [2] }), unequal), [{ brokers: '2', settings }])
  assert.deepEqual(loggedAfter(imageOf([a, a])), [])
  assert.deepEqual(loggedAfter(unequal, imageOf([a, a]), unequal), [
    { brokers: '2', settings },
    { brokers: '2', settings },
  ])
})
