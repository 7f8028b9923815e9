/**
 * Loads the JavaScript and WebAssembly codecs, which the package's build bundles. This file is CommonJS, because only `require` is both
 * synchronous and lazy, and visible to bundlers. portable-blocks.ts adapts the codecs.
 */
module.exports = {
  lz4: (): unknown => require('lz4-wasm-nodejs'),
  snappy: (): unknown => require('snappyjs'),
}
