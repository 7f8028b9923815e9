/** The waits of each shape of join. task/table-waits.test.ts checks their results. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { pair, textTopic } from '../testing/app-fixture.ts'
import { connectedGroups } from './compile.ts'
import { Graph } from './graph.ts'
import { checkedTopic } from './options.ts'
import { source } from './plan-streams.ts'
import { planWaits } from './plan-waits.ts'
import { Stream } from './streams.ts'

type Texts = Stream<string | null, string>

interface Case {
  define(inputs: { l: Texts; r: Texts; x: Texts }): Texts
  /** Each has the waiting input, its records that wait, the table's input, and what they need of it. */
  readonly waits: readonly string[]
  readonly overtaking?: string
  readonly warns?: true
}

const byKey = { combine: pair }
const withOn = { combine: pair, on: (value: string) => value }
const moved = (stream: Texts) => stream.keyBy((value) => value)
const HISTORY = { history: 100 }

/** A repartition topic is named after its join (j, k) or its table (t, u). */
const CASES: Record<string, Case> = {
  'a table by key': { define: ({ l, r }) => l.join('j', r.toTable('t'), byKey), waits: [] },
  'a table with on': {
    define: ({ l, r }) => l.join('j', r.toTable('t'), withOn),
    waits: ['j first r all'],
    overtaking: 'r',
  },
  'a repartitioned table': {
    define: ({ l, r }) => l.join('j', moved(r).toTable('t'), byKey),
    waits: ['l backlog t nothing'],
  },
  'loadTableFirst: true': {
    define: ({ l, r }) => l.join('j', moved(r).toTable('t'), { ...withOn, loadTableFirst: true }),
    waits: ['j all t all'],
    overtaking: 'r t',
  },
  'loadTableFirst: false': {
    define: ({ l, r }) => l.join('j', moved(r).toTable('t', HISTORY), { ...withOn, loadTableFirst: false }),
    waits: [],
  },
  'a history by key': {
    define: ({ l, r }) => l.join('j', r.toTable('t', HISTORY), byKey),
    waits: ['l backlog r all'],
    overtaking: 'r',
  },
  'a repartitioned history with on': {
    define: ({ l, r }) => l.join('j', moved(r).toTable('t', HISTORY), withOn),
    waits: ['j backlog t all'],
    overtaking: 'r t',
  },
  'two merged streams': {
    define: ({ l, r, x }) => l.merge(x).join('j', r.toTable('t', HISTORY), byKey),
    waits: ['l backlog r all', 'x backlog r all'],
    overtaking: 'r',
  },
  'a history whose source also feeds a joined table': {
    define: ({ l, r }) => l.join('j', r.toTable('t', HISTORY), byKey).join('k', r.toTable('u'), byKey),
    waits: [],
  },
  'a history whose repartition also feeds a joined table': {
    define({ l, r }) {
      const rows = r.repartition('rows')
      return l.join('j', rows.toTable('t', HISTORY), byKey).join('k', rows.toTable('u'), byKey)
    },
    waits: ['l backlog rows next', 'l backlog rows nothing'],
    overtaking: 'r',
  },
  'a history of the stream itself by key': {
    define: ({ l }) => l.join('j', moved(l).toTable('t', HISTORY), byKey),
    waits: [],
    warns: true,
  },
  'a history of the stream itself with on': {
    define: ({ l }) => l.join('j', moved(l).toTable('t', HISTORY), withOn),
    waits: ['j backlog t all'],
    overtaking: 'l t',
  },
  'two streams that feed each other’s history': {
    define({ l, r }) {
      l.join('j', moved(r).toTable('t', HISTORY), byKey)
      return r.join('k', moved(l).toTable('u', HISTORY), byKey)
    },
    waits: ['l backlog t all'],
    overtaking: 'r t',
    warns: true,
  },
}

for (const [shape, { define, ...expected }] of Object.entries(CASES))
  test(`the waits for ${shape}`, () => {
    const graph = new Graph('app', { idleMs: 0, quietMs: 0, usesClock: false, futureMsMax: 0 })
    const input = (name: string): Texts =>
      new Stream(source(graph, checkedTopic(textTopic(name), name), { timeOf: undefined, keepsTombstones: false }))
    define({ l: input('l'), r: input('r'), x: input('x') })
    const tasks = planWaits(graph, connectedGroups(graph.nodes))
    const short = (topic: string): string => topic.replace(/^app.(.*).repartition$/, '$1')
    const plans = tasks.flatMap(({ plans }) => plans)
    assert.deepEqual(
      {
        waits: plans
          .map(({ stream, records, table, needs }) => [short(stream), records, short(table), needs].join(' '))
          .sort(),
        overtaking: tasks
          .flatMap(({ overtaking }) => Array.from(overtaking, short))
          .sort()
          .join(' '),
        warns: graph.ignoredOptions.size > 0,
      },
      { overtaking: '', warns: false, ...expected },
    )
  })
