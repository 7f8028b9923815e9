/** Assertions, collections, bounded queues and budgets, randomness, and text formats. */
export { AssertionError, assert, unreachable } from './assert.ts'
export { BoundedMap, evictOldest } from './bounded-map.ts'
export { BoundedQueue } from './bounded-queue.ts'
export { ByteBudget } from './byte-budget.ts'
export {
  ConfigProviders,
  namesProvider,
  ProviderSettingsError,
  type ProviderSources,
  variablesIn,
} from './config-providers.ts'
export { Counter, Gauge, Histogram } from './counters.ts'
export { aborted, type Deferred, deferred } from './deferred.ts'
export { forEachAtOnce } from './each.ts'
export { firstIndex } from './first-index.ts'
export { freeBuffer } from './free-buffer.ts'
export { FreeList } from './free-list.ts'
export { getOrInsert } from './get-or-insert.ts'
export { type JaasEntry, parseJaas } from './jaas.ts'
export { JavaPatternError, javaPattern } from './java-pattern.ts'
export { type JsonShape, jsonShape } from './json-shape.ts'
export { LayeredMap } from './layered-map.ts'
export { LazyModule, MissingModuleError } from './lazy-module.ts'
export { editDistance, nearest } from './nearest.ts'
export { util } from './node-modules.ts'
export { Notifier } from './notifier.ts'
export { type OffsetRange, OffsetSet } from './offset-set.ts'
export { NumberReader, packNumbers } from './packed-numbers.ts'
export { printable, shortened } from './printable.ts'
export { PropertiesError, type Property, parseProperties } from './properties.ts'
export { type Random, randomUuid, seededRandom, systemRandom } from './random.ts'
export { allocateForReads, readMemoryIn } from './read-memory.ts'
export { Semaphore } from './semaphore.ts'
export { decodeText, markedEncoding, textEncoding } from './text-file-decoding.ts'
export { truncatedText } from './truncated-text.ts'
export { VERSION } from './version.ts'
export { matchesWildcards } from './wildcards.ts'
export { YoungGarbage } from './young-garbage.ts'
