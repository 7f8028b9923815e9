/** Segments and manifests in an object store. */
export type { HedgedRequestsOptions } from './hedged-requests.ts'
export { MANIFEST_NAME, type Manifest, ManifestError, type ManifestPage, parseManifest } from './manifest.ts'
export { MANIFEST_BYTES_MAX, ManifestObjects, MissingPageError, type StoredManifest } from './manifest-objects.ts'
export { CACHED_MS_MAX, CHUNK_BYTES, ObjectChunks } from './object-chunks.ts'
export { chainFrom, LEASE_PREFIX, objectName, parseObjectName, segmentInName, segmentName } from './object-names.ts'
export {
  coveredEndOffset,
  epochsBelow,
  epochsBetween,
  type PartSizes,
  type RemoteSegment,
  segmentFrom,
  segmentsBelow,
  segmentsFrom,
  sharedEndOffset,
} from './remote-segments.ts'
export { copySegment, OpenedSegment, objectBytes, producersOf } from './segment-object.ts'
export { probeAtStartup } from './startup-probe.ts'
export { TimedStore } from './timed-store.ts'
export {
  DESCRIPTOR_NAME,
  foldersIn,
  formatDescriptor,
  ORIGIN_NAME,
  readDescriptor,
  type TopicDescriptor,
  topicIdsIn,
} from './topic-descriptor.ts'
export { latestWriter, rejectedFrom, startOffsetOf, uploadedHistory, writerOf } from './uploaded-history.ts'
