/** The shared objects of diskless topics. */
export { CACHE_PREFIX, ChunkCache } from './chunk-cache.ts'
export { DeletedObjects } from './deleted-objects.ts'
export { type PrefetchOptions, STREAMED_BYTES_MIN } from './merge-prefetch.ts'
export { type MergedSegment, mergeSegment } from './merged-segment.ts'
export { type FoundWriter, ObjectListing } from './object-listing.ts'
export { ObjectWriter } from './object-writer.ts'
export { type ReadObject, ReferencedBatches } from './referenced-batches.ts'
export type { ObjectNumbers } from './referenced-objects.ts'
