/**
 * Checks which packages, and which folders within a package, may import each other (ARCHITECTURE.md). This includes
 * type imports. The `exports` of each package.json define that package's public entry points, and the type checker
 * enforces them.
 */
import { type Finding, finding, importsOf, ownPath, type SourceUnit } from './source.ts'

/** The packages that product code may import. Tests may import all of them. */
const PRODUCT: Readonly<Record<string, readonly string[]>> = {
  base: [],
  protocol: ['base'],
  schemas: ['base', 'protocol'],
  storage: ['base', 'protocol'],
  metadata: ['base', 'protocol'],
  client: ['base', 'protocol', 'schemas'],
  config: ['base', 'protocol', 'metadata'],
  bucket: ['base', 'protocol', 'storage', 'metadata', 'config'],
  broker: ['base', 'protocol', 'storage', 'metadata', 'config', 'client'],
  insight: ['base', 'protocol', 'schemas', 'client'],
  balance: ['base', 'protocol', 'client', 'insight'],
  backup: ['base', 'protocol', 'storage', 'config', 'client', 'broker', 'insight', 'registry'],
  setup: ['base', 'config', 'insight'],
  service: ['base', 'protocol', 'client'],
  console: ['base', 'protocol', 'client', 'insight', 'balance', 'service'],
  gateway: ['base', 'protocol', 'client', 'insight', 'service'],
  sql: ['base', 'schemas', 'client'],
  tables: ['base', 'protocol', 'schemas', 'client', 'sql'],
  registry: ['base', 'protocol', 'schemas', 'client', 'service'],
  server: [
    'base',
    'protocol',
    'metadata',
    'config',
    'client',
    'broker',
    'insight',
    'balance',
    'service',
    'console',
    'gateway',
    'registry',
  ],
  streams: ['base', 'protocol', 'client'],
  cli: [
    'base',
    'protocol',
    'schemas',
    'sql',
    'tables',
    'storage',
    'config',
    'bucket',
    'backup',
    'setup',
    'client',
    'broker',
    'insight',
    'balance',
    'server',
    'streams',
  ],
  nestjs: ['base', 'protocol', 'client'],
  kafkajs: ['base', 'protocol', 'client'],
  testing: ['base', 'protocol', 'storage', 'metadata', 'config', 'client', 'broker', 'service', 'registry', 'server'],
  ottla: ['protocol', 'server', 'schemas', 'config', 'client', 'broker'],
}

/**
 * These packages are not part of the npm package. They may import all product packages, but may import only
 * `SHARED_SUPPORT` from each other. The tests of every package may import it too. The rest of tests/ may also import
 * the bench, whose rounds and tables its measurements use.
 */
const TOOLS = ['simulator', 'bench', 'tests', 'examples', 'scripts']
const SHARED_SUPPORT = 'tests/support/'

/**
 * The layers of a folder, from the lowest to the highest. A subfolder may import lower layers, but not other subfolders
 * of its own layer. The files directly in the folder have no layer, and are subject only to the import cycle check.
 */
const LAYERS: Readonly<Record<string, readonly string[]>> = {
  'packages/base/src/': [
    'time probes',
    'logging',
    'disk',
    'threads',
    'process',
    'child-processes terminal metrics gssapi',
    'network',
    'http sending',
    'objects',
  ],
  'packages/storage/src/': [
    'files',
    'journal tail',
    'segment',
    'producers',
    'remote',
    'diskless',
    'recovery',
    'compaction',
    'inspection',
  ],
  'packages/sql/src/': ['query columns', 'rows'],
  'packages/tables/src/': ['format', 'catalog', 'table', 'parquet', 'columns', 'sync'],
  'packages/registry/src/': ['store checks', 'rules', 'routes'],
  'packages/metadata/src/': ['store', 'image'],
  'packages/broker/src/': [
    'cluster security quotas',
    'partition',
    'coordinator share-partition telemetry link audit',
    'clients',
    'handlers',
    'network metrics conditions',
    'lifecycle',
  ],
  'packages/broker/src/cluster/': ['commands', 'controller', 'membership history'],
  'packages/broker/src/partition/': [
    'storage',
    'throttle',
    'leader',
    'follower',
    'replication',
    'remote',
    'diskless',
    'maintenance',
    'health',
  ],
  'packages/broker/src/coordinator/': ['runtime', 'share', 'group', 'transaction'],
  'packages/broker/src/handlers/': ['fetch-session', 'request', 'partitions', 'config', 'fetch', 'produce', 'share'],
}

/** This folder has no layer, because each of its files belongs to the layer that calls it. */
const LEGACY = 'legacy'

const BROKER = 'packages/broker/src/'
/** The folders of the broker that open connections to other brokers, and so may import the client. */
const CONNECTING = ['cluster', 'partition', 'coordinator', 'link', 'lifecycle']

export function layerFindings(units: readonly SourceUnit[]): Finding[] {
  return units.flatMap((unit) =>
    Array.from(importsOf(unit)).flatMap(({ specifier, node }) => {
      const target = ownPath(unit, specifier)
      const message = target === null ? null : violation(unit.path, { target, specifier })
      return message === null ? [] : [finding(unit, node, 'layers', message)]
    }),
  )
}

/**
 * Checks that the table of ARCHITECTURE.md has a row for each product package, below the rows of the packages that it
 * may import.
 */
export function packageTableFindings(page: string): Finding[] {
  const rows = page.split('\n').map((line) => /^\| \[(\w+)\]\(packages\/\1\/README\.md\)/.exec(line)?.[1])
  return Object.entries(PRODUCT).flatMap(([name, imports]) => {
    const row = rows.indexOf(name)
    const below = imports.filter((imported) => rows.indexOf(imported) > row)
    if (row >= 0 && below.length === 0) return []
    const message = row < 0 ? `the table of packages lacks ${name}` : `${name} must be below ${below.join(', ')}`
    return [{ path: 'ARCHITECTURE.md', line: Math.max(row + 1, 1), rule: 'layers', message }]
  })
}

function violation(from: string, { target, specifier }: { target: string; specifier: string }): string | null {
  const [source, imported] = [packageOf(from), packageOf(target)]
  const isTool = TOOLS.includes(source)
  if (!isTool && PRODUCT[source] === undefined) return `package "${source}" is missing in scripts/tidy/layers.ts`
  const isProduct = !isTool && !isTestCode(from)
  if (isProduct && isTestCode(target)) return `product code may not import ${target}`
  if (source === imported) return isProduct ? (layerViolation(from, target) ?? brokerViolation(from, target)) : null
  if (source === 'tests' && imported === 'bench' && !from.startsWith(SHARED_SUPPORT)) return null
  if (TOOLS.includes(imported)) {
    return !isProduct && target.startsWith(SHARED_SUPPORT) ? null : `${source} may not import ${imported}`
  }
  if (specifier.startsWith('.')) return `import ${imported} through one of its entry points`
  if (!isProduct) return null
  return PRODUCT[source]!.includes(imported) ? brokerViolation(from, target) : `${source} may not import ${imported}`
}

function layerViolation(from: string, target: string): string | null {
  for (const [parent, layers] of Object.entries(LAYERS)) {
    const [source, imported] = [folderIn(parent, from), folderIn(parent, target)]
    const [own, other] = [layerOf(layers, source), layerOf(layers, imported)]
    if (source === imported || own < 0 || other < own) continue
    return `${source}/ may not import ${imported}/, which is not in a lower layer of ${parent}`
  }
  return null
}

/**
 * Checks imports within the broker. Only `lifecycle/` may import the files directly in `src`, which wire the components
 * together.
 */
function brokerViolation(from: string, target: string): string | null {
  const folder = folderIn(BROKER, from)
  if (folder === null || folder === LEGACY) return null
  if (layerOf(LAYERS[BROKER]!, folder) < 0) return `folder "${folder}" is missing in scripts/tidy/layers.ts`
  if (packageOf(target) === 'client' && !CONNECTING.includes(folder)) return `${folder}/ may not open connections`
  const isAssembly = target.startsWith(BROKER) && folderIn(BROKER, target) === null
  return isAssembly && folder !== 'lifecycle' ? `${folder}/ may not import ${target}` : null
}

/** The subfolder of `parent` that contains the file; null if there is none. */
function folderIn(parent: string, path: string): string | null {
  const [first, ...rest] = path.slice(parent.length).split('/')
  return path.startsWith(parent) && rest.length > 0 ? first! : null
}

/** Returns the index of the folder's layer, or −1 if it has none. */
function layerOf(layers: readonly string[], folder: string | null): number {
  return folder === null ? -1 : layers.findIndex((layer) => layer.split(' ').includes(folder))
}

/** Whether the file is a test or is in a `testing/` folder. The package `testing` itself is product code. */
function isTestCode(path: string): boolean {
  return path.endsWith('.test.ts') || /\/src\/(.+\/)?testing\//.test(path)
}

/** Returns the package of a path of the form `packages/<name>/…`, `tests/…`, `examples/…` or `scripts/…`. */
function packageOf(path: string): string {
  const [first = '', second = ''] = path.split('/')
  return first === 'packages' ? second : first
}
