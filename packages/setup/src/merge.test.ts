import assert from 'node:assert/strict'
import { test } from 'node:test'
import { merge, partsOf } from './merge.ts'
import { BROKER_JAAS } from './system-files.ts'

const pem = (body: string) => `-----BEGIN CERTIFICATE-----\n${body}\n-----END CERTIFICATE-----\n`
const user = (name: string, password = 'p') => `SCRAM-SHA-256=[name=${name},password=${password}]\n`
const jaas = (module: string, password: string) =>
  `${BROKER_JAAS}=${module} required username="b" password="${password}";\n`

for (const [name, kind, [base, present, offered], text, outcome] of [
  ['a change', 'settings', ['a=1\nb=1\n', '# x\na=1\n\nb=1', 'a=2\nc=3\n'], '# x\na=2\n\nc=3\n', 'a,c,b||'],
  ['hand edits', 'settings', ['a=1\nb=1\n', 'a=2\nc=1', 'a=1\nb=1\n'], 'a=2\nc=1', '|a,b,c|'],
  ['the same change on both sides', 'settings', ['a=1\n', 'a : 2 \n', 'a=2\n'], 'a : 2 \n', '||'],
  ['conflicts', 'settings', ['a=1\nb=1\n', 'a=2\nc=2\n', 'b=3\nc=3\n'], 'c=3\nb=3\n', 'b,c,a||b,c,a'],
  ['a repeated key', 'settings', ['a=1\n', 'a=0\nb=1\na=1\n', 'a=2\n'], 'b=1\na=2\n', 'a|b|'],
  [
    'continued lines',
    'settings',
    ['a=12\n', '# \\\na=1\\\n  2\nb=\\\\\nc=1\n', 'a=3\n'],
    '# \\\na=3\nb=\\\\\nc=1\n',
    'a|b,c|',
  ],
  [
    "etcd's first members",
    'settings',
    ['ETCD_INITIAL_CLUSTER=a\n', 'ETCD_INITIAL_CLUSTER=b\n', 'ETCD_INITIAL_CLUSTER=c\n'],
    'ETCD_INITIAL_CLUSTER=b\n',
    '||',
  ],
  [
    'credentials in other words',
    'settings',
    [jaas('M', '1'), jaas('org.M', '2'), jaas('M', '2')],
    jaas('org.M', '2'),
    '||',
  ],
  [
    'users',
    'users',
    [user('a'), `${user('a')}\n${user('"b"')}`, user('b')],
    `\n${user('"b"')}`,
    'the user a (SCRAM-SHA-256)||',
  ],
  ['a whole file', undefined, ['a', 'b', 'c'], 'c', '||'],
] as const) {
  test(`merges ${name}`, () => {
    const merged = merge(kind, { bases: [base], present, offered })
    assert.deepEqual([merged.text, [merged.changed, merged.edited, merged.conflicts].join('|')], [text, outcome])
  })
}

test('a CA that the operator has added stays when the others change', () => {
  const merged = merge('certificates', {
    bases: [pem('old')],
    present: `${pem('old')}# Ours\n${pem('own')}`,
    offered: pem('new'),
  })
  assert.deepEqual([merged.text, merged.conflicts], [`# Ours\n${pem('own')}${pem('new')}`, []])
})

test('the parts of a file have all its text', () => {
  for (const kind of ['settings', 'users', 'certificates'] as const)
    for (const text of ['\n', 'a=\\\n', 'a=\\\n\nb\n', ` ${pem('a').trim()}${pem('b')}`, '!a\\\n\\\\\n'])
      assert.equal(
        partsOf(kind, text)
          .map((part) => part.text)
          .join(''),
        text,
      )
})

test('after an interrupted installation, a value of any base is no hand edit, and without a base every one is', () => {
  const outcomeOf = (bases: string[]) => merge('settings', { bases, present: 'a=1\n', offered: 'a=2\n' })
  assert.deepEqual(outcomeOf(['a=1\n', 'a=2\n']), { text: 'a=2\n', changed: ['a'], edited: [], conflicts: [] })
  assert.deepEqual(outcomeOf([]), { text: 'a=2\n', changed: ['a'], edited: [], conflicts: ['a'] })
})

// biome-ignore format: a table
const KEYS: [kind: Parameters<typeof partsOf>[0], text: string, keys: (string | null)[]][] = [
  ['settings', ' \t\f! a\\\nb=1\nc=#\\\nd\n', [null, 'b', 'c']],
  ['users', `# ${user('a')}\nM=[password=p,name=bob]\nM=[username=c]\n`, [null, null, 'the user bob (M)', null]],
  ['certificates', `# a\n${pem('a\r\nb').trim()} # b\n`, [null, '-----BEGINCERTIFICATE-----ab-----ENDCERTIFICATE-----', null]],
  [undefined, 'a\nb\n', ['']],
]

for (const [kind, text, keys] of KEYS) {
  test(`a file of ${kind ?? 'no kind'} is split into its parts`, () =>
    assert.deepEqual(
      partsOf(kind, text).map(({ key }) => key),
      keys,
    ))
}

test("spaces around a user are no edit, but the module of another listener's JAAS entry is", () => {
  assert.deepEqual(merge('users', { bases: [user('a')], present: ` ${user('a')}`, offered: user('a') }).edited, [])
  const [base, present] = ['M', 'Own'].map((module) => `other.${jaas(module, '1')}`) as [string, string]
  assert.equal(merge('settings', { bases: [base], present, offered: base }).edited.length, 1)
})
