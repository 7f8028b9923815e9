/**
 * Bundles the adapter, Ottla's client and the portable codecs into dist/index.cjs. npm runs this script before it
 * packs. The bundle is one CommonJS file without `import()`, which Jest could not load by default.
 */
import { copyFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { build, type Rolldown } from 'tsdown'
import { embeddedWasm, INJECTED, licenses, nodeModules } from '../ottla/build-plugins.ts'

const HERE = import.meta.dirname

/** Keeps the files that tracers instrument out of the bundle, which loads them from src/. */
const tracedFiles: Rolldown.Plugin = {
  name: 'traced-files',
  resolveId: {
    filter: { id: /^\.\.\/(producer|consumer)\/\w+\.js$/ },
    handler: (id) => ({ id: id.replace('../', '../src/'), external: 'absolute' }),
  },
}

await build({
  config: false,
  cwd: HERE,
  entry: { index: 'src/adapter/index.ts' },
  format: 'cjs',
  platform: 'node',
  // This lowers `using`, so that an application's bundler or tracer need not parse it.
  target: 'es2025',
  fixedExtension: true,
  dts: false,
  report: false,
  logLevel: 'warn',
  suppressWarnings: /ESM format|PLUGIN_TIMINGS/,
  deps: { onlyBundle: ['lz4-wasm-nodejs', 'snappyjs'] },
  plugins: [tracedFiles, embeddedWasm, nodeModules, licenses],
  inputOptions: { transform: { inject: INJECTED } },
  // Ottla's modules have no effects when they load, so those that the adapter does not use are left out.
  treeshake: { moduleSideEffects: false },
  outputOptions: { comments: false, charset: 'ascii', codeSplitting: false, dynamicImportInCjs: false },
})
for (const path of ['LICENSE', 'NOTICE', 'deploy/LICENSES.compiled.txt'])
  copyFileSync(join(HERE, '../..', path), join(HERE, 'dist', basename(path)))
