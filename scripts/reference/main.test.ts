import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { API } from 'typescript/sync'
import { parseProject } from '../tidy/source.ts'
import { logEventsPage } from './log-events.ts'
import { referenceOf } from './main.ts'

const compilerOptions = { module: 'nodenext', noEmit: true, allowImportingTsExtensions: true, types: [], noLib: true }

const FILES = {
  'tsconfig.json': JSON.stringify({ compilerOptions, include: ['packages/*/src/**/*.ts'] }),
  'packages/ottla/src/index.ts': "export * from '../../client/src/all.ts'",
  'packages/ottla/src/broker.ts': '',
  'packages/ottla/src/registry.ts': '',
  'packages/testing/src/index.ts': '',
  'packages/nestjs/src/index.ts': '',
  'packages/streams/src/index.ts': '',
  'packages/client/src/all.ts': `
    export { type Colour, paint, type PaintOptions } from './admin/paint.ts'
    export { type Brush } from './producer/brush.ts'
  `,
  'packages/client/src/admin/paint.ts': `
    import type { Place } from './place.ts'
    const COLOURS = ['red', 'green'] as const
    export type Colour = (typeof COLOURS)[number]
    /** Options of paint. */
    export interface PaintOptions extends Omit<Place, 'wall'> {
      /** In ms.
       * 5 when left out. */
      readonly dryMs?: number
      readonly colour: Colour | null
      readonly thick?: boolean
    }
    /** One call. */
    export function paint(name: string): void
    /** Another one. */
    export function paint(name: string, { dryMs }?: PaintOptions): void
    export function paint() {}
  `,
  'packages/client/src/admin/place.ts': `
    export interface Place {
      readonly room: number
      readonly wall: string
    }
  `,
  'packages/broker/src/testing/fake.ts': "logger.info('Fake', { event: 'disk.fake' })",
  'packages/broker/src/disks.ts': `
    const ADVICE = 'Check the disk'
    const MESSAGES = { 'isr.shrunk': 'ISR shrunk', 'isr.expanded': 'ISR expanded' } as const
    const ALARM = { begun: 'The store is full', events: { begun: 'store.full' } }
    export class Disks {
      check(path, message) {
        logger.error(\`Cannot read \${path}. \` + ADVICE, { event: 'disk.failed', path })
        logger[isSlow ? 'warn' : 'debug'](isSlow ? 'Slow' : 'a | b', { event: 'disk.failed' })
        logger.warn(message, { event: 'disk.odd' })
        logger.info(MESSAGES[event], { event })
        logger.error(texts.begun, { event: texts.events.begun })
        const fields = { event: 'disk.added' }
        this.#note('Added', fields)
        send({ event: 'error' })
      }
      #note(message, fields) {
        logger.info(message, fields)
      }
    }
  `,
  'packages/client/src/producer/brush.ts': `
    /** Paints. */
    export class Brush {
      #hairs = 5
      /** In mm. */
      readonly width = 3
      constructor(width: number) {}
      /** @internal */
      wash(): void {}
      dip(): void {}
    }
  `,
}

const ADMINISTRATION = `
## paint

\`\`\`ts
paint(name: string): void
\`\`\`

One call.

\`\`\`ts
paint(name: string, options?: PaintOptions): void
\`\`\`

Another one.

Types: [PaintOptions](administration.md#paintoptions)

## Colour

\`\`\`ts
'red' | 'green'
\`\`\`

## PaintOptions

Options of paint.

| field | type | meaning |
| --- | --- | --- |
| \`room\` | \`number\` |  |
| \`dryMs?\` | \`number\` | In ms. 5 when left out. |
| \`colour\` | [\`Colour \\| null\`](administration.md#colour) |  |
| \`thick?\` | \`boolean\` |  |
`

const LOG_EVENTS = [
  '| `disk.added` | info | Added |',
  '| `disk.failed` | error, warn, debug | Cannot read …. Check the disk<br>Slow<br>a \\| b |',
  '| `disk.odd` | warn | *The message describes the cause.* |',
  '| `isr.expanded` | info | ISR expanded |',
  '| `isr.shrunk` | info | ISR shrunk |',
  '| `store.full` | error | The store is full |',
]

test('the reference lists the exports and the log events, and reports exports without a comment', () => {
  const root = mkdtempSync(join(realpathSync(tmpdir()), 'ottla-reference-'))
  const compiler = new API({ cwd: root })
  try {
    for (const [path, text] of Object.entries(FILES)) {
      mkdirSync(dirname(join(root, path)), { recursive: true })
      writeFileSync(join(root, path), text)
    }
    const units = parseProject(compiler, root)
    assert.deepEqual(logEventsPage(units).match(/^\| `.*/gm), LOG_EVENTS)
    const { pages, findings } = referenceOf(units)
    const administration = pages.get('administration.md')!
    assert.equal(administration.slice(administration.indexOf('\n## ')), ADMINISTRATION)
    const producer = pages.get('producer.md')!
    assert.match(producer, /## Brush\n\nPaints\.\n\n```ts\nbrush\.dip\(\): void\n```\n\n\| field/)
    assert.doesNotMatch(producer, /wash|hairs|new Brush/)
    assert.deepEqual(
      findings.map(({ message }) => /"(.+)"/.exec(message)![1]),
      ['PaintOptions.thick', 'Brush.dip'],
    )
  } finally {
    compiler.close()
    rmSync(root, { recursive: true })
  }
})
