/**
 * Reads and compares the interfaces that a version lists in its generated reference, its JSON schemas and its
 * manifests. `npm run check` keeps the reference equal to the code.
 */
import { parse } from 'yaml'
import { type Checkout, read } from './checkout.ts'

/** Something that a program can name, such as a flag. A later version may offer more and demand less. */
interface Item {
  readonly name: string
  readonly offers?: readonly string[]
  readonly demands?: readonly string[]
}

/** The demand of an input that has a fixed set of values. Each of these values is an offer. */
const LISTED_VALUE = 'one of a list'

export type ListedInterfaces = ReadonlyMap<string, Required<Omit<Item, 'name'>>>

/** `gateway` is the gateway's OpenAPI document. */
export function readListed(checkout: Checkout, gateway: object): ListedInterfaces {
  const page = (name: string): Section[] => sectionsOf(read(checkout, `docs/reference/${name}.md`))
  const items = [
    ...page('commands').flatMap((section) => [...commandItems(section)]),
    ...page('settings').flatMap(settingItems),
    ...page('metrics').flatMap(metricItems),
    ...page('log-events').flatMap(({ rows }) => rows.map((row) => ({ name: `log event ${codes(row['event'])}` }))),
    ...routeItems(page('http-api'), checkout),
    ...gatewayItems(gateway as OpenApi),
    ...manifestItems(checkout),
  ] as Item[]
  const byName = Map.groupBy(items, ({ name }) => name)
  return new Map(
    Array.from(byName, ([name, parts]) => [
      name,
      { offers: parts.flatMap(({ offers = [] }) => offers), demands: parts.flatMap(({ demands = [] }) => demands) },
    ]),
  )
}

/** Reads metrics that the reference does not list from a text in Prometheus's format. */
export function readScraped(text: string): ListedInterfaces {
  return new Map(
    Array.from(text.matchAll(/^# TYPE (\w+) (\w+)\n\1(.*)/gm), ([, name, type, sample]) => {
      const labels = sample!.match(/\w+(?==")/g) ?? []
      return [`metric ${name}`, { offers: metricOffers(type!, labels), demands: [] }]
    }),
  )
}

export function listedBreaks(released: ListedInterfaces, current: ListedInterfaces): string[] {
  return [...released].flatMap(([name, old]) => {
    const now = current.get(name)
    if (now === undefined) return [`${name}: was removed`]
    const lost = old.offers.filter((offer) => !now.offers.includes(offer))
    const added = now.demands.filter((demand) => !old.demands.some((met) => implies(met, demand)))
    return [...lost.map((one) => `${name}: no longer has ${one}`), ...added.map((one) => `${name}: now needs ${one}`)]
  })
}

/** Whether a value that meets one demand, such as `≥ 1`, also meets another, such as `≥ 0`. */
function implies(met: string, demand: string): boolean {
  if (met.startsWith('≥') && demand.startsWith('≥') && Number(met.slice(1)) > Number(demand.slice(1))) return true
  if (met.startsWith('≤') && demand.startsWith('≤') && Number(met.slice(1)) < Number(demand.slice(1))) return true
  return met === demand
}

interface Section {
  readonly title: string
  readonly text: string
  /** The rows of all its tables, with their cells by column. */
  readonly rows: readonly Readonly<Partial<Record<string, string>>>[]
}

function sectionsOf(page: string): Section[] {
  return page.split(/^##+ /m).map((text) => {
    const rows = (text.match(/(^\|.*\n)+/gm) ?? []).flatMap((table) => {
      const lines = table.trim().split('\n')
      const [columns, , ...body] = lines.map((line) => line.slice(2, -2).split(' | '))
      return body.map((cells) => Object.fromEntries(cells.map((cell, i) => [columns![i]!, cell])))
    })
    return { title: text.slice(0, text.indexOf('\n')), text, rows }
  })
}

/** Returns the parts of a cell that are in backticks. */
function codes(cell = ''): string[] {
  return Array.from(cell.matchAll(/`([^`]*)`/g), ([, code]) => code!)
}

function* commandItems({ title, text, rows }: Section): Iterable<Item> {
  const name = `command ${title}`
  const usage = new RegExp(`^${title} (.*)`, 'm').exec(text)?.[1]?.replace('[options]', '') ?? ''
  for (const [i, operand] of (usage.match(/<.*?>|\[.*?\]/g) ?? []).entries()) {
    const argument = `argument ${i + 1}`
    const offers = [argument, ...(operand.includes('...') ? [`a repeated ${argument}`] : [])]
    yield { name, offers, demands: operand.startsWith('<') ? [argument] : [] }
  }
  yield { name, offers: text.includes('(#connection-options)') ? ['the connection options'] : [] }
  for (const { option, argument, description = '' } of rows) {
    const choices = /(?:one of|choices:) ((?:[`"][^`"]+[`"](?:, )?)+)/.exec(description)?.[1]?.match(/[^`", ]+/g) ?? []
    const details = description.match(/(default|environment variable): [`"].*?[`"]|(?<=\()default [^\s;)]+/g) ?? []
    const offers = [...choices.map((choice) => `the value ${choice}`), ...details]
    const restrictions = choices.length > 0 ? [LISTED_VALUE] : []
    if (argument !== undefined) yield { name, offers, demands: restrictions }
    if (option === undefined) continue
    const flags = option.match(/(?<=`|, )-[\w.-]+/g)!
    const takes = /[^,] [^-]/.test(option) ? ['a value'] : []
    const demands = [...restrictions, ...(option.includes(' [') ? [] : takes)]
    for (const flag of flags) yield { name: `flag ${flag} of ${title}`, offers: [...offers, ...takes], demands }
    if (/\(required[;)]/.test(description)) yield { name, demands: [flags.at(-1)!] }
  }
}

function settingItems({ title, rows }: Section): Item[] {
  if (title.startsWith('Rejected')) return []
  return rows.map((row) => {
    const valid = row['valid values']!
    const offers = [
      `the type ${row['type']}`,
      `the default ${row['default']}`,
      ...(valid.startsWith('`') ? codes(valid) : (valid.match(/(?<=, or )-?\d+/g) ?? [])).map(
        (one) => `the value ${one}`,
      ),
      ...codes(row['broker default']).map((setting) => `its default from ${setting}`),
      ...(row['dynamic'] === 'no' ? [] : ['dynamic updates']),
      ...(row['dynamic']?.startsWith('cluster-wide') ? ['cluster-wide updates'] : []),
      ...(row['description']!.includes('**Ignored**') ? [] : ['an effect']),
    ]
    const demands = valid.startsWith('`') ? [LISTED_VALUE] : (valid.match(/[≥≤] [^,]+|^not empty/g) ?? [])
    return { name: `${title.split(' ').at(-2)!.toLowerCase()} setting ${codes(row['setting'])}`, offers, demands }
  })
}

function metricItems({ rows }: Section, _index: number, page: readonly Section[]): Item[] {
  const all = page.flatMap((section) => section.rows)
  return rows.map((row) => {
    const { type, labels = '' } = all.find(({ metric }) => metric === (row['metric'] ?? row['use instead']))!
    const values = Array.from(labels.matchAll(/\(([\w-]+(?:, [\w-]+)+)\)/g), ([, list]) => list!.split(', ')).flat()
    const offers = [...metricOffers(type!, codes(labels)), ...values.map((value) => `the label value ${value}`)]
    return { name: `metric ${codes(row['metric'] ?? row['deprecated name'])}`, offers }
  })
}

/** One more label also changes the results of queries. */
function metricOffers(type: string, labels: readonly string[]): string[] {
  return [`the type ${type}`, `exactly the labels (${labels.toSorted().join(', ')})`]
}

function* routeItems(page: readonly Section[], checkout: Checkout): Iterable<Item> {
  const definitions = JSON.parse(read(checkout, 'packages/console/src/server/api/schemas.json'))
  for (const { title, rows } of page) {
    for (const row of rows) {
      if (row['code'] !== undefined) yield { name: `error code ${row['code']} of the registry` }
      const name = `route ${codes(row['route'])[0] ?? title}`
      yield { name, offers: codes(row['parameter'] ?? row['query parameters']).map((one) => `the parameter ${one}`) }
      for (const body of ['request', 'response']) {
        for (const type of codes(row[body])) {
          const schema = type.endsWith('[]') ? { items: { $ref: type.slice(0, -2) } } : { $ref: type }
          yield* schemaItems(schema, { name: `${name} ${body}`, definitions, isInput: body === 'request' })
        }
      }
    }
  }
}

interface Body {
  readonly content?: Readonly<Record<string, { readonly schema?: Schema }>>
  readonly headers?: object
}

interface OpenApi {
  readonly components: { readonly schemas: Place['definitions'] }
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>
}

interface Operation {
  readonly parameters: readonly { readonly name: string; readonly required?: boolean; readonly schema: Schema }[]
  readonly requestBody?: Body
  readonly responses: Readonly<Record<string, Body>>
}

function* gatewayItems({ paths, components: { schemas: definitions } }: OpenApi): Iterable<Item> {
  for (const [path, operations] of Object.entries(paths)) {
    for (const [method, { parameters, requestBody = {}, responses }] of Object.entries(operations)) {
      const route = `route ${method.toUpperCase()} ${path}`
      yield {
        name: route,
        demands: parameters.flatMap(({ name, required }) => (required ? `the parameter ${name}` : [])),
      }
      for (const { name, schema } of parameters)
        yield* schemaItems(schema, { name: `${route} parameter ${name}`, definitions, isInput: true })
      for (const [part, { content = {}, headers = {} }] of Object.entries({ request: requestBody, ...responses })) {
        yield { name: `${route} ${part}`, offers: Object.keys(headers).map((header) => `the header ${header}`) }
        for (const [type, { schema = {} }] of Object.entries(content))
          yield* schemaItems(schema, { name: `${route} ${part} ${type}`, definitions, isInput: part === 'request' })
      }
    }
  }
}

function* manifestItems(checkout: Checkout): Iterable<Item> {
  const { exports, bin, engines, peerDependencies } = JSON.parse(read(checkout, 'package.json'))
  yield { name: 'package.json', offers: Object.keys({ ...exports, ...bin }).map((entry) => `the entry point ${entry}`) }
  for (const [dependency, range] of Object.entries({ ...engines, ...peerDependencies }))
    yield { name: `support for ${dependency}`, demands: [`the version ${range}`] }
  for (const [, alert] of read(checkout, 'deploy/monitoring/alerts.yml').matchAll(/- alert: (\w+)/g))
    yield { name: `alert ${alert}` }
  const schema = JSON.parse(read(checkout, 'deploy/helm/ottla/values.schema.json'))
  yield* schemaItems(schema, { name: 'chart values', definitions: schema.definitions, isInput: true })
  yield* defaultItems(parse(read(checkout, 'deploy/helm/ottla/values.yaml')), 'chart values')
}

function defaultItems(value: unknown, name: string): Item[] {
  if (typeof value === 'object' && value !== null && !Array.isArray(value) && Object.keys(value).length > 0)
    return Object.entries(value).flatMap(([key, inner]) => defaultItems(inner, `${name}.${key}`))
  // A release may bring newer images.
  return [{ name, offers: /\.image(\.tag)?$/.test(name) ? [] : [`the default ${JSON.stringify(value)}`] }]
}

interface Schema {
  readonly $ref?: string
  readonly type?: string | readonly string[]
  readonly const?: unknown
  readonly enum?: readonly unknown[]
  readonly default?: unknown
  readonly minimum?: number
  readonly maximum?: number
  readonly minLength?: number
  readonly maxLength?: number
  readonly pattern?: string
  readonly required?: readonly string[]
  readonly properties?: Readonly<Record<string, Schema>>
  readonly additionalProperties?: Schema | boolean
  readonly items?: Schema
  readonly allOf?: readonly Schema[]
  readonly anyOf?: readonly Schema[]
  readonly oneOf?: readonly Schema[]
}

interface Place {
  readonly name: string
  readonly definitions: Readonly<Partial<Record<string, Schema>>>
  readonly isInput: boolean
}

/** Yields an item for the value that a JSON schema describes, and one for each value within it. */
function* schemaItems(schema: Schema, place: Place): Iterable<Item> {
  const { $ref, properties = {}, additionalProperties, items, allOf = [], anyOf = [], oneOf = [] } = schema
  const inner = (step: string): Place => ({ ...place, name: place.name + step })
  yield valueItem(schema, place)
  if ($ref !== undefined) {
    // A definition is hidden from itself, which ends a recursive one.
    const { [$ref.split('/').at(-1)!]: definition = {}, ...definitions } = place.definitions
    yield* schemaItems(definition, { ...place, definitions })
  }
  for (const part of [...allOf, ...anyOf, ...oneOf]) yield* schemaItems(part, place)
  for (const [key, property] of Object.entries(properties)) yield* schemaItems(property, inner(`.${key}`))
  if (typeof additionalProperties === 'object') yield* schemaItems(additionalProperties, inner('.*'))
  if (items !== undefined) yield* schemaItems(items, inner('[]'))
}

function valueItem(schema: Schema, { name, isInput }: Place): Item {
  const { type = [], required = [], minimum = schema.minLength, maximum = schema.maxLength, pattern } = schema
  const types = [type].flat().map((one) => `the type ${one}`)
  const values = (schema.enum ?? ('const' in schema ? [schema.const] : [])).map((value) => `the value ${value}`)
  const fields = required.map((field) => `the required field ${field}`)
  if (!isInput)
    return { name, offers: [...values, ...fields], demands: types.map((one) => `a caller that accepts ${one}`) }
  const defaults = 'default' in schema ? [`the default ${schema.default}`] : []
  const bounds = [minimum === undefined ? [] : `≥ ${minimum}`, maximum === undefined ? [] : `≤ ${maximum}`].flat()
  const forms = [pattern === undefined ? [] : `the pattern ${pattern}`, 'enum' in schema ? LISTED_VALUE : []].flat()
  return { name, offers: [...types, ...values, ...defaults], demands: [...fields, ...bounds, ...forms] }
}
