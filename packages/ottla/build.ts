/**
 * Builds the npm package `ottla` into `dist/`: JavaScript, a declaration file for each entry point, the command, and
 * the licenses of bundled packages. npm runs this script before packing (scripts/prepare.cjs).
 *
 * The output is CommonJS, because ES modules can import its named exports, while CommonJS code, Jest and bundlers
 * cannot load ES modules without configuration. A second build for ES modules would duplicate each error class in
 * applications that use both.
 *
 * The code is bundled, because a broker starts twice as fast from a few files as from 400. Packages with native code,
 * and packages that are loaded on first use, remain dependencies. Comments are omitted and non-ASCII characters are
 * escaped, because a single such character would double the memory that Node needs for a file's source text.
 */
import { createHash } from 'node:crypto'
import { chmodSync, copyFileSync, globSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { minifySync } from 'rolldown/utils'
import { build, type InlineConfig, type Rolldown } from 'tsdown'
import { embeddedWasm, INJECTED, licenses, nodeModules, PACKAGE_FOLDER } from './build-plugins.ts'
import { undefinedOptions } from './undefined-options.ts'

const ROOT = dirname(dirname(dirname(fileURLToPath(import.meta.url))))
const DIST = join(ROOT, 'dist')
const SOURCES = join(ROOT, 'packages')
/** This lowers `using`, so that an application's bundler or tracer need not parse it. */
const TARGET = 'es2025'

const PUBLIC = {
  index: join(SOURCES, 'ottla/src/index.ts'),
  broker: join(SOURCES, 'ottla/src/broker.ts'),
  registry: join(SOURCES, 'ottla/src/registry.ts'),
  testing: join(SOURCES, 'testing/src/index.ts'),
  nestjs: join(SOURCES, 'nestjs/src/index.ts'),
  streams: join(SOURCES, 'streams/src/index.ts'),
}
const BROKER = join(SOURCES, 'broker/src/')
const CLI = join(SOURCES, 'cli/src/')
const SERVER = join(SOURCES, 'server/src/')
const STORAGE = join(SOURCES, 'storage/src/')
const SERVER_SIDE = [SERVER, BROKER, STORAGE, join(SOURCES, 'metadata/src/'), join(SOURCES, 'config/src/')]
const PAGES = join(SOURCES, 'console/src/pages')
const COMMAND = { start: join(SOURCES, 'server/src/main.ts'), cli: join(CLI, 'main.ts') }

/**
 * The suffix of every file that is loaded on first use. A running process thus never loads a file of a version that was
 * installed after its start (packages/base/src/installation.ts).
 */
const BUILD_ID = buildId()

function buildId(): string {
  const hash = createHash('sha256')
  const sources = globSync(['package.json', 'packages/ottla/*.ts', 'packages/*/src/**/*.ts'], { cwd: ROOT })
  for (const path of sources.filter((one) => !one.endsWith('.test.ts')).toSorted())
    hash.update(readFileSync(join(ROOT, path)))
  return hash.digest('hex').slice(0, 8)
}

/**
 * The names of entry points have no build id. If other files import one, its code moves to a file that has, and it only
 * forwards.
 */
const importedEntries: Rolldown.Plugin = {
  name: 'imported-entries',
  generateBundle(_options, bundle) {
    const chunks = Object.values(bundle).filter((file) => file.type === 'chunk')
    const imported = new Set(chunks.flatMap(({ imports, dynamicImports }) => [...imports, ...dynamicImports]))
    const entries = chunks.filter(({ fileName }) => imported.has(fileName) && !fileName.includes(BUILD_ID))
    const movedName = (name: string): string => name.replace('.cjs', `-${BUILD_ID}.cjs`)
    for (const { fileName } of entries)
      for (const chunk of chunks)
        chunk.code = chunk.code.replaceAll(`require("./${fileName}")`, `require("./${movedName(fileName)}")`)
    for (const entry of entries) {
      this.emitFile({ type: 'asset', fileName: movedName(entry.fileName), source: entry.code })
      entry.code = `module.exports = require("./${movedName(entry.fileName)}");\n`
    }
  },
}

/**
 * Matches `new URL('./name.ts', import.meta.url)`, which is how the code references thread and process entry modules.
 * Each such module becomes a separate file.
 */
const THREAD_MODULE = /new URL\('\.\/([\w-]+)\.ts', import\.meta\.url\)/g

const threadModules: Rolldown.Plugin = {
  name: 'thread-modules',
  transform: {
    filter: { code: THREAD_MODULE },
    handler(code, id) {
      for (const [, name] of code.matchAll(THREAD_MODULE)) {
        this.emitFile({ type: 'chunk', id: join(dirname(id), `${name}.ts`), fileName: `${name}-${BUILD_ID}.cjs` })
      }
      return { code: code.replaceAll(THREAD_MODULE, `new URL('./$1-${BUILD_ID}.cjs', import.meta.url)`), map: null }
    },
  },
  // Checks that no file imports the entry module of a thread or process. Such a module runs when it is loaded, so it
  // would run in the wrong thread or process.
  generateBundle(_options, bundle) {
    const chunks = Object.values(bundle).filter((file) => file.type === 'chunk')
    const runs = (id: string): boolean =>
      !Object.values(COMMAND).includes(id) && !/^export /m.test(readFileSync(id, 'utf8'))
    const started = chunks.filter(({ isEntry, facadeModuleId }) => isEntry && runs(facadeModuleId!))
    for (const { fileName, imports } of chunks) {
      const run = started.find((entry) => imports.includes(entry.fileName))
      if (run !== undefined) throw new Error(`${fileName} imports ${run.fileName}, which starts a thread or process`)
    }
  },
}

/**
 * Checks that only the command can load the command's files, at once or on first use. One of them runs the command when
 * it is loaded, and most others import that one. The bundler may put a library's module into such a file if only the
 * command uses it.
 */
const separateCommand: Rolldown.Plugin = {
  name: 'separate-command',
  generateBundle(_options, bundle) {
    const chunks = Object.values(bundle).filter((file) => file.type === 'chunk')
    const entries = chunks.filter(({ isEntry, facadeModuleId }) => isEntry && !facadeModuleId!.startsWith(CLI))
    const ways = new Map(entries.map(({ fileName }) => [fileName, [fileName]]))
    for (const [name, way] of ways) {
      const chunk = bundle[name]
      if (chunk?.type !== 'chunk') continue
      if (chunk.moduleIds.some((id) => id.startsWith(CLI)))
        throw new Error(`A program that uses the library could run the command: ${way.join(' → ')}`)
      for (const next of [...chunk.imports, ...chunk.dynamicImports])
        if (!ways.has(next)) ways.set(next, [...way, next])
    }
  },
}

const ENTRY_IMPORT = /^(import|export) \{([^}]*)\} from '(@ottla\/[^']+)'$/gm
const LAZY_ENTRY_IMPORT = /(const \{([^}]*)\} = await import\()'(@ottla\/[^']+)'/g
const LAZY_MEMBER_IMPORT = /\(await import\('(@ottla\/[^']+)'\)\)\.(\w+)/g
const RE_EXPORT = /^export (?:\{([^}]*)\}|\*) from '(\.[^']+)'$/gm

/**
 * Replaces imports of a package's `index.ts` with imports of the files that it re-exports. Otherwise each chunk that
 * needs one function of an entry point would depend on all its files.
 */
const directImports: Rolldown.Plugin = {
  name: 'direct-imports',
  transform: {
    filter: { code: /'@ottla\// },
    handler: (code) => ({
      code: code
        .replaceAll(ENTRY_IMPORT, (_statement, keyword: string, list: string, specifier: string) => {
          const values = namesOf(list).filter((name) => !name.startsWith('type '))
          return values.map((name) => `${keyword} { ${name} } from ${sourceOf(name, specifier)}`).join('\n')
        })
        .replaceAll(LAZY_ENTRY_IMPORT, (call, start: string, list: string, specifier: string) => {
          const [source, ...others] = new Set(namesOf(list).map((name) => sourceOf(name, specifier)))
          return others.length === 0 ? start + source : call
        })
        .replaceAll(LAZY_MEMBER_IMPORT, (_call, specifier: string, name: string) => {
          return `(await import(${sourceOf(name, specifier)})).${name}`
        }),
      map: null,
    }),
  },
}

function namesOf(list: string): string[] {
  return list.split(',').flatMap((name) => name.trim() || [])
}

/** Returns, as a string literal, the file from which the entry point re-exports a name. The name may have an alias. */
function sourceOf(name: string, specifier: string): string {
  const entry = fileURLToPath(import.meta.resolve(specifier))
  const exports = basename(entry) === 'index.ts' ? [...readFileSync(entry, 'utf8').matchAll(RE_EXPORT)] : []
  const named = exports.find(([, list]) => list !== undefined && namesOf(list).includes(name.split(/[ :]/)[0]!))
  const found = named ?? exports.find(([, list]) => list === undefined)
  return JSON.stringify(found === undefined ? entry : join(dirname(entry), found[2]!))
}

/**
 * Binds a chunk's imports once, at load time. By default, each use of an import calls a getter on the exporting chunk.
 * That is only necessary for circular imports, so this plugin rejects them.
 */
const importsOnce: Rolldown.Plugin = {
  name: 'imports-once',
  renderChunk(code) {
    const exported = code.replaceAll(GETTER, 'exports.$1 = $2;')
    const imports = [...code.matchAll(/^const (require_\w+) = (require\("\.\/[^"]+"\));$/gm)]
    return { code: imports.reduce((text, found, index) => readOnce(text, found, index), exported), map: null }
  },
  generateBundle(_options, bundle) {
    const visit = (name: string, way: readonly string[]): void => {
      if (way.includes(name))
        throw new Error(`Circular import between files of the package: ${[...way, name].join(' → ')}`)
      const file = bundle[name]
      if (file?.type === 'chunk') for (const next of file.imports) visit(next, [...way, name])
    }
    for (const name of Object.keys(bundle)) visit(name, [])
  },
}

const GETTER =
  /Object\.defineProperty\(exports, ["']([\w$]+)["'], \{\s*enumerable: true,\s*get: function ?\(\) \{\s*return ([\w$]+);\s*\}\s*\}\);/g

/**
 * Binds the imports of one `require` to constants. A name that occurs elsewhere in the file, even as a property, gets a
 * suffix of `$$` and a number, which the bundler never generates.
 */
function readOnce(code: string, [line, name, source]: RegExpExecArray, index: number): string {
  const uses = new RegExp(`\\b${name}\\.([\\w$]+)`, 'g')
  const members = new Set(Array.from(code.matchAll(uses), ([, member]) => member!))
  if (members.size === 0) return code
  const others = new Set(code.replaceAll(uses, '').match(/[\w$]+/g))
  const nameOf = (member: string): string => (others.has(member) ? `${member}$$${index}` : member)
  const constants = Array.from(members, (member) => (others.has(member) ? `${member}: ${nameOf(member)}` : member))
  return code
    .replaceAll(uses, (_use, member) => nameOf(member))
    .replace(line, () => `const { ${constants.join(', ')} } = ${source};`)
}

/** The modules that every broker startup loads, together with everything that they import. */
const START_COMMAND = join(SERVER, 'start-command.ts')
const STARTED = [
  COMMAND.start,
  START_COMMAND,
  join(BROKER, 'broker.ts'),
  join(SOURCES, 'storage/src/journal/journal.ts'),
]

/**
 * The entry module of the thread that each broker starts for its metadata store. The thread loads only one other file,
 * because loaded code adds to the broker's memory use.
 */
const STORE_THREAD = join(SOURCES, 'metadata/src/store/thread/store-thread.ts')
/** The same applies to the disk watchdog's thread. */
const WATCHDOG_THREAD = join(SOURCES, 'base/src/process/disk-watchdog-thread.ts')

const INSPECTION_JOB = join(BROKER, 'partition/leader/inspection-job.ts')

/**
 * Groups the startup code into five files, because each file adds almost a millisecond to startup. The metadata store's
 * thread loads only the first file, which also contains the code that starts that thread, so the thread initializes
 * while the other files load. A process that only starts other brokers does not load the last file. Each file includes
 * the imports of its modules, unless an earlier file already does.
 */
const START_FILES = [
  { name: 'store', entries: [STORE_THREAD, WATCHDOG_THREAD, COMMAND.start], holds: () => true },
  { name: 'base', entries: STARTED, holds: (id: string) => !SERVER_SIDE.some((folder) => id.startsWith(folder)) },
  {
    name: 'log',
    entries: STARTED,
    holds: (id: string) => id.startsWith(STORAGE) || id === INSPECTION_JOB,
  },
  { name: 'start-command', entries: [START_COMMAND], holds: () => true },
  { name: 'broker-core', entries: STARTED, holds: () => true },
].map(({ name, entries, holds }) => ({
  debugName: name,
  name: (id: string, graph: Rolldown.ChunkingContext) => {
    // The entry modules of processes and threads stay separate files, because they run when they are loaded.
    if (id === COMMAND.start || id === STORE_THREAD || id === WATCHDOG_THREAD) return null
    return importedBy(entries, graph).has(id) && holds(id) ? name : null
  },
}))

const imported = new Map<readonly string[], ReadonlySet<string>>()

function importedBy(ids: readonly string[], graph: Rolldown.ChunkingContext): ReadonlySet<string> {
  const known = imported.get(ids)
  if (known !== undefined) return known
  const found = new Set(ids)
  for (const id of found) for (const next of graph.getModuleInfo(id)?.importedIds ?? []) found.add(next)
  imported.set(ids, found)
  return found
}

/**
 * Minification halves the size of the files that contain only third-party packages. Class names are preserved, because
 * some packages read them.
 */
const smallPackages: Rolldown.Plugin = {
  name: 'small-packages',
  generateBundle(_options, bundle) {
    const escaped = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`
    for (const file of Object.values(bundle)) {
      if (file.type !== 'chunk' || !file.moduleIds.every((id) => PACKAGE_FOLDER.test(id) || id.startsWith('\0')))
        continue
      const { code } = minifySync(file.fileName, file.code, { mangle: { keepNames: { class: true, function: false } } })
      file.code = code.replaceAll(/[\u0080-\uffff]/g, escaped)
    }
  },
}

const COMMON: InlineConfig = {
  config: false,
  cwd: ROOT,
  outDir: DIST,
  clean: false,
  logLevel: 'warn',
  report: false,
  // These warnings are suppressed: the advice to write ES modules, plugin timings, the notice that tsdown's support of
  // TypeScript 7 is experimental, and the use of `import.meta.resolve`, which locates the console's frontend
  // dependencies in a source checkout.
  suppressWarnings: /ESM format|PLUGIN_TIMINGS|TypeScript Go|EMPTY_IMPORT_META/,
  target: TARGET,
  platform: 'node',
  format: 'cjs',
  fixedExtension: true,
  hash: false,
}

/**
 * Bundles the console's pages into one module. The output files have the names that packages/console/src/page-files.ts
 * serves.
 */
async function buildPages(): Promise<void> {
  const outDir = join(DIST, 'pages')
  await build({
    ...COMMON,
    outDir,
    entry: { main: join(PAGES, 'main.ts') },
    target: 'es2023',
    platform: 'browser',
    format: 'esm',
    minify: true,
    dts: false,
    deps: { alwaysBundle: [/^preact/], onlyBundle: false },
    plugins: [licenses],
  })
  for (const name of readdirSync(PAGES).filter((file) => /\.(html|css|svg)$/.test(file))) {
    const text = readFileSync(join(PAGES, name), 'utf8')
    writeFileSync(join(outDir, name), text.replace('assets/main.ts', 'assets/main.mjs'))
  }
}

async function main(): Promise<void> {
  rmSync(DIST, { recursive: true, force: true })
  await build({
    ...COMMON,
    entry: { ...PUBLIC, ...COMMAND, 'code-cache': join(SOURCES, 'ottla/src/code-cache.ts') },
    dts: false,
    plugins: [
      directImports,
      threadModules,
      separateCommand,
      embeddedWasm,
      nodeModules,
      importsOnce,
      importedEntries,
      smallPackages,
      licenses,
    ],
    deps: { onlyBundle: false },
    outputOptions: {
      comments: false,
      charset: 'ascii',
      chunkFileNames: `[name]-${BUILD_ID}.cjs`,
      codeSplitting: { groups: START_FILES },
    },
    inputOptions: { transform: { inject: INJECTED } },
  })
  await build({
    ...COMMON,
    entry: PUBLIC,
    // Use ESM for the declarations, because with CommonJS tsdown would emit the JavaScript a second time.
    format: 'esm',
    outExtensions: () => ({ dts: '.d.cts' }),
    dts: { dtsOnly: true },
    plugins: [undefinedOptions],
    // No public type uses these, and their module augmentations cannot be bundled.
    deps: { neverBundle: [/^@aws-sdk\//] },
    // Add reference directives, because a user's project may not include Node's types, or may target a version without
    // `ErrorOptions`.
    banner: { dts: '/// <reference types="node" />\n/// <reference lib="es2022.error" />' },
    tsconfig: join(SOURCES, 'ottla/tsconfig.json'),
  })
  await buildPages()
  const command = join(DIST, 'ottla.cjs')
  copyFileSync(join(SOURCES, 'ottla/bin/ottla.cjs'), command)
  chmodSync(command, 0o755)
}

await main()
