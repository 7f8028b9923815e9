import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Acl } from '@ottla/client/admin'
import { type Author, warningsOf } from './acl-consequences.ts'

/**
 * Parses `PRINCIPAL PERMISSION OPERATION [TOPIC [HOST]]`. Without a topic it is the cluster's, and a topic that ends in
 * `…` is a prefix.
 */
function acl(line: string): Acl {
  const [principal, permission, operation, topic = '-', host = '*'] = line.split(' ')
  const [resourceType, resourceName] = topic === '-' ? ['cluster', 'kafka-cluster'] : ['topic', topic.replace('…', '')]
  const patternType = topic.endsWith('…') ? 'prefixed' : 'literal'
  return { principal, permission, operation, resourceType, resourceName, patternType, host } as Acl
}

const ANN: Author = { principals: ['User:ann', 'Group:ops'], host: '10.0.0.1', isSuperUser: false }
const ON_KAFKA: Author = { principals: ['User:ann'], host: null, isSuperUser: null }
const OWN = 'User:ann allow alter'
const BOB = 'User:bob allow alter'

interface Case {
  readonly existing?: readonly string[]
  readonly add?: readonly string[]
  readonly remove?: readonly string[]
  readonly author?: Author
  readonly open?: boolean | null
}

/** A question mark follows an uncertain warning. */
const CASES: readonly (readonly [string, Case, string])[] = [
  ['an ACL for another user', { existing: [OWN], add: ['User:bob allow read t'] }, ''],
  ['removing the own permission', { existing: [OWN, BOB], remove: [OWN] }, 'locks-out'],
  ['removing it as a super user', { existing: [OWN], remove: [OWN], author: { ...ANN, isSuperUser: true } }, ''],
  ['removing it while a group has it', { existing: [OWN, 'Group:ops allow all'], remove: [OWN] }, ''],
  ['removing that of the group', { existing: ['Group:ops allow all'], remove: ['Group:ops allow all'] }, 'locks-out'],
  ['keeping it for the own host', { existing: [OWN, `${OWN} - 10.0.0.1`], remove: [OWN] }, ''],
  ['keeping it for a range', { existing: [OWN, `${OWN} - 10.0.0.0/8`], remove: [OWN] }, 'locks-out?'],
  ['another change by a user of a range', { existing: [`${OWN} - 10.0.0.0/8`], add: [BOB] }, ''],
  ['denying everyone', { existing: [OWN], add: ['User:* deny all'] }, 'locks-out'],
  ['denying Describe', { existing: [OWN], add: ['Group:ops deny describe'] }, 'locks-out'],
  ['denying another operation', { existing: [OWN], add: ['User:ann deny create'] }, ''],
  ['denying a range', { existing: [OWN], add: ['User:* deny all - 10.0.0.0/8'] }, 'locks-out?'],
  ['the first ACL of an open cluster', { add: [BOB], open: true }, 'locks-out, closes kafka-cluster'],
  ['the same for oneself', { add: [OWN], open: true }, 'closes kafka-cluster'],
  [
    'the first ACL of an open topic',
    { add: ['User:bob allow read t', 'User:bob deny write t'], open: true },
    'closes t',
  ],
  ['the same if the rule is unknown', { existing: [OWN], add: ['User:bob allow read t'], open: null }, 'closes t?'],
  [
    'a topic under a listed prefix',
    { existing: ['User:x allow read t…'], add: ['User:bob allow read ta'], open: true },
    '',
  ],
  ['a topic under a wildcard', { existing: ['User:x allow read *'], add: ['User:bob allow read t'], open: true }, ''],
  [
    'a prefix over a listed topic',
    { existing: ['User:x allow read t'], add: ['User:x allow read t…'], open: true },
    'closes t',
  ],
  [
    'the last ACL of a topic',
    { existing: ['User:x deny all t'], remove: ['User:x deny all t'], open: true },
    'opens t',
  ],
  ['the same on a closed cluster', { existing: [OWN, 'User:x deny all t'], remove: ['User:x deny all t'] }, ''],
  ['removing the own permission on Kafka', { existing: [OWN, BOB], remove: [OWN], author: ON_KAFKA }, 'locks-out?'],
  [
    'a user without ACLs on Kafka, who must be a super user',
    { existing: [BOB], add: ['User:* deny all'], author: ON_KAFKA },
    '',
  ],
  ['the first cluster ACL on Kafka', { add: [BOB], author: ON_KAFKA, open: null }, 'locks-out?, closes kafka-cluster?'],
]

for (const [name, { existing = [], add = [], remove = [], author = ANN, open = false }, expected] of CASES) {
  test(`${name}: ${expected || 'no warning'}`, () => {
    const situation = { existing: existing.map(acl), author, allowsUnlisted: open }
    const texts = warningsOf({ add: add.map(acl), remove: remove.map(acl) }, situation).map(
      ({ kind, resourceName, certain }) =>
        `${kind}${kind === 'locks-out' ? '' : ` ${resourceName}`}${certain ? '' : '?'}`,
    )
    assert.equal(texts.join(', '), expected)
  })
}
