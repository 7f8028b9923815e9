/**
 * Runs the commands of the operator's manual on the production shape: `npm run interop -- secured-pages`. It leaves out
 * the commands that install or start programs, name other hosts or local files, or repair a damaged cluster.
 * `links-cutover` runs the migration guide.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { manualBlocks } from '../../support/manual-blocks.ts'
import { ProductionShape } from './production-shape.ts'

interface Step {
  readonly page: string
  /** Text that identifies the code block on the page. */
  readonly block: string
  /** Creates what the page assumes. */
  readonly before?: string
  /** Lines that cannot run here. */
  readonly omit?: RegExp
  readonly prints?: RegExp
}

const BILLING = 'ottla group reset-offsets billing --topic orders --to earliest --execute'
const WITHOUT_ORDERS = 'ottla topic delete orders'

const STEPS: readonly Step[] = [
  { page: 'production', block: 'user set shop', prints: /orders/ },
  { page: 'security', block: 'user set carol', prints: /carol +SCRAM-SHA-256/ },
  { page: 'security', block: 'user remove carol', prints: /carol can no longer/ },
  { page: 'security', block: 'User:alice', prints: /User:bob/ },
  { page: 'security', block: 'User:carol', prints: /User:carol/ },
  { page: 'security', block: 'acl list', prints: /User:bob/ },
  { page: 'configuration', block: 'broker alter', prints: /max\.connections +500/ },
  { page: 'monitoring', block: 'telemetry set' },
  { page: 'console', block: 'api/v1/topics', prints: /"offset":0/ },
  { page: 'command-line', block: 'top --once', before: BILLING, omit: /jq/, prints: /billing/ },
  { page: 'troubleshooting', block: '--under-replicated' },
  { page: 'troubleshooting', block: 'delete-records' },
  { page: 'troubleshooting', block: 'export-offsets' },
  { page: 'troubleshooting', block: '--from-file' },
  { page: 'troubleshooting', block: 'find-hanging' },
  { page: 'clusters', block: 'cluster plan' },
  { page: 'clusters', block: 'cluster balance' },
  { page: 'schema-registry', block: 'versions --json' },
  { page: 'schema-registry', block: 'versions/latest', prints: /"version":1/ },
  { page: 'schema-registry', block: 'schema compatibility', prints: /FULL_TRANSITIVE/ },
  { page: 'schema-registry', block: 'schema.validation', before: WITHOUT_ORDERS },
  { page: 'tiered-storage', block: 'local.retention.ms', before: WITHOUT_ORDERS },
  { page: 'tiered-storage', block: 'diskless.enable' },
  { page: 'quotas', block: 'quota set', prints: /alice/ },
  { page: 'quotas', block: '--every-user' },
  { page: 'quotas', block: 'quota list', prints: /alice/ },
]

const shape = await ProductionShape.start()
after(async () => await shape[Symbol.asyncDispose]())

for (const { page, block, before = '', omit, prints = /(?:)/ } of STEPS) {
  test(`${page}: ${block}`, async () => {
    const ofPage = manualBlocks().filter((one) => one.page === `docs/operate/${page}.md` && one.language === 'sh')
    const found = ofPage.find(({ code }) => code.includes(block))
    assert.ok(found !== undefined, 'The page must have this code block')
    const script = found.code.split('\n').filter((line) => !omit?.test(line))
    await shape.operate(before)
    assert.match(await shape.operate(script.join('\n')), prints)
  })
}
