import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { GroupListing, TransactionListing } from '@ottla/client/admin'
import { json } from '../output/output.ts'
import { run } from '../testing/cli-fixture.ts'

test('completes commands, options and topic name arguments', async () => {
  for (const shell of ['bash', 'zsh', 'fish']) {
    const { code, out } = await run(['completion', shell])
    assert.equal(code, 0)
    for (const word of ['add-partitions', 'key-separator', 'names.topic', 'reset-offsets', 'names.group', 'overview'])
      assert.match(out, new RegExp(word), shell)
  }
})

test('completes the options that ottla start lists in its help, and falls back to file names', async () => {
  const { out } = await run(['completion', 'bash'])
  const completed = (word: string): string => {
    const help = `ottla() { printf '%s\\n' 'Usage: ottla start --x' '  --data DIR  with --brokers' '  --brokers N  and'; }`
    const snippet = `COMP_WORDS=(ottla start '${word}'); COMP_CWORD=2; _ottla; echo "\${COMPREPLY[@]}"`
    return spawnSync('bash', ['-c', `${out}\n${help}\n${snippet}`], { encoding: 'utf8' }).stdout
  }
  assert.equal(completed('--'), '--data --brokers\n')
  assert.equal(completed('--b'), '--brokers\n')
  assert.equal(completed(''), '\n')
})

test('bash completion escapes names returned by the broker, so that they are not split or executed', async (t) => {
  const { out } = await run(['completion', 'bash'])
  const directory = mkdtempSync(join(tmpdir(), 'ottla-completion-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const names = ['pay-$(touch ran)', 'pay old', 'pay;`touch ran`', '*', 'orders', 'a"b', '--bootstrap=other:9092']
  const listings = {
    group: names.map((groupId): Partial<GroupListing> => ({ groupId, state: 'Empty' })),
    transaction: names.map((transactionalId): Partial<TransactionListing> => ({ transactionalId, producerId: 1 })),
    topic: names.map((name) => ({ name, topicId: 'x' })),
  }
  for (const [kind, listing] of Object.entries(listings)) {
    const completed = (word: string, isOption = (line: string) => line.startsWith('-')): string[] => {
      const stub = `ottla() { [ "$*" = '${kind} list --json' ] && printf %s "$LISTING"; }`
      const snippet = `COMP_WORDS=(ottla ${kind} describe "$WORD"); COMP_CWORD=3; _ottla; eval "printf '%s\\n' \${COMPREPLY[*]}"`
      const env = { ...process.env, LISTING: json(listing), WORD: word }
      const done = spawnSync('bash', ['-c', `${out}\n${stub}\n${snippet}`], { encoding: 'utf8', cwd: directory, env })
      return done.stdout.split('\n').filter((line) => line !== '' && !isOption(line))
    }
    // After shell expansion, the completions equal the original names. Names that JSON escapes, or that look like
    // options, are omitted.
    assert.deepEqual(completed(''), names.slice(0, -2), kind)
    assert.deepEqual(
      completed('', (line) => !line.includes('other:9092')),
      [],
      kind,
    )
    assert.deepEqual(completed('pay\\ '), ['pay old'], kind)
    assert.deepEqual(completed('"or'), ['orders'], kind)
    assert.deepEqual(readdirSync(directory), [], kind)
  }
})
