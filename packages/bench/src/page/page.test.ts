import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { REPOSITORY } from '../../../../tests/support/processes.ts'
import { shapeOf } from '../drill/shape.ts'
import { allRows, selectRows } from '../plan.ts'
import type { Results } from '../results.ts'
import { COMPILERS, GENERATOR, groupOf, KAFKA, RELEASE } from '../row.ts'
import { fieldOf } from '../systems/field.ts'
import { Workbench } from '../workbench.ts'
import { fillPage, PAGES } from './page.ts'

const WORDS_MAX = 1800

const ignore = (): void => {}
const bench = new Workbench({ directory: 'unused', isQuick: false, noteVersion: ignore })
const field = fieldOf(bench, { warmUpRoundsMax: 1, progress: ignore, noteWarmUp: ignore })
const rows = selectRows(allRows(field), { only: null, without: null })
const [page, ...readmes] = PAGES.map((path) => readFileSync(REPOSITORY + path, 'utf8')) as [string, ...string[]]

/** Has two rounds of every row, in which each contender has other figures. */
function completeResults(): Results {
  const entriesOf = ({ contenders, shown }: (typeof rows)[number]) =>
    contenders.map(({ name }, index) => {
      const metrics = [...shown!, ...(name === KAFKA ? [COMPILERS] : [])]
      const samples = [1, 2].map((round) => Object.fromEntries(metrics.map((one) => [one, 100 * index + round])))
      return { name, samples, isWarm: true, failure: null }
    })
  return {
    machine: { cpu: 'Some CPU @ 2 GHz', cores: 2, memoryBytes: 24e9, system: 'Linux 6 x64', fileSystem: 'ext4 on vda' },
    isQuick: false,
    versions: { Ottla: 'commit abc on Node 26', [RELEASE]: '1.0 on Node 26', Kafka: '4 on Java 25' },
    warmUps: { Ottla: { rounds: 3, isWarm: true }, Kafka: { rounds: 40, isWarm: false } },
    rows: Object.fromEntries(rows.map((row) => [row.name, entriesOf(row)])),
    drills: [{ system: 'Ottla', shape: shapeOf(100), events: {} }],
    soak: { megabytesPerSecond: 20, latencies: {}, work: { uploads: 3 }, seconds: [{ p50: 1, max: 2 }], peaks: [] },
  }
}

/** Table borders, comments and link targets are not words. */
function wordsOf(text: string): number {
  const visible = text.replaceAll(/<!--.*?-->|\]\(.*?\)/g, '')
  return visible.split(/\s+/).filter((word) => /[\p{L}\p{N}]/u.test(word)).length
}

test(`results.md has at most ${WORDS_MAX} words, also when every table is complete`, () => {
  for (const text of [page, fillPage(page, { results: completeResults(), rows }).text])
    assert.ok(wordsOf(text) <= WORDS_MAX, `${wordsOf(text)} words`)
})

test('the samples of a drill alone do not change the machine that results.md names', () => {
  const { soak: _, ...results } = { ...completeResults(), rows: {} }
  assert.equal(fillPage(page, { results, rows }).text, page)
})

test('one block can be written alone', () => {
  const text = '<!-- bench setup -->\nold\n<!-- end -->\n<!-- bench read -->\n<!-- end -->\n'
  const filled = fillPage(text, { results: completeResults(), rows, only: /^read$/ })
  assert.match(filled.text, /\nold\n[\s\S]*\| TLS backlog, 1 reader \| MB\/s \| 1.5 \|/)
})

test('results.md begins with five conclusions', () => {
  const [, first] = page.split(/^## /m)
  assert.equal(first!.match(/^\d\. /gm)?.length, 5)
})

test('each group of rows has a table and a command, and results.md has no other table', () => {
  for (const group of new Set(rows.map(groupOf))) {
    const own = group === 'rivals' ? readFileSync(`${REPOSITORY}packages/bench/rivals.md`, 'utf8') : page
    assert.ok(own.includes(`<!-- bench ${group} -->`), group)
    assert.ok(own.includes(`\`npm run bench -- --only ${group}:\``), group)
  }
  assert.doesNotMatch(page.replaceAll(/<!-- bench [\s\S]*?<!-- end -->/g, ''), /^\|/m)
})

test('complete samples fill every block of every page, and filling again changes nothing', () => {
  const results = completeResults()
  for (const original of [page, ...readmes]) {
    const { text, unchanged } = fillPage(original, { results, rows })
    assert.deepEqual(unchanged, [])
    assert.notEqual(text, original)
    assert.equal(fillPage(text, { results, rows }).text, text)
  }
  assert.match(fillPage(page, { results, rows }).text, /Ottla 3, Kafka 40 \(the bound was reached\)/)
  const readme = fillPage(readmes[0]!, { results, rows }).text
  assert.match(readme, /ready after \| 1.5 ms \| Kafka: 202 ms \| 151 \(101–201\) \|$/m)
  assert.match(readme, /three replicas.* \| 1.5 \/s \| NATS: 102 \/s \| 0.01 \(0.01–0.02\) \|$/m)
  assert.match(readme, /one server.* \| 1.5 \/s \| Redis: 202 \/s \| 0.01 \(0.00–0.01\) \|$/m)
})

test('a block that lacks the samples of one row stays as it is, and so does the text around it', () => {
  const results = completeResults()
  delete results.rows['footprint: startup']
  const text = 'Before\n<!-- bench footprint -->\nold\n<!-- end -->\n<!-- bench summary -->\n<!-- end -->\nAfter\n'
  assert.deepEqual(fillPage(text, { results, rows }), { text, unchanged: ['footprint', 'summary'] })
})

test('the sizing page turns CPU times into limits', () => {
  const results = completeResults()
  const set = (row: string, name: string, sample: Record<string, number>) =>
    results.rows[row]!.find((entry) => entry.name === name)!.samples.splice(0, 2, sample)
  set('sizing: 16 KB batches, three replicas', 'Ottla', { 'leader s/GB': 5, 'follower s/GB': 2 })
  set('sizing: 16 KB batches, three replicas', 'with TLS', { 'leader s/GB': 10, 'follower s/GB': 4 })
  set('read: TLS backlog, 5 readers', 'Ottla', { 'CPU s/GB': 2 })
  set('sizing: single records, one replica', 'Ottla', { 'CPU µs/request': 40 })
  set('cores: four brokers, batches of 1 KB, synced', 'Ottla', { 'CPU s/GB': 30 })
  set('cores: four brokers, batches of 1 KB, synced', 'one broker', { 'CPU s/GB': 20 })
  set('cores: two brokers, single records, cached', 'Ottla', { 'requests/s': 180, [GENERATOR]: 0.25 })
  set('cores: two brokers, single records, cached', 'one broker', { 'requests/s': 100 })
  const { text } = fillPage(readmes.at(-1)!, { results, rows })
  for (const expected of [
    /two followers \| 200 MB \| 100 MB \|/,
    /one replica \| 25,000 requests \|/,
    /four brokers need \*\*1.5 times/,
    /reach \*\*1.8 times.*\s+20 % of the CPU time/,
    /to consumers .* 500 MB \|/,
  ])
    assert.match(text, expected)
})

test('rows have distinct names, and each comparison of brokers has the last release', () => {
  const all = allRows(field)
  assert.equal(new Set(all.map(({ name }) => name)).size, all.length)
  const without = all.filter(({ contenders }) => !contenders.some(({ name }) => name === RELEASE))
  assert.deepEqual([...new Set(without.map(groupOf))], ['parts', 'sizing', 'disk', 'race', 'rivals', 'growth'])
})

test('a selection can leave out contenders, but never the first', () => {
  const [row] = selectRows(allRows(field), { only: /^footprint: startup/, without: /a/ })
  assert.deepEqual(
    row!.contenders.map(({ name }) => name),
    ['Ottla'],
  )
})
