/**
 * Internals of this package that the simulator and the tests of other packages use. Product code cannot import them.
 */

export { SEGMENT_MARKER_PREFIX } from '../files/segment-markers.ts'
export { UNWRITTEN_BYTES_MAX } from '../log-writer.ts'
export { RECOVERY_CHECKPOINT_NAME } from '../recovery/recovery-checkpoint.ts'
