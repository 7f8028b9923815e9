import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import type { Acl, AclFilter } from '@ottla/protocol'
import { EMPTY_ACL_INDEX, findAcls } from './acl-index.ts'
import { aclKey, encodeAcl } from './documents.ts'
import { applyRevision } from './image-builder.ts'
import { emptyImage, type MetadataImage } from './metadata-image.ts'

const LONG = 'a'.repeat(300)
const ACL: Acl = {
  resourceType: 'topic',
  patternType: 'literal',
  resourceName: 'a',
  principal: 'User:ann',
  host: '*',
  operation: 'read',
  permission: 'allow',
}

function changed(image: MetadataImage, changes: readonly (readonly [Acl, boolean])[]): MetadataImage {
  const revision = image.revision + 1
  const documents = changes.map(([acl, exists]) => ({ key: aclKey(acl), value: exists ? encodeAcl() : null, revision }))
  return applyRevision(image, revision, documents)
}

function isWanted(filter: AclFilter, acl: Acl): boolean {
  const { patternType, resourceName: name, principal, host } = filter
  for (const field of ['resourceType', 'operation', 'permission'] as const)
    if (!['any', acl[field]].includes(filter[field])) return false
  const covers = acl.patternType === 'literal' ? acl.resourceName === '*' : name?.startsWith(acl.resourceName)
  const hasName = name === null || name === acl.resourceName || (patternType === 'match' && covers === true)
  const hasType = ['any', 'match', acl.patternType].includes(patternType)
  return hasName && hasType && (principal ?? acl.principal) === acl.principal && (host ?? acl.host) === acl.host
}

test('a filter finds exactly its ACLs, in every image of a random history', () => {
  const random = seededRandom('acl index')
  const pick = <const T>(values: readonly T[]): T => values[random.below(values.length)]!
  const randomAcl = (): Acl => ({
    resourceType: pick(['topic', 'group']),
    operation: pick(['read', 'all']),
    permission: pick(['allow', 'deny']),
    patternType: pick(['literal', 'prefixed']),
    resourceName: pick(['a', 'ab', 'abc', 'b', '*', '*a', LONG]),
    principal: pick(['User:ann', 'User:bob', 'User:*']),
    host: pick(['*', '10.0.0.1']),
  })
  const images = [emptyImage]
  while (images.length < 100) {
    const changes = Array.from({ length: random.below(8) }, () => [randomAcl(), random.below(2) === 0] as const)
    images.push(changed(images.at(-1)!, changes))
  }
  for (const image of images) {
    for (let round = 0; round < 20; round++) {
      const { resourceName, principal, host } = randomAcl()
      const filter: AclFilter = {
        resourceType: pick(['any', 'topic']),
        operation: pick(['any', 'read']),
        permission: pick(['any', 'deny']),
        patternType: pick(['any', 'match', 'literal', 'prefixed']),
        resourceName: pick([null, resourceName, `${resourceName}c`]),
        principal: pick([null, principal]),
        host: pick([null, host]),
      }
      const wanted = [...image.acls.values()].filter((acl) => isWanted(filter, acl))
      assert.deepEqual(findAcls(image, filter).map(aclKey).sort(), wanted.map(aclKey).sort(), JSON.stringify(filter))
    }
  }
  const last = images.at(-1)!
  const { aclIndex } = changed(
    last,
    Array.from(last.acls.values(), (acl) => [acl, false] as const),
  )
  assert.deepEqual(
    Object.values(aclIndex).map(({ size }) => size),
    Object.values(EMPTY_ACL_INDEX).map(({ size }) => size),
  )
})

for (const [field, value] of [
  ['resourceName', (i: number) => `t${i}.`],
  ['principal', (i: number) => `User:u${i}`],
  ['host', (i: number) => `10.0.0.${i}`],
] as const) {
  test(`a filter with a rare ${field} looks at no other ACL`, () => {
    const image = changed(
      emptyImage,
      Array.from({ length: 50 }, (_, i) => [{ ...ACL, [field]: value(i) }, true] as const),
    )
    const seen = new Set<string>()
    for (const acl of image.acls.values())
      Object.defineProperty(acl, 'resourceType', { get: () => seen.add(acl[field]) && 'topic' })
    for (const patternType of ['literal', 'match'] as const)
      assert.equal(findAcls(image, { ...ACL, patternType, [field]: value(7) }).length, 1)
    assert.deepEqual([...seen], [value(7)])
  })
}
