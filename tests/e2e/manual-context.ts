/**
 * Provides the context that the manual's examples assume: names that an earlier block declared, and the application's
 * own functions and modules. A block that uses any other name fails with a ReferenceError until that name is added
 * here.
 */

/** The text that the example application's handlers print. */
export const HANDLED = 'handled'

const HANDLER = `async () => console.log('${HANDLED}')`

/** The initializer of each predefined name. An initializer may refer to the names listed before it. */
const NAMES: Readonly<Record<string, string>> = {
  brokers: "['kafka1:9092']",
  logger: '{ info() {}, warn() {}, error() {} }',
  schema:
    "{ type: 'record', name: 'Order', fields: [{ name: 'book', type: 'string' }, { name: 'count', type: 'int' }] }",
  options: "{ client: { brokers }, consumer: { groupId: 'billing' } }",
  OttlaServer: "(await import('ottla/nestjs')).OttlaServer",
  kafka: 'new ottla.Kafka({ brokers })',
  client: 'await kafka.client()',
  admin: 'await kafka.admin()',
  producer: 'await kafka.producer()',
  consumer: "await kafka.consumer({ group: 'context', topics: ['orders'] }).then((one) => one.ready().then(() => one))",
  bill: HANDLER,
  handle: HANDLER,
  insert: HANDLER,
  sendMail: HANDLER,
  postMail: `async () => { console.log('${HANDLED}'); return new Response(null, { status: 429 }) }`,
  setAside: HANDLER,
  databaseIsBack: 'async () => {}',
}

/** The module files that are written next to the example programs. */
export const MODULES: Readonly<Record<string, string>> = {
  'app.module.js': `
    const { Controller, Module } = require('@nestjs/common')
    const { EventPattern } = require('@nestjs/microservices')
    class Billing { bill() { console.log('${HANDLED}') } }
    EventPattern('orders')(Billing.prototype, 'bill', Object.getOwnPropertyDescriptor(Billing.prototype, 'bill'))
    Controller()(Billing)
    class AppModule {}
    exports.AppModule = AppModule
    Module({ controllers: [Billing] })(AppModule)`,
  'node_modules/pg/index.js': `
    exports.Pool = class { on() { return this } async query() { console.log('${HANDLED}') } async end() {} }`,
  'node_modules/prom-client/index.js': `
    exports.Gauge = class {}
    exports.register = {}`,
  // A no-op, like the real package without an SDK.
  'node_modules/@opentelemetry/api/index.js': `
    const span = { setAttributes() {}, recordException() {}, setStatus() {}, end() {} }
    exports.trace = { getTracer: () => ({ startActiveSpan: (_name, _options, _context, act) => act(span) }) }
    exports.context = { active: () => ({}) }
    exports.propagation = { inject() {}, extract: (context) => context, fields: () => [] }
    exports.SpanKind = { PRODUCER: 3, CONSUMER: 4 }
    exports.SpanStatusCode = { ERROR: 2 }`,
}

/**
 * Returns a module that defines a fragment's undeclared names as globals. Its client closes when the fragment ends, or
 * at SIGTERM unless the fragment handles the signal itself. The module is empty for a whole program, which must import
 * and close everything itself.
 */
export function contextFor(code: string): string {
  const own = code.replaceAll(/\/\/ .*|'[^'\n]*'/g, '')
  const needed = new Set(Object.keys(NAMES).filter((name) => uses(own, name) && !declares(own, name)))
  for (const [name, expression] of Object.entries(NAMES).toReversed()) {
    if (needed.has(name)) for (const other of Object.keys(NAMES)) if (uses(expression, other)) needed.add(other)
  }
  const definitions = Object.entries(NAMES).filter(([name]) => needed.has(name))
  const isFragment = !/^import /m.test(code)
  const hasClient = needed.has('kafka')
  return [
    "import * as ottla from 'ottla'",
    ...(isFragment ? ['Object.assign(globalThis, ottla)'] : []),
    ...definitions.map(([name, expression]) => `globalThis.${name} = ${expression}`),
    `export const close = () => ${hasClient ? 'kafka.close()' : '{}'}`,
    ...(hasClient && !code.includes('SIGTERM') ? ["process.once('SIGTERM', close)"] : []),
  ].join('\n')
}

/** Whether the code refers to the name as a variable. Property accesses and property keys are ignored. */
function uses(code: string, name: string): boolean {
  return new RegExp(`(?<![\\w]|[^.]\\.)${name}\\b(?!:)`).test(code)
}

function declares(code: string, name: string): boolean {
  return new RegExp(`(?:const|let|using|function) ${name}\\b|^import .*\\b${name}\\b`, 'm').test(code)
}
