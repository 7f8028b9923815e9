import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { collidingName, collisionKey } from './topic-names.ts'

test('topic name collision detection agrees with a full scan, for small and large topic counts', () => {
  const random = seededRandom('colliding names')
  const aName = (): string => Array.from({ length: 1 + random.below(6) }, () => 'a._'[random.below(3)]).join('')
  for (const count of [0, 1, 3, 30, 300]) {
    const topics = new Map(Array.from({ length: count }, () => [aName(), {}]))
    for (let i = 0; i < 200; i++) {
      const name = aName()
      const colliding = [...topics.keys()].filter(
        (other) => other !== name && collisionKey(other) === collisionKey(name),
      )
      const found = collidingName(name, topics)
      if (colliding.length === 0) assert.equal(found, undefined, name)
      else assert(found !== undefined && colliding.includes(found), name)
    }
  }
})
